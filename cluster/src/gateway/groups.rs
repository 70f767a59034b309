//! How a node finds the gateway of a peer among the actors that ractor mirrors.
//!
//! ractor's groups belong to the process, and each node numbers its sessions from 0. With several nodes in one process,
//! that number therefore names no peer, so each gateway also has a group of its own.

use crane_core::NodeName;
use ractor::{ActorCell, ActorId, pg};
use ractor_cluster::node::NodeServerSessionInformation as Session;

const SCOPE: &str = "crane";
/// The group of all gateways, and the only one of earlier releases.
const COMMON: &str = "gateway";

/// Announces this node's gateway to all peers.
pub(super) fn join(gateway: &ActorCell, node: &NodeName, boot: &str) {
    for group in [COMMON.to_owned(), own(node, boot)] {
        pg::join_scoped(SCOPE.into(), group, vec![gateway.clone()]);
    }
}

/// The gateway of the process at the other end of a session that is ready.
pub(super) fn gateway_of(session: &Session, node: &NodeName, boot: &str) -> Option<ActorCell> {
    let members = |group: String| pg::get_scoped_members(&SCOPE.into(), &group);
    let pids = Vec::from_iter(
        members(own(node, boot))
            .iter()
            .map(|member| member.get_id().pid()),
    );
    if pids.is_empty() {
        return members(COMMON.into()).into_iter().find(|member| {
            matches!(member.get_id(), ActorId::Remote { node_id, .. } if node_id == session.node_id)
        });
    }
    let mut children = session.actor.get_children().into_iter();
    children
        .find(|child| matches!(child.get_id(), ActorId::Remote { pid, .. } if pids.contains(&pid)))
}

fn own(node: &NodeName, boot: &str) -> String {
    format!("{node}#{boot}")
}
