//! `GET /me`: who the caller is, as this node knows it.

use axum::extract::State;
use axum::{Extension, Json};
use crane_api_types::Identity;
use crane_core::ToolName;

use super::bodies::identity;
use crate::api::access::decider::Decider;
use crate::api::access::issuers::Expiry;
use crate::api::http::routing::{Routes, handlers};
use crate::api::state::Api;
use crate::token::Bound;

pub(in crate::api) fn routes() -> Routes {
    Routes::default().under_base(handlers!(get_me))
}

/// Shows the name of your token, and what you may do with it.
///
/// If the token has the role `work` beside another one, `role` is that other one. For a token with only the role
/// `approve`, it is `read`, and `only_approves` is true.
#[utoipa::path(
    get, path = "/me", tag = "operating", operation_id = "me",
    responses((status = OK, description = "The caller", body = Identity)),
)]
async fn get_me(
    State(api): State<Api>,
    Decider { caller, .. }: Decider,
    bound: Option<Extension<Bound>>,
    expiry: Option<Extension<Expiry>>,
) -> Json<identity::Identity> {
    let tools = caller.tools.as_deref();
    let names = |tools: &[ToolName]| tools.iter().map(ToolName::to_string).collect::<Vec<_>>();
    let groups = caller.groups.iter().flat_map(|groups| groups.iter());
    let starts = |bound: &Bound| bound.starts.iter().map(ToString::to_string).collect();
    let released = Identity {
        name: caller.name.as_deref().map(str::to_owned),
        role: caller.role.for_clients(),
        tools: tools.map(names),
        calls: caller.calls.as_deref().map(names),
        groups: groups.map(ToString::to_string).collect(),
        tenant_label: api.node.runtime().tenant_label().map(str::to_owned),
        tenant: bound.as_deref().map(|bound| bound.tenant.to_string()),
        starts: bound.as_deref().map(starts),
        expires_at: expiry.map(|Extension(Expiry(at))| at),
        token_required: !api.config.tokens.is_empty(),
    };
    Json(identity::Identity {
        released,
        approve_role: identity::ApproveRole {
            approves: caller.roles.approves,
            only_approves: caller.roles.only_approves(),
        },
        decides_all: caller.is_owner(),
    })
}
