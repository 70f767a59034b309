//! Sends the events of a run to its followers when they have become durable.
//!
//! The hub passes batches on to its subscribers and forgets them: the store is the truth, and a
//! follower that fell behind reads what it missed from there ([`crate::mail::follow`]). With no
//! follower at all, publishing is one atomic load.

use std::collections::HashMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use bytes::Bytes;
use crane_core::{Address, Attempt, Record, RunId, limits};
use serde_json::Value;
use tokio::sync::broadcast;
use tokio::sync::broadcast::error::RecvError;

/// Durable events of one run, one after the other, shared by all who follow it.
#[derive(Debug)]
pub struct EventBatch {
    records: Vec<Record>,
    rendered: OnceLock<Bytes>,
}

impl EventBatch {
    pub(crate) fn new(records: Vec<Record>) -> Self {
        Self {
            records,
            rendered: OnceLock::new(),
        }
    }

    /// The events.
    pub fn records(&self) -> &[Record] {
        &self.records
    }

    /// The events as bytes for the wire, made for the first caller and shared by the others:
    /// `render` must depend on the events alone.
    pub fn rendered(&self, render: impl FnOnce(&[Record]) -> Bytes) -> Bytes {
        self.rendered.get_or_init(|| render(&self.records)).clone()
    }
}

/// Partial output of a step that is running. It is sent to those who follow the run at the moment, and
/// stored nowhere.
#[derive(Clone, Debug, PartialEq)]
pub struct StepProgress {
    /// The step.
    pub step: Address,
    /// The attempt that has sent it; what an earlier one has sent does not count any more.
    pub attempt: Attempt,
    /// What the tool reports.
    pub data: Value,
}

/// Followers by run, of its events or of the progress of its steps.
#[derive(Debug)]
pub(crate) struct Hub<T = EventBatch> {
    followers: AtomicUsize,
    runs: Mutex<HashMap<RunId, broadcast::Sender<Arc<T>>>>,
}

impl<T> Default for Hub<T> {
    fn default() -> Self {
        Self {
            followers: AtomicUsize::new(0),
            runs: Mutex::default(),
        }
    }
}

impl Hub {
    /// Hands a batch to the followers of `run`; an empty one lets them look at the store.
    pub(crate) fn publish(&self, run: RunId, records: Vec<Record>) {
        self.send(run, || EventBatch::new(records));
    }

    /// Lets the followers of `run` look at the store: what became durable may not have been handed to
    /// them.
    pub(crate) fn look_again(&self, run: RunId) {
        if self.is_watched() {
            self.publish(run, Vec::new());
        }
    }
}

impl<T> Hub<T> {
    /// Whether anybody follows any run.
    pub(crate) fn is_watched(&self) -> bool {
        self.followers.load(Ordering::Acquire) > 0
    }

    /// Hands something to the followers of `run`; it is made only if there are any.
    pub(crate) fn send(&self, run: RunId, item: impl FnOnce() -> T) {
        let sender = {
            let runs = self.runs.lock().unwrap_or_else(PoisonError::into_inner);
            runs.get(&run).cloned()
        };
        if let Some(sender) = sender {
            // No receiver any more: its subscription is about to be dropped.
            let _ = sender.send(Arc::new(item()));
        }
    }

    /// Follows a run from now on.
    pub(crate) fn subscribe(self: &Arc<Self>, run: RunId) -> Subscription<T> {
        self.followers.fetch_add(1, Ordering::AcqRel);
        let mut runs = self.runs.lock().unwrap_or_else(PoisonError::into_inner);
        let receiver = runs
            .entry(run)
            .or_insert_with(|| broadcast::channel(limits::STREAM_BACKLOG).0)
            .subscribe();
        Subscription {
            hub: self.clone(),
            run,
            receiver: Some(receiver),
        }
    }
}

/// One follower's end.
#[derive(Debug)]
pub(crate) struct Subscription<T = EventBatch> {
    hub: Arc<Hub<T>>,
    run: RunId,
    /// Gone only while this is being dropped.
    receiver: Option<broadcast::Receiver<Arc<T>>>,
}

impl<T> Subscription<T> {
    /// What is published next.
    pub(crate) async fn recv(&mut self) -> Result<Arc<T>, RecvError> {
        match &mut self.receiver {
            Some(receiver) => receiver.recv().await,
            None => Err(RecvError::Closed),
        }
    }

    /// Forgets what was published until now.
    pub(crate) fn skip(&mut self) {
        self.receiver = self.receiver.as_ref().map(broadcast::Receiver::resubscribe);
    }
}

impl<T> Drop for Subscription<T> {
    fn drop(&mut self) {
        let mut runs = self.hub.runs.lock().unwrap_or_else(PoisonError::into_inner);
        // Drop the receiver under the lock, so that of several subscriptions dropped at once, one sees that it is the
        // last.
        self.receiver = None;
        if runs
            .get(&self.run)
            .is_some_and(|sender| sender.receiver_count() == 0)
        {
            runs.remove(&self.run);
        }
        self.hub.followers.fetch_sub(1, Ordering::AcqRel);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_left_of_followers_who_go_at_the_same_time() {
        let hub = Arc::new(Hub::<EventBatch>::default());
        let run = RunId::from_bytes([1; 16]);
        for _ in 0..500 {
            let both = [hub.subscribe(run), hub.subscribe(run)];
            let barrier = std::sync::Barrier::new(both.len());
            std::thread::scope(|scope| {
                for subscription in both {
                    let barrier = &barrier;
                    scope.spawn(move || {
                        barrier.wait();
                        drop(subscription);
                    });
                }
            });
            let runs = hub.runs.lock().unwrap_or_else(PoisonError::into_inner);
            assert!(runs.is_empty());
        }
        assert!(!hub.is_watched());
    }
}
