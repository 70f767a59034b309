//! The queue of writes in front of a *writer*, which is a task that sends writes to PostgreSQL on its own connection.
//!
//! The writer takes everything at once, so that all writes that queued up during one commit make up the
//! next (natural group commit, no timer). The queue is bounded by its callers: a run has at most two
//! batches in flight, and the runs and tool calls of a node are limited at admission.

use std::sync::{Arc, Mutex};

use tokio::sync::Notify;

use super::lock;
use crate::Write;
pub(crate) use crate::waiter::Waiter;

/// What is asked of a writer.
#[expect(clippy::large_enum_variant, reason = "nearly all tasks are writes")]
pub(crate) enum Task {
    /// What a caller submitted.
    Write(Write),
    /// An empty commit, which tests whether writes become durable.
    Probe,
}

/// A task and who waits for it.
pub(crate) struct Job {
    /// What to do.
    pub(crate) task: Task,
    /// Who waits.
    pub(crate) waiter: Waiter,
}

#[derive(Default)]
struct Inner {
    jobs: Vec<Job>,
    closed: bool,
}

/// Writes on their way to a writer.
#[derive(Default)]
pub(crate) struct Queue {
    inner: Mutex<Inner>,
    wake: Arc<Notify>,
}

impl Queue {
    /// Adds a write; gives it back when the queue is closed.
    pub(crate) fn push(&self, job: Job) -> Option<Job> {
        let mut inner = lock(&self.inner);
        if inner.closed {
            return Some(job);
        }
        let wakes = inner.jobs.is_empty();
        inner.jobs.push(job);
        drop(inner);
        if wakes {
            let writer = self.wake.clone();
            crate::wake(move || writer.notify_one());
        }
        None
    }

    /// Waits for writes and swaps all of them into `jobs`, which is empty. Returns false when the queue
    /// is closed and empty.
    pub(crate) async fn take(&self, jobs: &mut Vec<Job>) -> bool {
        loop {
            {
                let mut inner = lock(&self.inner);
                if !inner.jobs.is_empty() {
                    std::mem::swap(&mut inner.jobs, jobs);
                    return true;
                }
                if inner.closed {
                    return false;
                }
            }
            self.wake.notified().await;
        }
    }

    /// Adds the writes that are queued to `jobs`, without waiting.
    pub(crate) fn take_queued(&self, jobs: &mut Vec<Job>) {
        jobs.append(&mut lock(&self.inner).jobs);
    }

    /// Refuses further writes. The writer still gets those that are already queued.
    pub(crate) fn close(&self) {
        lock(&self.inner).closed = true;
        self.wake.notify_one();
    }
}
