//! Reads the option `refuse_unknown_outcomes` (the *guard*) from the body of a retry or a bulk action. With the guard,
//! a run is not retried if that would repeat a call that may have had an effect.

use crane_core::plan::Finding;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use crate::api::http::error::ApiError;
use crate::api::routes::bodies;
use crate::api::routes::bodies::requests::Guard;

pub(super) const GUARD: &str = "refuse_unknown_outcomes";

/// Parses a request from these members, and returns whether it has the guard.
pub(super) fn read<T: DeserializeOwned>(
    mut members: Map<String, Value>,
) -> Result<(T, bool), ApiError> {
    let invalid = |path: &str, message| {
        ApiError::invalid(&[Finding {
            path: path.to_owned(),
            message,
        }])
    };
    let guard: Guard = bodies::take(&mut members)
        .map_err(|_| invalid(GUARD, "must be true or false".to_owned()))?;
    let is_guarded = guard.refuse_unknown_outcomes.unwrap_or(false);
    let request = serde_json::from_value(members.into());
    Ok((
        request.map_err(|error| invalid("", error.to_string()))?,
        is_guarded,
    ))
}
