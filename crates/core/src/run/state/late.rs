//! Results of at-most-once calls that have come after the end of their attempts.
//!
//! Such a result is no event, since its round may have ended. The store keeps it beside the run, and readers add it to
//! their copy, for the person who decides about the unknown outcome.

use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize};

use crate::ids::{Address, Attempt};
use crate::json::Json;
use crate::time::Timestamp;

/// What a worker has reported too late. It has one of `output`, `output_bytes` and `error`, and is stored as JSON.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LateResult {
    /// The step.
    pub step: Address,
    /// The attempt.
    pub attempt: Attempt,
    /// When the result arrived.
    pub at: Timestamp,
    /// What the call has returned.
    #[serde(
        default,
        deserialize_with = "present",
        skip_serializing_if = "Option::is_none"
    )]
    pub output: Option<Json>,
    /// The length of an output that cannot be kept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub output_bytes: Option<usize>,
    /// Why the call has failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<Arc<str>>,
}

impl LateResult {
    /// A result whose content is still to be set.
    pub fn new(step: Address, attempt: Attempt, at: Timestamp) -> Self {
        Self {
            step,
            attempt,
            at,
            output: None,
            output_bytes: None,
            error: None,
        }
    }
}

/// Reads a member for which `null` is a value.
fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Json>, D::Error> {
    Json::deserialize(deserializer).map(Some)
}
