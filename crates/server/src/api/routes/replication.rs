//! The replicated store: its status for `GET /cluster`, and changes of its members.

use axum::Json;
use axum::extract::{Path, Request, State};
use crane_api_types::{ChangedMember, ErrorType, NewMember, Replica, Replication};
use crane_core::NodeName;
use crane_store::replicated::{self, ReplicatedStore};
use serde_json::json;

use super::audit::Auditor;
use super::operate::{BODY_BYTES, invalid};
use crate::api::http::body;
use crate::api::http::error::{ApiError, shorten};
use crate::api::http::routing::{Routes, handlers};
use crate::api::state::Api;

pub(super) fn routes() -> Routes {
    Routes::default()
        .under_base(handlers!(post_member))
        .under_base(handlers!(delete_member))
}

/// Adds the node that waits at an address to a cluster with a replicated store.
///
/// The node must be running with an empty data directory. It copies the store after the response; `GET /cluster`
/// shows its progress. A node that is already a member is not an error.
#[utoipa::path(
    post, path = "/cluster/members", tag = "operating", operation_id = "add_member",
    request_body = NewMember,
    responses(
        (status = OK, description = "The node is a member", body = ChangedMember),
        (status = CONFLICT, description = "The node cannot be added, or the store is not replicated", body = crane_api_types::ApiError),
        (status = SERVICE_UNAVAILABLE, description = "The node or a majority of the voters cannot be reached", body = crane_api_types::ApiError),
    ),
)]
async fn post_member(
    auditor: Auditor,
    State(api): State<Api>,
    request: Request,
) -> Result<Json<ChangedMember>, ApiError> {
    let NewMember { address } =
        body::read_options(request, body::BodyLimit::fixed(BODY_BYTES)).await?;
    let parts = address.rsplit_once(':');
    let is_host = |host: &str| !host.is_empty() && !host.contains('/');
    if !parts.is_some_and(|(host, port)| is_host(host) && port.parse::<u16>().is_ok()) {
        let advice =
            "must be the host and port of the node's cluster.listen, such as 10.0.0.4:7946";
        return Err(invalid("address", advice));
    }
    let node = store(&api)?.add_member(&address).await.map_err(refusal)?;
    let detail = format!("the node at {address} was added to the cluster");
    auditor.record("add_member", &format!("node {node}"), &detail);
    let node = node.to_string();
    Ok(Json(ChangedMember { node }))
}

/// Removes a node from a cluster with a replicated store.
///
/// No run is lost. The node no longer counts for the majority, and exits if it is running.
#[utoipa::path(
    delete, path = "/cluster/members/{name}", tag = "operating", operation_id = "remove_member",
    params(("name" = String, Path, description = "The node")),
    responses(
        (status = OK, description = "The node is removed", body = ChangedMember),
        (status = NOT_FOUND, description = "Unknown node", body = crane_api_types::ApiError),
        (status = CONFLICT, description = "The cluster needs this node, or the store is not replicated", body = crane_api_types::ApiError),
        (status = SERVICE_UNAVAILABLE, description = "A majority of the voters cannot be reached", body = crane_api_types::ApiError),
    ),
)]
async fn delete_member(
    auditor: Auditor,
    State(api): State<Api>,
    Path(name): Path<String>,
) -> Result<Json<ChangedMember>, ApiError> {
    let (store, node) = (store(&api)?, NodeName::new(name.clone()));
    if store.status().members.iter().all(|one| one.node != node) {
        let shown = shorten(&name);
        let error = ApiError::new(ErrorType::NotFound, format!("unknown node {shown}"));
        return Err(error.with(json!({ "node": shown })));
    }
    store.remove_member(&node).await.map_err(refusal)?;
    let detail = "the node was removed from the cluster";
    auditor.record("remove_member", &format!("node {name}"), detail);
    Ok(Json(ChangedMember { node: name }))
}

fn store(api: &Api) -> Result<&ReplicatedStore, ApiError> {
    let detail = match (api.node.replicated(), api.node.cluster()) {
        (Some(store), _) => return Ok(store),
        (None, Some(_)) => {
            "nodes that share PostgreSQL are not added or removed; start a node, or drain it"
        }
        (None, None) => {
            "this node is not part of a cluster; set cluster.listen and restart it to found one"
        }
    };
    Err(ApiError::new(ErrorType::Conflict, detail))
}

fn refusal(error: crane_store::Error) -> ApiError {
    match error {
        crane_store::Error::Unsuitable(reason) => ApiError::new(ErrorType::Conflict, &*reason),
        crane_store::Error::Unavailable(reason) => ApiError::new(ErrorType::Unavailable, &*reason),
        other => ApiError::new(ErrorType::Unavailable, other.to_string()),
    }
}

/// The status of the store as the API returns it.
pub(super) fn view(status: replicated::Replication) -> Replication {
    let leader = status.leader;
    let replica = |member: replicated::MemberStatus| Replica {
        role: match member.is_voter {
            _ if leader.as_ref() == Some(&member.node) => "leader",
            true => "follower",
            false => "learner",
        }
        .to_owned(),
        node: member.node.to_string(),
        address: member.address,
        voter: member.is_voter,
        // Lag and reachability both come from the leader, so without a leader they are out of date.
        lag: member.lag.filter(|_| leader.is_some()),
        reachable: leader.is_some().then_some(member.is_reachable),
    };
    let members: Vec<Replica> = status.members.into_iter().map(replica).collect();
    Replication {
        id: status.cluster,
        warning: warning(leader.is_some(), &members),
        leader: leader.map(|leader| leader.to_string()),
        term: status.term,
        applied: status.applied,
        log_entries: status.log_entries,
        members,
    }
}

fn warning(has_leader: bool, members: &[Replica]) -> Option<String> {
    let voters = || members.iter().filter(|member| member.voter);
    let all = voters().count();
    let majority = all / 2 + 1;
    let reached = voters().filter(|one| one.reachable == Some(true)).count();
    match all {
        _ if !has_leader => Some(format!(
            "The cluster has no leader, so nothing is saved and no run continues. It needs a majority \
             of its voters: {majority} of {all}."
        )),
        2 => Some(
            "The cluster has two voters and needs both: it stops if either one fails. Add a third node."
                .to_owned(),
        ),
        3.. if reached <= majority => Some(format!(
            "Only {reached} of {all} voters are reachable: the cluster stops if another one fails. \
             Check the logs of the missing nodes for the cause, then start or replace them."
        )),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Members as letters: `v` is a voter, `x` a voter that is not reachable, `l` a learner.
    fn seen(leader: Option<&str>, members: &str) -> Replication {
        let member = |(index, kind): (usize, char)| replicated::MemberStatus {
            node: NodeName::new(format!("n{index}")),
            address: String::new(),
            is_voter: kind != 'l',
            lag: Some(0),
            is_reachable: kind != 'x',
        };
        view(replicated::Replication {
            cluster: String::new(),
            leader: leader.map(NodeName::new),
            term: 1,
            applied: 1,
            log_entries: 1,
            members: members.chars().enumerate().map(member).collect(),
        })
    }

    #[test]
    fn warns_when_the_loss_of_a_node_would_stop_the_cluster() {
        let warning = |members| seen(Some("n0"), members).warning;
        for members in ["v", "vl", "vvv", "vvvv", "vvvvx"] {
            assert_eq!(warning(members), None, "{members}");
        }
        for (members, text) in [("vvl", "two voters"), ("vvx", "2 of 3"), ("vvvx", "3 of 4")] {
            assert!(warning(members).unwrap().contains(text), "{members}");
        }
    }

    #[test]
    fn reports_no_lag_without_a_leader() {
        let replication = seen(None, "vvv");
        assert!(replication.warning.unwrap().contains("2 of 3"));
        let first = &replication.members[0];
        assert_eq!((first.lag, first.reachable), (None, None));
    }
}
