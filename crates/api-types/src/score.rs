//! Scores of runs.

use crane_core::Timestamp;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A request to set a score.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewScore {
    /// The number, such as 1 for a thumbs-up and 0 for a thumbs-down.
    #[schema(minimum = -1e15, maximum = 1e15)]
    pub value: f64,
    /// Why it is given.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 1000)]
    pub comment: Option<String>,
}

/// A number that is kept with a run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Score {
    /// The number.
    pub value: f64,
    /// Why it was given.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub comment: Option<String>,
    /// The name of the person or token that has given it, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
    /// When it was given.
    #[schema(value_type = String, format = DateTime)]
    pub at: Timestamp,
}
