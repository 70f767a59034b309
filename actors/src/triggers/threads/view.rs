//! The public, read-only views of threads and their turns. A turn is the run that handles one message of a thread.

use std::collections::BTreeMap;
use std::sync::Arc;

use crane_core::concurrency::thread::Thread;
use crane_core::money::Usd;
use crane_core::{Json, RunId, RunStatus, Timestamp, ToolName};
use serde::Serialize;

use super::rows::{Head, Turn};

/// A thread with its state and its open turns.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct ThreadView {
    /// Its name.
    pub name: Arc<str>,
    /// Its key.
    pub key: Arc<str>,
    /// Its tenant; `None` for the default one.
    pub tenant: Option<Arc<str>>,
    /// The state that its last completed turn has left.
    pub state: Option<Json>,
    /// How many messages it has, without delayed ones.
    pub turns: u64,
    /// The turn that is currently running.
    pub running: Option<TurnView>,
    /// The first messages that wait.
    pub waiting: Vec<TurnView>,
    /// The messages that are not due yet, or some of them.
    pub delayed: Vec<TurnView>,
    /// When it got its first message.
    pub created_at: Option<Timestamp>,
    /// When a turn has last come or ended.
    pub updated_at: Option<Timestamp>,
    /// When it is removed, unless another message comes; `None` while one is open or delayed.
    pub expires_at: Option<Timestamp>,
}

impl ThreadView {
    /// A thread that was never written to.
    pub fn empty(thread: &Thread) -> Self {
        Self {
            name: thread.name.clone(),
            key: thread.key.clone(),
            tenant: thread.tenant.clone(),
            state: None,
            turns: 0,
            running: None,
            waiting: Vec::new(),
            delayed: Vec::new(),
            created_at: None,
            updated_at: None,
            expires_at: None,
        }
    }
}

/// A thread in a list.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct ThreadSummary {
    /// Its name.
    pub name: Arc<str>,
    /// Its key.
    pub key: Arc<str>,
    /// Its tenant; `None` for the default one.
    pub tenant: Option<Arc<str>>,
    /// How many messages it has, without delayed ones.
    pub turns: u64,
    /// The run whose turn it is.
    pub running: Option<RunId>,
    /// How many messages wait.
    pub waiting: usize,
    /// How many are not due yet.
    pub delayed: usize,
    /// When it got its first message.
    pub created_at: Timestamp,
    /// When a turn has last come or ended.
    pub updated_at: Timestamp,
}

impl ThreadSummary {
    pub(super) fn of(head: Head) -> Self {
        Self {
            name: head.name,
            key: head.key,
            tenant: head.tenant,
            turns: head.turns,
            running: head.holder.map(|holder| holder.run),
            waiting: head.waiting,
            delayed: head.delayed,
            created_at: head.created_at,
            updated_at: head.updated_at,
        }
    }
}

/// Some threads, by name and key.
#[derive(Clone, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct ThreadPage {
    /// The threads.
    pub threads: Vec<ThreadSummary>,
    /// Where the next page begins, if there may be one.
    pub next: Option<String>,
}

/// A message of a thread, and what became of it.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct TurnView {
    /// Its place in the thread, from 1; `None` until it is due.
    pub number: Option<u64>,
    /// Its run, which retention may have removed.
    pub run_id: RunId,
    /// Its workflow; `None` if it only replaces the state.
    pub workflow: Option<ToolName>,
    /// The status of its run.
    pub status: RunStatus,
    /// The message.
    pub input: Option<Json>,
    /// Its result, once completed.
    pub result: Option<Json>,
    /// Why it has failed.
    pub error: Option<Arc<str>>,
    /// The turn that has taken it.
    pub joined: Option<RunId>,
    /// When it was accepted.
    pub created_at: Timestamp,
    /// When it ended.
    pub completed_at: Option<Timestamp>,
    /// When it is due, while it is delayed.
    pub delayed_until: Option<Timestamp>,
    /// What its models have cost; `None` if one had no price.
    pub cost_usd: Option<f64>,
    /// The scores of its run, as long as that exists.
    pub scores: BTreeMap<String, f64>,
}

impl TurnView {
    pub(super) fn of(number: Option<u64>, turn: Turn) -> Self {
        Self {
            number,
            run_id: turn.run,
            workflow: turn.workflow,
            status: turn.status,
            input: turn.input,
            result: turn.result,
            error: turn.error,
            joined: turn.joined,
            created_at: turn.created_at,
            completed_at: turn.completed_at,
            delayed_until: None,
            cost_usd: turn.cost.map(|cost| Usd(cost).dollars()),
            scores: BTreeMap::new(),
        }
    }

    pub(super) fn size(&self) -> usize {
        self.input.iter().chain(&self.result).map(Json::size).sum()
    }
}

/// Some turns of a thread, oldest first.
#[derive(Clone, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct TurnPage {
    /// The turns, also open ones.
    pub turns: Vec<TurnView>,
    /// The number below which the page before this one ends, if there may be one.
    pub before: Option<u64>,
}

/// A turn as a chat needs it, also after retention.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct SentTurn {
    /// Its place in the thread, from 1.
    pub number: u64,
    /// Its run, which retention may have removed.
    pub run: RunId,
    /// Its workflow; `None` if it only replaces the state.
    pub workflow: Option<ToolName>,
    /// The status of its run.
    pub status: RunStatus,
    /// The id of its message, if a page has sent that.
    pub message_id: Option<Arc<str>>,
    /// The message.
    pub input: Option<Json>,
    /// Its result, once completed.
    pub result: Option<Json>,
    /// The turn that has taken it.
    pub joined: Option<RunId>,
    /// When it was accepted.
    pub created_at: Timestamp,
    /// When it ended.
    pub completed_at: Option<Timestamp>,
}

impl SentTurn {
    pub(super) fn of(number: u64, turn: Turn) -> Self {
        Self {
            number,
            run: turn.run,
            workflow: turn.workflow,
            status: turn.status,
            message_id: turn.message,
            input: turn.input,
            result: turn.result,
            joined: turn.joined,
            created_at: turn.created_at,
            completed_at: turn.completed_at,
        }
    }
}
