//! The response bodies for the preview of a fork and of a bulk action.

use crane_core::run::StandingCall;
use crane_router::PossibleEffect;
use serde::Serialize;
use utoipa::ToSchema;

/// What a fork would do.
#[derive(Serialize, ToSchema)]
pub(in crate::api) struct ForkPreview {
    #[serde(flatten)]
    #[schema(inline)]
    pub(in crate::api) released: crane_api_types::ForkPreview,
    /// The calls besides `unknown_outcomes` that may have had an effect, and that the fork may make again.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(value_type = Vec<crane_api_types::PossibleEffect>)]
    pub(in crate::api) possible_effects: Vec<PossibleEffect>,
    /// The completed at-most-once calls that the fork may make again.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(value_type = Vec<crane_api_types::CompletedCall>)]
    pub(in crate::api) completed_calls: Vec<StandingCall>,
}

/// The runs that a bulk action would change.
#[derive(Serialize, ToSchema)]
pub(in crate::api) struct BulkPreview {
    #[serde(flatten)]
    #[schema(inline)]
    pub(in crate::api) released: crane_api_types::BulkPreview,
    /// The first of the calls that may have had an effect, and that a retry would make again.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(value_type = Vec<crane_api_types::PossibleEffect>)]
    pub(in crate::api) possible_effects: Vec<PossibleEffect>,
    /// How many of the runs have such calls.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = isize)]
    pub(in crate::api) runs_with_possible_effects: Option<usize>,
}
