//! The input queue of the *driver*, the thread that owns this node's Raft replica. The driver takes all queued inputs
//! at once. A `Job` is something to write to the log, a `Hello` is another node's greeting, and a `Note` is a request
//! to the leader or its response.
//!
//! Writes, reads and requests are bounded by their callers, since each caller waits for its outcome. Raft messages are
//! bounded by their total bytes.

use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use crane_core::{Timestamp, limits};
use tokio::sync::oneshot;

use super::links::Survey;
use super::protocol::{Hello, Note, Request, Response};
use super::session::Job;
use crate::Error;
use crate::embedded::copy::StoreCopy;
use crate::embedded::lock;

/// A caller that waits to read. It receives the Raft term in which its read was confirmed, or a later one.
pub(super) type Reader = oneshot::Sender<Result<u64, Error>>;

pub(super) enum Input {
    Job(Job),
    /// A reader waits until this node has applied everything that was committed before.
    Read(Reader),
    /// A request for the leader. The sender is dropped if no response arrives in time.
    Ask(Request, oneshot::Sender<Response>),
    /// Asks to advance the retention cutoff (the *horizon*) now, if that is allowed. The response is the cutoff that is
    /// applied so far.
    MoveHorizon(oneshot::Sender<Timestamp>),
    /// A Raft message, with the id of the member that sent it.
    Raft(u64, Bytes),
    Note(Arc<Hello>, Note),
    /// A connection was opened, in either direction.
    Met(Arc<Hello>),
    /// A round of greeting the other nodes (a *survey*) has ended.
    Surveyed(Survey),
    /// The copy of another member's files with this number has ended.
    Copied(u64, Result<StoreCopy, Error>),
    /// Finish what is in progress, pass on the leadership, and stop.
    Close,
    /// Stop at once, as a crash would.
    Abandon,
}

#[derive(Default)]
struct Queued {
    inputs: Vec<Input>,
    message_bytes: usize,
    is_idle: bool,
    has_ended: bool,
}

#[derive(Default)]
pub(super) struct Inbox {
    queued: Mutex<Queued>,
    wake: Arc<Condvar>,
}

impl Inbox {
    /// Adds an input, or returns it if the driver has ended.
    pub(super) fn push(&self, input: Input) -> Option<Input> {
        let mut queued = lock(&self.queued);
        if queued.has_ended {
            return Some(input);
        }
        if let Input::Raft(_, bytes) = &input {
            if queued.message_bytes > limits::INBOX_BYTES {
                return None;
            }
            queued.message_bytes += bytes.len();
        }
        queued.inputs.push(input);
        let wake = std::mem::take(&mut queued.is_idle);
        drop(queued);
        if wake {
            let driver = self.wake.clone();
            crate::wake(move || driver.notify_one());
        }
        None
    }

    /// Waits for inputs, for `limit` at most, and swaps all of them into `inputs`, which is empty.
    pub(super) fn take(&self, inputs: &mut Vec<Input>, limit: Duration) {
        let mut queued = lock(&self.queued);
        if queued.inputs.is_empty() && !limit.is_zero() {
            queued.is_idle = true;
            (queued, _) = self
                .wake
                .wait_timeout(queued, limit)
                .unwrap_or_else(PoisonError::into_inner);
            queued.is_idle = false;
        }
        queued.message_bytes = 0;
        std::mem::swap(&mut queued.inputs, inputs);
    }

    /// Takes nothing more, and returns what is left.
    pub(super) fn end(&self) -> Vec<Input> {
        let mut queued = lock(&self.queued);
        queued.has_ended = true;
        std::mem::take(&mut queued.inputs)
    }
}
