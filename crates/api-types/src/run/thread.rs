//! Threads: series of runs that execute one at a time and pass a state from each to the next.

use std::collections::BTreeMap;

use crane_core::{Json, RunId, RunStatus, Timestamp};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::names::RunStatusName;

/// The thread of a run, within the run's tenant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct RunThread {
    /// Its name.
    pub name: String,
    /// Its key.
    pub key: String,
}

/// A thread. One that was never written to has no turns, no state and no times.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Thread {
    /// Its name.
    pub name: String,
    /// Its key.
    pub key: String,
    /// Its tenant; null for the runs without one.
    pub tenant: Option<String>,
    /// Any JSON, as the last completed turn has left it; null if it has none.
    #[schema(value_type = Value)]
    pub state: Option<Json>,
    /// The number of its turns.
    pub turns: u64,
    /// The turn that holds the line.
    pub running: Option<Turn>,
    /// The first 100 messages behind that turn, in order.
    pub waiting: Vec<Turn>,
    /// At most 100 messages that are not due yet.
    pub delayed: Vec<Turn>,
    /// When it got its first message.
    #[schema(value_type = Option<String>, format = DateTime)]
    pub created_at: Option<Timestamp>,
    /// When it last changed.
    #[schema(value_type = Option<String>, format = DateTime)]
    pub updated_at: Option<Timestamp>,
    /// When it is removed unless it gets another message.
    #[schema(value_type = Option<String>, format = DateTime)]
    pub expires_at: Option<Timestamp>,
}

/// A thread without its state and its turns.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ThreadSummary {
    /// Its name.
    pub name: String,
    /// Its key.
    pub key: String,
    /// Its tenant; null for the runs without one.
    pub tenant: Option<String>,
    /// The number of its turns.
    pub turns: u64,
    /// The run that holds the line.
    #[schema(value_type = Option<String>, format = "uuid")]
    pub running: Option<RunId>,
    /// The number of messages behind that run.
    pub waiting: u64,
    /// The number of messages that are not due yet.
    pub delayed: u64,
    /// When it got its first message.
    #[schema(value_type = String, format = DateTime)]
    pub created_at: Timestamp,
    /// When it last changed.
    #[schema(value_type = String, format = DateTime)]
    pub updated_at: Timestamp,
}

/// A page of threads.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ThreadPage {
    /// Its threads.
    pub threads: Vec<ThreadSummary>,
    /// The value for `after` of the next page; null on the last one.
    pub next: Option<String>,
}

/// A message of a thread, and what has become of it. It outlives its run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Turn {
    /// Its place in the thread; null while it is delayed.
    pub number: Option<u64>,
    /// Its run.
    #[schema(value_type = String, format = "uuid")]
    pub run_id: RunId,
    /// The workflow of that run; null if it only replaces the state.
    pub workflow: Option<String>,
    /// The status of that run.
    #[schema(value_type = RunStatusName)]
    pub status: RunStatus,
    /// The message.
    #[schema(value_type = Value)]
    pub input: Option<Json>,
    /// Any JSON, once it has completed.
    #[schema(value_type = Value)]
    pub result: Option<Json>,
    /// Why it failed.
    pub error: Option<String>,
    /// The turn that has taken this message.
    #[schema(value_type = Option<String>, format = "uuid")]
    pub joined: Option<RunId>,
    /// When it was accepted.
    #[schema(value_type = String, format = DateTime)]
    pub created_at: Timestamp,
    /// When it ended.
    #[schema(value_type = Option<String>, format = DateTime)]
    pub completed_at: Option<Timestamp>,
    /// When it is or was due, if it was delayed.
    #[schema(value_type = Option<String>, format = DateTime)]
    pub delayed_until: Option<Timestamp>,
    /// The price of its calls of models; null if none is known.
    pub cost_usd: Option<f64>,
    /// The values of its scores by name, while its run exists.
    #[serde(default)]
    #[schema(required = true)]
    pub scores: BTreeMap<String, f64>,
}

/// A page of the turns of a thread.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct TurnPage {
    /// Its turns, oldest first.
    pub turns: Vec<Turn>,
    /// The value for `before` of the page with earlier turns; null if there are none.
    pub before: Option<u64>,
}

/// Which turns of a thread to cancel; by default the one that is running.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct StopTurns {
    /// Cancel the running turn only if it is this run. That makes the request safe to repeat.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, format = "uuid")]
    pub turn: Option<RunId>,
    /// Cancel the waiting and the delayed messages, too.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub all: bool,
}

/// The turns that a request has cancelled.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct StoppedTurns {
    /// Their runs.
    #[schema(value_type = Vec<String>)]
    pub stopped: Vec<RunId>,
}

/// A request to replace the state of a thread.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct NewState {
    /// Any JSON of at most 16 MiB.
    #[schema(value_type = Value)]
    pub state: Json,
}

/// What the function of a turn gets of its thread. It is the same in every attempt.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct TaskThread {
    /// Its name.
    pub name: String,
    /// Its key.
    pub key: String,
    /// Its state; left out if it has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Value>)]
    pub state: Option<Json>,
    /// The messages that no completed turn has had, oldest first.
    #[schema(value_type = Vec<InterruptedMessage>)]
    pub interrupted: Option<Json>,
    /// Whether an agent had continued the thread in one of their turns; left out if not.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub cut_off: bool,
}

/// A message that no completed turn has had.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct InterruptedMessage {
    /// Its run.
    #[schema(value_type = String, format = "uuid")]
    pub run_id: RunId,
    /// The workflow of that run.
    pub workflow: Option<String>,
    /// The message.
    #[schema(value_type = Value)]
    pub input: Option<Json>,
    /// How that run has ended.
    #[schema(value_type = RunStatusName)]
    pub status: RunStatus,
    /// Why it failed.
    pub error: Option<String>,
    /// The turn that had taken the message.
    #[schema(value_type = Option<String>, format = "uuid")]
    pub joined: Option<RunId>,
    /// When it was accepted.
    #[schema(value_type = String, format = DateTime)]
    pub created_at: Timestamp,
    /// The steps that it has finished.
    pub steps: Vec<InterruptedStep>,
    /// Its calls whose outcome is unknown.
    pub unknown: Vec<InterruptedStep>,
}

/// A step of an interrupted turn. Large values are left out.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct InterruptedStep {
    /// Its address.
    pub step: String,
    /// What it has called.
    pub name: Option<String>,
    /// Its input.
    #[serde(default)]
    #[schema(value_type = Option<Value>)]
    pub input: Option<Json>,
    /// Its output, if it has finished.
    #[serde(default)]
    #[schema(value_type = Option<Value>)]
    pub output: Option<Json>,
    /// Whether its undo has taken it back.
    #[serde(default)]
    pub undone: bool,
}
