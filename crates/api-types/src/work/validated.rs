//! The request with which a worker asks whether a call may still run after its own validation changed the input.

use crane_core::Json;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The input of a task as its tool would get it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct ValidatedRequest {
    /// All of the input after validation, with its defaults and transforms.
    #[schema(value_type = Value)]
    pub input: Json,
}

/// Whether the call may run with that input.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ValidatedResponse {
    /// If false, the attempt has ended: do not call the tool, and send no result.
    pub run: bool,
}
