//! The supervision tree of a node.

use std::collections::BTreeMap;

use crane_core::{RunId, Timestamp};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The supervision tree, with failures and restarts.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Supervision {
    /// The name of the node.
    pub node: String,
    /// Seconds since its start.
    pub uptime_seconds: f64,
    /// By kind of actor, parents first.
    pub kinds: Vec<ActorKind>,
    /// The shards one by one.
    pub shards: Vec<ShardActor>,
}

/// All actors of one kind. All numbers count from the start of the node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ActorKind {
    /// `node`, `journal`, `tool_supervisor`, `tool`, `shard`, `run` or `step`.
    pub kind: String,
    /// The kind of the supervisor; null for the root.
    pub parent: Option<String>,
    /// Actors alive.
    pub alive: u64,
    /// Actors spawned.
    pub spawned: u64,
    /// Actors restarted.
    pub restarts: u64,
    /// The number of restarts by reason: `failed` (a panic or an error) or `store` (the store refused a write).
    pub restarts_by_reason: BTreeMap<String, u64>,
    /// Actors that panicked or failed.
    pub failures: u64,
    /// Actors that failed too often and were not restarted.
    pub given_up: u64,
    /// Messages that were sent and not handled yet.
    pub mailbox_depth: u64,
    /// Null when none has failed.
    pub last_failure: Option<LastFailure>,
    /// How often one of them may fail before it is given up. Null where none is restarted: the root,
    /// the journal (its failure ends the process) and steps (the retry policy of the plan repeats
    /// them).
    pub restart_budget: Option<RestartBudget>,
}

/// The last failure of an actor.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LastFailure {
    /// When it failed.
    #[schema(value_type = String, format = DateTime)]
    pub at: Timestamp,
    /// The actor.
    pub actor: String,
    /// The run that it worked for; null when it works for many.
    #[schema(value_type = Option<String>, format = "uuid")]
    pub run_id: Option<RunId>,
    /// Why it failed.
    pub reason: String,
}

/// Restart intensity, in the terms of OTP.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct RestartBudget {
    /// Restarts that are allowed within the period.
    pub restarts: u32,
    /// The period.
    pub period_seconds: f64,
    /// Pause before the first restart; it grows with the failures in the period.
    pub initial_backoff_seconds: f64,
    /// The longest pause.
    pub longest_backoff_seconds: f64,
}

/// The actor of one shard.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ShardActor {
    /// Its number, from 0.
    pub shard: usize,
    /// False while it is being restarted.
    pub alive: bool,
    /// Runs that have an actor, are being loaded or wait for a restart.
    pub runs: usize,
    /// Durable runs that wait for a slot.
    pub waiting: usize,
    /// Messages that were sent and not handled yet.
    pub mailbox_depth: u64,
    /// How often it was restarted.
    pub restarts: u64,
    /// Null when it has not failed.
    pub last_failure: Option<LastFailure>,
}
