//! The nodes of a cluster, and who owns which shards.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::Replication;

/// Members and owners of shards, as one node sees them.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Cluster {
    /// Nodes with another id are ignored; null where the node is alone.
    pub id: Option<String>,
    /// `single`, `replicated` (each node has a copy of all runs) or `shared` (the nodes share a database).
    pub mode: String,
    /// What the mode means for a run.
    pub about: String,
    /// The node that reports this.
    pub node: String,
    /// All known nodes, by name.
    pub members: Vec<Member>,
    /// All shards with their owners.
    pub shards: Vec<ShardOwner>,
    /// Shards without an owner.
    pub unowned: usize,
    /// The copies of the store; null unless the mode is `replicated`.
    pub replication: Option<Replication>,
}

/// A node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Member {
    /// Its name.
    pub node: String,
    /// Whether it is the node that reports this.
    pub this: bool,
    /// `alive`, `suspect` (it was down a moment ago) or `down`.
    pub state: String,
    /// `joining`, `up`, `draining` or `left`, as the node itself reported last; `down` if it
    /// ended without that.
    pub phase: String,
    /// A number that grows with each start of the node; null before it has joined.
    pub generation: Option<u64>,
    /// Shards that it owns.
    pub shards: usize,
    /// Whether the reporting node has a connection with it.
    pub connected: bool,
    /// Whether it reaches its store.
    pub store_ok: bool,
    /// Host and port of its gateway; empty where it has none.
    pub gateway: String,
    /// Host and port of its gossip; empty where it has none.
    pub gossip: String,
    /// URL of its API; empty when unknown.
    pub api: String,
    /// The zone that it is in; may be empty.
    pub zone: String,
    /// The version that it runs.
    pub version: String,
    /// How busy it is.
    pub load: MemberLoad,
    /// Tools whose breaker is open there.
    pub open_breakers: Vec<String>,
    /// What holds up its work; only with `reports=true`, and if the node has responded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub report: Option<MemberReport>,
}

/// What holds up the work of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MemberReport {
    /// Its waiting calls, by tool and reason.
    pub waiting: Vec<WaitingCalls>,
    /// Its health checks `tools` and `storage` if they are degraded, each with what is wrong.
    pub degraded: BTreeMap<String, String>,
}

/// Calls of one tool that wait for the same reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct WaitingCalls {
    /// The tool; `NAME.*` for all tools of an MCP server, `model NAME` for a model.
    pub tool: String,
    /// `breaker` or `no_worker`; null if they wait for a free place or for the rate.
    pub kind: Option<String>,
    /// How many they are.
    pub count: usize,
}

/// How busy a node is.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MemberLoad {
    /// Active runs.
    pub runs: u32,
    /// Runs that wait for a slot.
    pub queued: u32,
    /// Processor use, in percent of all processors.
    pub cpu: u32,
}

/// A shard and its owner.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ShardOwner {
    /// Its number, from 0.
    pub shard: u16,
    /// Null when no node owns it.
    pub owner: Option<String>,
    /// The generation of the owner.
    pub generation: Option<u64>,
    /// How often the owner has changed.
    pub epoch: u64,
}
