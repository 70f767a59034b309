//! A cache of the *head* rows (the main row of each thread) that this node recently wrote, or read under the thread's
//! lock. It saves round trips to the store. A `line` is the id of a thread, and a *place* is a run's entry in the
//! thread's queue.
//!
//! A cached head may be stale. That is safe, because a write is conditional on the head from which it started, and
//! fails if that head is stale.

use std::sync::Mutex;

use crane_core::{Json, RunId, limits};
use crane_store::{Error, RunStore};
use lru::LruCache;

use super::local::lock;
use super::rows::{self, Head, parse};

/// A head as it was stored at some time.
#[derive(Clone, Debug, Default)]
pub(super) struct Stored {
    pub(super) row: Option<Json>,
    pub(super) head: Head,
    /// The previous head row, if this node wrote the current one.
    pub(super) replaced: Option<Json>,
}

impl Stored {
    pub(super) async fn read(store: &dyn RunStore, line: RunId) -> Result<Self, Error> {
        let row = store.row(&rows::table(), &rows::key(line, "head")).await?;
        Ok(Self {
            head: row.as_ref().map(parse).transpose()?.unwrap_or_default(),
            row,
            replaced: None,
        })
    }

    /// Whether a run may have been settled (ended and removed from the queue) between an earlier head and this one. A
    /// single write cannot both queue a run and settle it.
    pub(super) fn may_have_settled(&self, run: RunId, earlier: &Self) -> bool {
        let head = &earlier.head;
        let had_no_place = !head.holds(run) && head.waiting + head.delayed == 0;
        let is_next = self.replaced.is_some() && self.replaced == earlier.row;
        !(self.row == earlier.row || is_next && had_no_place)
    }
}

#[derive(Debug)]
pub(super) struct Heads(Mutex<LruCache<RunId, Stored>>);

impl Default for Heads {
    fn default() -> Self {
        Self(Mutex::new(LruCache::unbounded()))
    }
}

impl Heads {
    /// The cached head. An unknown thread gets the head of one that does not exist, which is just another stale value.
    pub(super) fn get(&self, line: RunId) -> Stored {
        lock(&self.0).peek(&line).cloned().unwrap_or_default()
    }

    pub(super) fn note(&self, line: RunId, stored: &Stored) {
        if stored.row.is_none() {
            return self.forget(line);
        }
        let mut heads = lock(&self.0);
        heads.put(line, stored.clone());
        if heads.len() > limits::THREAD_HEADS {
            heads.pop_lru();
        }
    }

    pub(super) fn forget(&self, line: RunId) {
        lock(&self.0).pop(&line);
    }
}
