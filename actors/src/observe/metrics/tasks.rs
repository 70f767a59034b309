//! The metrics of the tasks that workers perform for declared tools and workflow functions. An *entry* is a request
//! that a workflow's function sends to its run, and a *session* is one start of a worker process.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crane_core::workflow::AnswerStatus;
use metrics::{Counter, Histogram, counter, gauge, histogram};

/// What happened to a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TaskOutcome {
    Completed,
    Failed,
    TimedOut,
    Cancelled,
    Lost,
    Released,
    /// A result came after the end of its attempt.
    Stale,
    /// The task never arrived at its worker, and was handed out again.
    GivenAgain,
    /// A workflow's function was suspended, and has left its worker until one of its calls ends.
    Suspended,
    /// A workflow's function did not make its recorded calls, and is held for a person.
    Diverged,
}

const OUTCOMES: [&str; 10] = [
    "completed",
    "failed",
    "timeout",
    "cancelled",
    "lost",
    "released",
    "stale",
    "given_again",
    "suspended",
    "diverged",
];

/// Handles of one tool.
#[derive(Debug)]
pub(crate) struct TaskMetrics {
    /// The name of the tool, or `other`.
    pub(crate) label: Arc<str>,
    pub(crate) waited: Histogram,
    outcomes: [Counter; OUTCOMES.len()],
}

impl TaskMetrics {
    pub(crate) fn new(label: &str) -> Self {
        let outcome = |outcome| counter!("crane_tasks_total", "tool" => label.to_owned(), "outcome" => outcome);
        Self {
            label: label.into(),
            waited: histogram!("crane_task_wait_seconds", "tool" => label.to_owned()),
            outcomes: OUTCOMES.map(outcome),
        }
    }

    pub(crate) fn count(&self, outcome: TaskOutcome) {
        self.outcomes[outcome as usize].increment(1);
    }
}

/// Counts the entries of functions by the status of their answers.
#[derive(Debug)]
pub(crate) struct EntryCounts([Counter; 5]);

impl EntryCounts {
    pub(crate) fn new() -> Self {
        let counter = |status| counter!("crane_workflow_entries_total", "status" => status);
        Self(["ok", "diverges", "replay", "later", "over"].map(counter))
    }

    pub(crate) fn count(&self, status: AnswerStatus) {
        let place = match status {
            AnswerStatus::Ok => 0,
            AnswerStatus::Diverges => 1,
            AnswerStatus::Replay => 2,
            AnswerStatus::Later => 3,
            AnswerStatus::Over => 4,
        };
        self.0[place].increment(1);
    }
}

/// The present load of the tools with one label.
#[derive(Debug, Default)]
pub(crate) struct TaskLoad {
    pub(crate) free: usize,
    pub(crate) busy: usize,
    pub(crate) waiting: usize,
    pub(crate) oldest: Duration,
}

/// Brings the recorder up to date; `states` are those of all sessions.
pub(crate) fn show(loads: &BTreeMap<Arc<str>, TaskLoad>, states: &[&str]) {
    for state in ["idle", "busy", "closing"] {
        let count = states.iter().filter(|known| **known == state).count();
        gauge!("crane_workers", "state" => state).set(count as f64);
    }
    for (tool, load) in loads {
        for (state, slots) in [("free", load.free), ("busy", load.busy)] {
            gauge!("crane_worker_slots", "tool" => tool.to_string(), "state" => state)
                .set(slots as f64);
        }
        gauge!("crane_tasks_waiting", "tool" => tool.to_string()).set(load.waiting as f64);
        gauge!("crane_tasks_oldest_seconds", "tool" => tool.to_string()).set(load.oldest);
    }
}
