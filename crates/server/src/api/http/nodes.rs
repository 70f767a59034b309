//! Resolves the query parameter `node`, with which a request names another member of the cluster.

use crane_api_types::ErrorType;
use crane_core::NodeName;
use serde_json::json;

use super::error::{ApiError, shorten};
use crate::api::state::Api;

/// The member with this name, which may be down.
pub(in crate::api) fn find(api: &Api, name: &str) -> Result<NodeName, ApiError> {
    let node = NodeName::new(name);
    let mut listed = api
        .node
        .cluster()
        .into_iter()
        .flat_map(|cluster| cluster.status().members);
    if api.node.router().reports().nodes().contains(&node)
        || listed.any(|member| member.node == node)
    {
        return Ok(node);
    }
    let shown = shorten(name);
    let detail = format!("unknown node \"{shown}\"; GET /cluster lists the members");
    Err(ApiError::new(ErrorType::NotFound, detail).with(json!({ "node": shown })))
}

/// The error for a member that does not respond.
pub(in crate::api) fn unreachable(node: &NodeName) -> ApiError {
    let detail = format!("node {node} did not respond; try again");
    ApiError::new(ErrorType::Unavailable, detail).with(json!({ "node": node }))
}
