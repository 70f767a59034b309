//! Warnings that a run records for its developer, for example where a replay may differ from the first attempt.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A warning of a run. Those with the same kind and message count as one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct RunWarning {
    /// Its kind, such as `changed_value` or `unfit_signal`. Later versions may add kinds.
    pub kind: String,
    /// The address of the step at which it was first seen.
    pub step: String,
    /// What was seen, and what to do.
    pub message: String,
    /// How often it was seen, at least.
    pub count: u32,
}

/// A warning that an SDK gives its run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct NewWarning {
    /// Its kind: up to 64 lower-case letters, digits and underscores that begin with a letter.
    pub kind: String,
    /// What was seen, where, and what to do; 2 KiB are kept.
    pub message: String,
    /// The address of the step that it is about; the function by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub step: Option<String>,
    /// How often it was seen since the last entry; 1 by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub count: Option<u32>,
}
