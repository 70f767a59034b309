//! The copies of the replicated store, and changes of its members.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The replicated store, as one node sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Replication {
    /// The identity of the store. `crane store recover` changes it.
    pub id: String,
    /// The node that orders all writes. Null during an election, and while this node does not reach a
    /// majority of the voters; nothing is saved then.
    pub leader: Option<String>,
    /// A number that grows with each election.
    pub term: u64,
    /// The last entry of the log that this node has applied to its copy.
    pub applied: u64,
    /// Entries that this node keeps in its log.
    pub log_entries: u64,
    /// The nodes that have a copy, or are getting one.
    pub members: Vec<Replica>,
    /// Why the cluster saves nothing, or would not survive the loss of a node; otherwise null.
    pub warning: Option<String>,
}

/// A node with a copy of the store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Replica {
    /// Its name.
    pub node: String,
    /// Host and port at which other nodes reach it.
    pub address: String,
    /// `leader`, `follower`, or `learner` for a node that does not vote.
    pub role: String,
    /// Whether it counts for the majority.
    pub voter: bool,
    /// Committed entries that it lacks; null when unknown.
    pub lag: Option<u64>,
    /// Whether the leader reaches it; null without a leader.
    pub reachable: Option<bool>,
}

/// A node to add to the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewMember {
    /// Host and port of its `cluster.listen`.
    #[schema(example = "10.0.0.4:7946")]
    pub address: String,
}

/// A node that was added to the cluster, or removed from it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ChangedMember {
    /// Its name.
    pub node: String,
}
