//! The heads that this node has lately read under a line's lock, or written. They save reads in a row.
//!
//! Any of them may be out of date. Whoever starts from one is like a slow reader: its write expects that head, and fails.

use std::sync::Mutex;

use crane_core::{Json, RunId, limits};
use crane_store::{Error, RunStore};
use lru::LruCache;

use super::local::lock;
use super::rows::{self, Head, parse};

/// A head as the store has had it.
#[derive(Clone, Debug, Default)]
pub(super) struct Stored {
    pub(super) row: Option<Json>,
    pub(super) head: Head,
    /// The row that it has replaced, if this node has written it.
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

    /// Whether a run may have been settled between an earlier head and this one. One write cannot both give it a place
    /// and settle it.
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
    /// An unknown line has the head of a thread that does not exist, as each line once had.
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
