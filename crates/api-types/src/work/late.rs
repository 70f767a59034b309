//! Results of at-most-once calls that come after the end of their attempts.

use crane_core::{Json, Timestamp};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// How a call has ended whose attempt was over before.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct LateRequest {
    /// The id of a local call, if the task is the function of a workflow.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub call: Option<String>,
    /// The attempt of that local call.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub attempt: Option<u32>,
    /// Its output; null if it is missing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Value>)]
    pub output: Option<Json>,
    /// Why it has failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// What has become of a late result.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct LateResponse {
    /// Whether it is stored. It is not if the call may be repeated, or has a result, or if its run is gone.
    pub kept: bool,
}

/// What an at-most-once call has reported after the end of its attempt. It has one of `output`, `output_bytes` and `error`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct LateResult {
    /// The address of the step.
    pub step: String,
    /// The attempt.
    pub attempt: u32,
    /// When the result arrived.
    #[schema(value_type = String, format = DateTime)]
    pub at: Timestamp,
    /// What the call has returned.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Value>)]
    pub output: Option<Json>,
    /// The length of an output that cannot be kept, such as one above 64 KiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub output_bytes: Option<usize>,
    /// Why the call has failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}
