//! The response of `GET /me`.

use serde::Serialize;
use utoipa::ToSchema;

/// The caller as the node knows it.
#[derive(Serialize, ToSchema)]
pub(in crate::api) struct Identity {
    #[serde(flatten)]
    #[schema(inline)]
    pub(in crate::api) released: crane_api_types::Identity,
    #[serde(flatten)]
    #[schema(inline)]
    pub(in crate::api) approve_role: ApproveRole,
    /// Whether it owns an embedded node, and may decide any approval.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(in crate::api) decides_all: bool,
}

/// What `role` cannot say, since released clients refuse the word `approve` there.
#[derive(Serialize, ToSchema)]
pub(in crate::api) struct ApproveRole {
    /// Whether the token has the role `approve`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(in crate::api) approves: bool,
    /// Whether it sees only the approvals of its groups, whatever `role` says.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(in crate::api) only_approves: bool,
}
