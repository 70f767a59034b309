//! The queue in front of the *journal*, the store's write-ahead log. A *frame* is one batch of writes in the journal.
//!
//! Writers push; the journal's thread takes everything at once, so that all writes that queued up during
//! one fdatasync make up the next frame (natural group commit, no timer). The thread is only woken when
//! it sleeps. The queue is bounded by its callers: a run has at most two batches in flight, and the runs
//! and tool calls of a node are limited at admission.

use std::sync::{Arc, Condvar, PoisonError};
use std::time::Duration;

use super::payloads::Batch;
use super::{Mutex, lock};
use crane_core::RunId;

use crate::erasure::Erasure;
pub(crate) use crate::waiter::Waiter;
use crate::{Append, Error, RowWrite, Write};

/// What is to be written.
pub(crate) enum Task {
    /// What a caller submitted.
    Write(Write),
    /// A write to the large table (the rows of threads, kept on disk), and whether the rows that it expects were
    /// already fetched into the cache.
    Large(RowWrite, bool),
    /// An append, together with the data of its large values (payloads) that the store does not have yet.
    WithPayloads(Append, Box<Batch<'static>>),
    /// Retention has removed these runs.
    Retired(Vec<RunId>),
    /// A request to erase those of these runs that have ended.
    Erase(Vec<RunId>),
    /// An erasure for which it is now known which runs it removes.
    Erased(Erasure),
    /// Stores nothing, but tests whether a write would become durable.
    Probe,
}

/// A write and who waits for it.
pub(crate) struct Job {
    /// The write.
    pub(crate) task: Task,
    /// Who waits.
    pub(crate) waiter: Waiter,
}

#[derive(Default)]
struct Inner {
    jobs: Vec<Job>,
    /// Whether the journal's thread waits for a write.
    is_idle: bool,
    /// Whether the store is closing, so that nothing waits for disk space any more.
    closing: bool,
    /// The store is gone.
    ended: bool,
}

/// Writes on their way to the journal.
#[derive(Default)]
pub(crate) struct Queue {
    inner: Mutex<Inner>,
    wake: Arc<Condvar>,
}

impl Queue {
    /// Adds a write, or refuses it when the store is gone.
    pub(crate) fn push(&self, job: Job) {
        let mut inner = lock(&self.inner);
        if inner.ended {
            // Refuse it now. The journal's thread may have exited, and the checkpointer, which is being joined, may be
            // waiting for this write.
            drop(inner);
            return job.waiter.tell(Err(Error::Fatal("it was closed".into())));
        }
        inner.jobs.push(job);
        let wake = std::mem::take(&mut inner.is_idle);
        drop(inner);
        if wake {
            let journal = self.wake.clone();
            crate::wake(move || journal.notify_one());
        }
    }

    /// Waits for writes and swaps all of them into `jobs`, which is empty. Returns false when the queue
    /// is closing and empty.
    pub(crate) fn take(&self, jobs: &mut Vec<Job>) -> bool {
        let mut inner = lock(&self.inner);
        while inner.jobs.is_empty() {
            if inner.closing {
                return false;
            }
            inner.is_idle = true;
            inner = self
                .wake
                .wait(inner)
                .unwrap_or_else(PoisonError::into_inner);
        }
        inner.is_idle = false;
        std::mem::swap(&mut inner.jobs, jobs);
        true
    }

    /// Begins closing. What is queued is still taken, and after that [`Queue::take`] returns false.
    pub(crate) fn close(&self) {
        lock(&self.inner).closing = true;
        self.wake.notify_all();
    }

    /// Like [`Queue::take`], but continues after closing until the store is dropped, so that late writes can be
    /// refused.
    pub(crate) fn take_late(&self, jobs: &mut Vec<Job>) -> bool {
        let mut inner = lock(&self.inner);
        while inner.jobs.is_empty() && !inner.ended {
            inner.is_idle = true;
            inner = self
                .wake
                .wait(inner)
                .unwrap_or_else(PoisonError::into_inner);
        }
        inner.is_idle = false;
        std::mem::swap(&mut inner.jobs, jobs);
        !jobs.is_empty()
    }

    /// The store is gone: nothing comes any more.
    pub(crate) fn end(&self) {
        let mut inner = lock(&self.inner);
        inner.closing = true;
        inner.ended = true;
        drop(inner);
        self.wake.notify_all();
    }

    /// Waits for `time`, or until the queue is closing; returns whether it is.
    pub(crate) fn pause(&self, time: Duration) -> bool {
        let inner = lock(&self.inner);
        let (inner, _) = self
            .wake
            .wait_timeout_while(inner, time, |inner| !inner.closing)
            .unwrap_or_else(PoisonError::into_inner);
        inner.closing
    }
}

impl std::fmt::Debug for Queue {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Queue")
            .field("waiting", &lock(&self.inner).jobs.len())
            .finish_non_exhaustive()
    }
}
