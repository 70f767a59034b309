//! Keeps proxied responses for readers on other nodes. When a client is connected to another node than its run's owner,
//! that node polls here for the next bytes.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crane_core::limits;
use tokio::time::{Instant, sleep_until, timeout};

use super::live::{Chunk, LiveResponse};
use crate::support::background::background;

/// Keeps a response until its reader has the end, or has stopped asking.
#[derive(Debug)]
pub(crate) struct RemoteReaders {
    open: Mutex<HashMap<u64, (LiveResponse, Instant)>>,
    next: AtomicU64,
}

impl RemoteReaders {
    pub(crate) fn new() -> Arc<Self> {
        // A reader of an earlier process of this node must not find another's response.
        let first = getrandom::u64().unwrap_or_default();
        Arc::new(Self {
            open: Mutex::default(),
            next: AtomicU64::new(first),
        })
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<u64, (LiveResponse, Instant)>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the number of a new reader.
    pub(crate) fn add(self: &Arc<Self>, live: LiveResponse) -> u64 {
        let reader = self.next.fetch_add(1, Ordering::Relaxed);
        self.lock().insert(reader, (live, Instant::now()));
        let readers = self.clone();
        background(async move {
            while let Some(until) = readers.kept_until(reader) {
                sleep_until(until).await;
            }
        });
        reader
    }

    /// Removes a reader that has been silent for too long.
    fn kept_until(&self, reader: u64) -> Option<Instant> {
        let mut open = self.lock();
        let until = open.get(&reader)?.1 + limits::PROXY_READER_SILENCE;
        if until <= Instant::now() {
            open.remove(&reader);
            return None;
        }
        Some(until)
    }

    /// The chunk at an offset, or an empty one after a while; `None` for an unknown reader.
    pub(crate) async fn read(&self, reader: u64, offset: usize) -> Option<Chunk> {
        let live = self.lock().get_mut(&reader).map(|(live, asked_at)| {
            *asked_at = Instant::now();
            live.clone()
        })?;
        let chunk = timeout(limits::PROXY_POLL, live.read(offset)).await;
        let chunk = chunk.unwrap_or_default();
        if chunk.end.is_some() {
            self.lock().remove(&reader);
        }
        Some(chunk)
    }
}
