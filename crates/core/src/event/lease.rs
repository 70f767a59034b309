//! What the next owner of a run has to know of an attempt that a worker holds.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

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
