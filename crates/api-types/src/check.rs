//! Marking the unknown outcomes of a run as checked.

pub(crate) mod effects;

use crane_core::Timestamp;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A request to mark the unknown outcomes of a run as checked.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewOutcomeCheck {
    /// What the person has found.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 1000)]
    pub comment: Option<String>,
    /// Withdraw the mark, so that `unknown_outcomes=true` lists the run again.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub withdraw: bool,
}

/// The record that a person has checked all unknown outcomes of an ended run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct OutcomeCheck {
    /// The name of the person or token, if there is one.
    pub by: Option<String>,
    /// When it was recorded.
    #[schema(value_type = String, format = DateTime)]
    pub at: Timestamp,
    /// What the person has found.
    pub comment: Option<String>,
    /// Whether this record withdraws the mark, so that the run is not checked.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub withdrawn: bool,
}
