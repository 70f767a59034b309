//! Messages for workers that poll a node other than the owner of their tasks. The polled node, the *frontend*, relays
//! each session's state to the other nodes, in batches or together with a *claim* (a request for tasks). They send back
//! *hints* when they have work for a session. Nodes of different releases exchange these types as JSON, so fields may
//! only be added.

use std::ops::BitOrAssign;
use std::time::Duration;

use crane_core::{NodeName, ShardId};
use serde::{Deserialize, Serialize};

use super::messages::{SessionId, Taken, WorkerUpdate};

/// Marks a poll whose frontend takes hints. Such a poll may arrive late, several times, or not at all.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Relay {
    /// Milliseconds since the worker's last request.
    #[serde(skip_serializing_if = "is_default")]
    pub age_ms: u64,
    /// The shards whose tasks the update leaves out, in order. The receiver concludes nothing about their tasks, so
    /// it does no harm if the frontend is wrong about an owner.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub elsewhere: Vec<u16>,
    /// How many held tasks that leaves out.
    #[serde(skip_serializing_if = "is_default")]
    pub held_elsewhere: usize,
    /// Whether the connection of the poll was closed before the answer.
    #[serde(skip_serializing_if = "is_default")]
    pub is_cut: bool,
}

impl Relay {
    pub(crate) fn omits(&self, shard: ShardId) -> bool {
        self.elsewhere.binary_search(&shard.0).is_ok()
    }
}

/// The kinds of work that a node has for a session, regardless of the session's free slots.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Offers {
    /// Tasks of tools.
    #[serde(skip_serializing_if = "is_default")]
    pub tools: bool,
    /// Functions of workflows.
    #[serde(skip_serializing_if = "is_default")]
    pub functions: bool,
    /// Something that needs no slot: a task to stop, news, or the end of the poll.
    #[serde(skip_serializing_if = "is_default")]
    pub notices: bool,
}

impl Offers {
    /// Whether there is nothing.
    pub fn is_empty(self) -> bool {
        self == Self::default()
    }
}

impl BitOrAssign for Offers {
    fn bitor_assign(&mut self, other: Self) {
        self.tools |= other.tools;
        self.functions |= other.functions;
        self.notices |= other.notices;
    }
}

/// A node's response to a [`Relay`]. It promises a hint when it gets something beyond `offers`.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RelayReply {
    /// What it has now.
    #[serde(skip_serializing_if = "is_default")]
    pub offers: Offers,
    /// Whether the frontend must forward the session's next request to this node at once, and not in a later batch. The
    /// node then contributes to the worker's response: a task to stop, news, or a shorter lease.
    #[serde(skip_serializing_if = "is_default")]
    pub is_concerned: bool,
    /// Whether the poll has ended at this node.
    #[serde(skip_serializing_if = "is_default")]
    pub is_over: bool,
    /// Whether this node knows a poll with a higher number, or one with the same number from another frontend.
    #[serde(skip_serializing_if = "is_default")]
    pub is_overtaken: bool,
}

/// The batch of session updates that a frontend regularly sends to each other node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RelayBatch {
    /// The frontend.
    pub from: NodeName,
    /// The sessions that have sent requests since this node last heard of them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub updates: Vec<WorkerUpdate>,
    /// The sessions that cannot act on their last hints at the moment.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub declined: Vec<SessionId>,
    /// How long to wait for hints.
    pub wait: Duration,
}

/// A request for tasks that also carries the poll's state.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RelayedClaim {
    /// The poll.
    pub update: WorkerUpdate,
    /// How many tasks the poll has already taken from other nodes.
    pub taken: Taken,
    /// The most tasks that the poll may take from this node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub most: Option<Taken>,
}

/// Tells a frontend that a claim for this session would get something.
pub type Hint = (SessionId, Offers);

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
