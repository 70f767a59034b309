//! Caches the event readers with which other nodes follow this node's runs. The next poll then continues where the last
//! one ended, with the events that the reader has buffered since, and does not read the store.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crane_actors::follow::Tail;
use crane_actors::supervised::supervised;
use crane_core::{RunId, Seq, limits};
use tokio::time::Instant;

/// The run, the last event that was returned, whether the reader follows new events, and a serial number, since several
/// readers may be at the same position.
type Key = (RunId, Seq, bool, u64);

/// Readers by run and position. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct ReaderCache(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    readers: BTreeMap<Key, (Instant, Tail)>,
    /// The number of the newest reader.
    newest: u64,
    /// Whether a task is running that drops unused readers.
    swept: bool,
}

impl ReaderCache {
    /// Takes the reader of `run` that continues after `seq`, if there is one.
    pub(crate) fn take(&self, run: RunId, seq: Seq, live: bool) -> Option<Tail> {
        let readers = &mut self.lock().readers;
        let (&key, _) = readers
            .range((run, seq, live, 0)..=(run, seq, live, u64::MAX))
            .next_back()?;
        let (_, tail) = readers.remove(&key)?;
        Some(tail)
    }

    /// Keeps a reader for a while. When there are too many, the oldest one is dropped.
    pub(crate) fn put(&self, run: RunId, live: bool, tail: Tail) {
        let now = Instant::now();
        let mut state = self.lock();
        state.newest += 1;
        let key = (run, tail.seen(), live, state.newest);
        state.readers.insert(key, (now, tail));
        while state.readers.len() > limits::PARKED_READERS {
            let oldest = state.readers.iter().min_by_key(|(_, (since, _))| *since);
            let Some(oldest) = oldest.map(|(key, _)| *key) else {
                break;
            };
            state.readers.remove(&oldest);
        }
        if !std::mem::replace(&mut state.swept, true) {
            drop(state);
            self.sweep();
        }
    }

    /// Drops unused readers until the cache is empty. Each of them holds in memory the events of its run since the last
    /// poll.
    fn sweep(&self) {
        let cache = self.clone();
        supervised("reader sweeper", move || {
            let cache = cache.clone();
            async move {
                loop {
                    tokio::time::sleep(limits::PARKED_FOR).await;
                    let now = Instant::now();
                    let mut state = cache.lock();
                    let waits = |since: Instant| now.duration_since(since) < limits::PARKED_FOR;
                    state.readers.retain(|_, (since, _)| waits(*since));
                    if state.readers.is_empty() {
                        state.swept = false;
                        return;
                    }
                }
            }
        });
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use crane_actors::submit;

    use super::*;
    use crate::tests;

    #[tokio::test(start_paused = true)]
    async fn drops_a_reader_that_is_not_used_again() {
        let runtime = tests::runtime().await;
        let request = submit::Request {
            prompt: Some("calculate 1".to_owned()),
            ..submit::Request::default()
        };
        let run = runtime.submit(request, false).await.unwrap().run.id;
        let cache = ReaderCache::default();
        // Twice: the task that drops unused readers has ended after the first time.
        for _ in 0..2 {
            let tail = runtime.tail(run, Seq(1)).await.unwrap().unwrap();
            let seen = tail.seen();
            cache.put(run, true, tail);
            let taken = cache.take(run, seen, true).unwrap();
            assert!(cache.take(run, seen, true).is_none());
            cache.put(run, true, taken);
            tokio::time::sleep(2 * limits::PARKED_FOR).await;
            assert!(cache.lock().readers.is_empty());
            assert!(!cache.lock().swept);
        }
    }
}
