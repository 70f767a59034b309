//! Reaches the owner of a run through a third node, while this node has no connection with it.
//!
//! ```text
//!   this node ──X──> owner
//!       └──> relay ────┘
//! ```
//!
//! The relay calls the named node once, and neither waits for a shard nor tries again. So a request takes at most one
//! extra hop, and only the node that asks decides whether it is repeated.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use crane_cluster::gateway::CallError;
use crane_cluster::gateway::envelope::{self, Reply};
use crane_core::{NodeName, limits};

use crate::cluster_view::ClusterView;
use crate::wire::relayed;

/// Calls `owner` directly, or through one other node if there is no connection with it.
///
/// `turn` selects the relay, so that the attempts of a request try all of them. [`CallError::NotConnected`] still
/// guarantees that nothing was done.
pub(crate) async fn call(
    cluster: &dyn ClusterView,
    owner: &NodeName,
    message: &envelope::Request,
    turn: u64,
) -> Result<Reply, CallError> {
    let unconnected = match cluster.call(owner, message).await {
        Err(error @ CallError::NotConnected(_)) => error,
        direct => return direct,
    };
    let Some(relay) = choose(cluster, owner, turn) else {
        return Err(unconnected);
    };
    let wrapped = relayed::encode(owner, message);
    let reply = cluster.call(&relay, &wrapped).await?;
    relayed::decode_reply(reply).ok_or(unconnected)
}

/// Calls `owner` directly or through a relay, for a caller that does not count its attempts. It tries a few relays, and
/// begins with another one each time.
pub(crate) async fn call_in_turn(
    cluster: &dyn ClusterView,
    owner: &NodeName,
    message: &envelope::Request,
) -> Result<Reply, CallError> {
    static TURNS: AtomicU64 = AtomicU64::new(0);
    if cluster.reaches(owner) {
        return cluster.call(owner, message).await;
    }
    let first = TURNS.fetch_add(1, Ordering::Relaxed);
    let relays = cluster
        .peers()
        .iter()
        .filter(|peer| peer.node != *owner)
        .count()
        .min(limits::RELAY_TRIES);
    for turn in (first..).take(relays) {
        match Box::pin(call(cluster, owner, message, turn)).await {
            Err(CallError::NotConnected(_)) => {}
            reply => return reply,
        }
    }
    Err(CallError::NotConnected(owner.clone()))
}

fn choose(cluster: &dyn ClusterView, owner: &NodeName, turn: u64) -> Option<NodeName> {
    let peers = cluster.peers().into_iter().map(|peer| peer.node);
    let mut relays: Vec<NodeName> = peers
        .filter(|node| node != owner && cluster.reaches(node))
        .collect();
    relays.sort_unstable();
    let index = turn.checked_rem(relays.len() as u64)?;
    relays.into_iter().nth(usize::try_from(index).ok()?)
}

/// Sends the request of another node to the owner that it names, and returns the reply.
pub(crate) async fn respond(cluster: &dyn ClusterView, message: &envelope::Request) -> Reply {
    let (owner, request) = match relayed::decode(message) {
        Ok(decoded) => decoded,
        Err(error) => return Reply::NotUnderstood(error.to_string()),
    };
    let reply = match cluster.call(&owner, &request).await {
        Ok(reply) => Some(reply),
        Err(CallError::NotConnected(_)) => None,
        Err(CallError::Busy(_)) => Some(Reply::Busy {
            retry_after: Duration::ZERO,
        }),
        Err(CallError::Expired(_) | CallError::Lost(_) | CallError::GivenUp(_)) => {
            Some(Reply::Expired)
        }
        Err(error @ (CallError::TooLarge(_) | CallError::NotUnderstood(..))) => {
            Some(Reply::NotUnderstood(error.to_string()))
        }
    };
    relayed::encode_reply(reply)
}
