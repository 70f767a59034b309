//! The response to an answer that a person sent to a waiting run through a link.

use crane_core::RunId;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// An answer that was sent through a link and is saved.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ReceivedAnswer {
    /// The run that was answered.
    #[schema(value_type = String, format = "uuid")]
    pub run_id: RunId,
}
