//! What a store in memory holds, and the rules by which an append is taken or refused.

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use crane_core::file::FileId;
use crane_core::ids::SHARD_COUNT;
use crane_core::payload::PayloadHash;
use crane_core::{Epoch, Json, RunId, Seq, Timestamp};

use crate::catalog::Catalog;
use crate::erasure::{self, Erasure};
use crate::rows::RowData;
use crate::{Append, Encoded, Error, Row, RowQuery, RowWrite, codec};

/// Everything that the store holds.
pub(super) struct Data {
    pub(super) runs: HashMap<RunId, Encoded>,
    /// Each payload with the runs that name it.
    pub(super) payloads: HashMap<PayloadHash, (Json, HashSet<RunId>)>,
    /// The chunks of uploaded files, by file and index.
    pub(super) chunks: HashMap<(FileId, u32), Bytes>,
    pub(super) catalog: Catalog,
    pub(super) rows: RowData,
    /// The epoch of each shard; 0 if it was never acquired.
    pub(super) epochs: Vec<Epoch>,
    pub(super) fail_next: Option<Arc<str>>,
    /// Bytes free and bytes to keep free, while new runs are refused.
    pub(super) reserve: Option<(u64, u64)>,
}

impl Default for Data {
    fn default() -> Self {
        Self {
            runs: HashMap::new(),
            payloads: HashMap::new(),
            chunks: HashMap::new(),
            catalog: Catalog::default(),
            rows: RowData::default(),
            epochs: vec![Epoch(0); SHARD_COUNT.into()],
            fail_next: None,
            reserve: None,
        }
    }
}

/// Locks the data, even if a thread panicked while holding the lock.
pub(super) fn lock(data: &Mutex<Data>) -> MutexGuard<'_, Data> {
    data.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Data {
    /// Adds events to a run, or begins it.
    pub(super) fn append(&mut self, append: &Append) -> Result<(), Error> {
        self.check_fence(append)?;
        self.append_unfenced(append)
    }

    /// Adds events to a run, or begins it, without checking who owns the run's shard.
    pub(super) fn append_unfenced(&mut self, append: &Append) -> Result<(), Error> {
        let stored = self
            .catalog
            .get(append.run)
            .map_or(Seq(0), |entry| entry.summary.seq);
        let conflict = Err(Error::Conflict {
            run: append.run,
            stored,
            expected: append.expected,
        });
        let count = u64::from(append.events.count);
        let upto = append.expected.0.saturating_add(count);
        if count == 0 || upto != append.summary.seq.0 {
            return conflict;
        }
        if append.expected != stored {
            let is_repeat = upto <= stored.0 && self.holds(append)?;
            return if is_repeat { Ok(()) } else { conflict };
        }
        if stored == Seq(0) {
            erasure::check_unmarked(&self.rows, append.run)?;
        }
        if let (Some((free, reserve)), Seq(0)) = (self.reserve, stored) {
            return Err(Error::DiskReserve { free, reserve });
        }
        for payload in &append.payloads {
            let entry = self.payloads.entry(payload.hash);
            // A copy, since the node counts the value against its memory for as long as a clone exists.
            let copy = || Json::from_trusted(payload.value.as_str());
            let (_, named_by) = entry.or_insert_with(|| (copy(), HashSet::new()));
            named_by.insert(append.run);
        }
        let events = self.runs.entry(append.run).or_default();
        events.count += append.events.count;
        events.bytes.extend_from_slice(&append.events.bytes);
        self.catalog
            .live(append.run, &append.summary, append.labels.as_deref());
        Ok(())
    }

    /// Erases those of the runs that have ended.
    pub(super) fn erase(&mut self, runs: Vec<RunId>) {
        let erasure = Erasure::of(&self.catalog, runs, Timestamp(0));
        self.rows.apply(&erasure.marks());
        self.remove(&erasure.runs);
    }

    /// Removes those of the runs that have ended and that no `spare/` row protects, and returns them.
    pub(super) fn retire(&mut self, mut runs: Vec<RunId>) -> Vec<RunId> {
        let spared = self.rows.rows(&RowQuery::sparing());
        let spared: HashSet<RunId> = spared.iter().filter_map(Row::spared_run).collect();
        runs.retain(|run| !spared.contains(run));
        let ended = Erasure::of(&self.catalog, runs, Timestamp(0)).runs;
        self.remove(&ended);
        ended
    }

    /// Removes every ended run that no `spare/` row protects, and the tombstones of erased runs.
    pub(super) fn retire_ended(&mut self) {
        self.retire(self.runs.keys().copied().collect());
        let marks = erasure::marks(|query| self.rows.rows(query));
        let marked: Vec<RunId> = marks.into_iter().map(|(run, _)| run).collect();
        self.rows.apply(&erasure::unmark(&marked));
    }

    fn remove(&mut self, runs: &[RunId]) {
        for run in runs {
            self.runs.remove(run);
            self.catalog.remove(*run);
            self.rows.forget_run(*run);
        }
        self.payloads.retain(|_, (_, named_by)| {
            named_by.retain(|run| self.runs.contains_key(run));
            !named_by.is_empty()
        });
    }

    /// Changes rows of a table.
    pub(super) fn write_rows(&mut self, write: &RowWrite) -> Result<(), Error> {
        write.check_fence(|shard| self.epochs[usize::from(shard.0)])?;
        self.write_rows_unfenced(write)
    }

    /// Changes rows of a table without checking who owns their shard.
    pub(super) fn write_rows_unfenced(&mut self, write: &RowWrite) -> Result<(), Error> {
        if self.rows.check(write)? {
            self.rows.apply(write);
        }
        Ok(())
    }

    fn check_fence(&self, append: &Append) -> Result<(), Error> {
        let shard = append.run.shard();
        let current = self.epochs[usize::from(shard.0)];
        let is_owner = append.fence.epoch == current && append.fence.shard == shard;
        if is_owner && current > Epoch(0) {
            return Ok(());
        }
        Err(Error::Fenced {
            shard,
            current: Some(current),
        })
    }

    /// Whether the events of `append` are stored already, byte by byte.
    fn holds(&self, append: &Append) -> Result<bool, Error> {
        let Some(events) = self.runs.get(&append.run) else {
            return Ok(false);
        };
        let stored = codec::slice(&events.bytes, append.expected, append.events.count)?;
        Ok(stored.is_some_and(|stored| stored == append.events.bytes))
    }
}
