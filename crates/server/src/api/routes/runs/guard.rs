//! `refuse_unknown_outcomes` in requests and `possible_effects` in previews, beside types that cannot grow.

use crane_core::plan::Finding;
use crane_router::PossibleEffect;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use crate::api::http::error::ApiError;

pub(super) const GUARD: &str = "refuse_unknown_outcomes";

/// A preview with the calls that may have had an effect, and would be made again.
#[derive(Serialize)]
pub(super) struct WithEffects<T> {
    #[serde(flatten)]
    pub(super) preview: T,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) possible_effects: Vec<PossibleEffect>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) runs_with_possible_effects: Option<usize>,
}

/// The request with these members, and whether it asks for the guard.
pub(super) fn read<T: DeserializeOwned>(
    mut members: Map<String, Value>,
) -> Result<(T, bool), ApiError> {
    let invalid = |path: &str, message| {
        ApiError::invalid(&[Finding {
            path: path.to_owned(),
            message,
        }])
    };
    let is_guarded = match members.shift_remove(GUARD) {
        None | Some(Value::Null) => false,
        Some(Value::Bool(is_guarded)) => is_guarded,
        Some(_) => return Err(invalid(GUARD, "must be true or false".to_owned())),
    };
    let request = serde_json::from_value(members.into());
    Ok((
        request.map_err(|error| invalid("", error.to_string()))?,
        is_guarded,
    ))
}
