//! The lease in `step_taken`, the event that records that a worker holds an attempt. After a crash or a takeover, it
//! tells the run's next owner which worker session holds the attempt, and how long that session may stay silent.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::Event;
use crate::time::Timestamp;

/// The terms on which a worker holds an attempt. Stored as it stands here: further fields belong to its event.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskLease {
    /// The session of the worker; without one, the attempt lasts until its timeout.
    pub session: Option<Arc<str>>,
    /// When it was taken.
    pub taken_at: Timestamp,
    /// How long the session may be silent.
    pub length: Duration,
    /// Whether the attempt must not be repeated.
    pub is_once: bool,
}

/// What users see of `step_taken`. Of the lease they get only what a reader needs to find unknown outcomes.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Taken {
    pub(super) until: Timestamp,
    #[serde(default)]
    pub(super) worker: Option<Arc<str>>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) at_most_once: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) code_version: Option<Arc<str>>,
}

impl Taken {
    /// The event for a reader's copy of the run, taken `at` this time. Its lease has no session.
    pub(crate) fn into_event(self, at: Timestamp) -> Event {
        let lease = TaskLease {
            session: None,
            taken_at: at,
            length: Duration::ZERO,
            is_once: true,
        };
        Event::StepTaken {
            until: self.until,
            worker: self.worker,
            lease: self.at_most_once.then(|| Arc::new(lease)),
            code_version: self.code_version,
        }
    }
}
