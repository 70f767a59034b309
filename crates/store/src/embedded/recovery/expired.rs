//! During the startup of a store that is or was a replica, sets aside the history records of runs that ended before the
//! [horizon](crate::embedded::horizon), retention's cutoff time, and were not spared. Those runs count as removed,
//! although their records are still on disk.

use crane_core::{RunId, Seq};

use crate::catalog::Catalog;
use crate::embedded::horizon::Horizon;
use crate::embedded::live::RunMap;
use crate::history::HistoryEntry;

/// The records that stay out of the catalog, unless the journal reopens their run.
pub(super) struct Expired {
    pub(super) horizon: Option<Horizon>,
    records: RunMap<HistoryEntry>,
}

impl Expired {
    pub(super) fn before(horizon: Option<Horizon>) -> Self {
        Self {
            horizon,
            records: RunMap::default(),
        }
    }

    /// Puts the next record of history into the catalog, or here if it is expired. It replaces earlier records of its
    /// run.
    pub(super) fn sort(&mut self, entry: HistoryEntry, catalog: &mut Catalog) {
        if self
            .horizon
            .as_ref()
            .is_some_and(|horizon| horizon.removes(entry.run, &entry.summary))
        {
            catalog.remove(entry.run);
            self.records.insert(entry.run, entry);
        } else {
            self.records.remove(&entry.run);
            insert(catalog, &entry);
        }
    }

    /// Moves the record of a run into the catalog if an append continues it: the run was reopened before the
    /// horizon passed it. Returns whether it did.
    pub(super) fn reopen(&mut self, run: RunId, expected: Seq, catalog: &mut Catalog) -> bool {
        let continues = |entry: &&HistoryEntry| entry.summary.seq == expected;
        let entry = self.records.get(&run).filter(continues);
        entry.inspect(|entry| insert(catalog, entry)).is_some()
    }

    /// Forgets a run whose removal the journal records. A store without a horizon needs nothing here: either retention
    /// removed the history record first, or the run was erased and `remove_erased` forgets it.
    pub(super) fn retire(&mut self, run: RunId, catalog: &mut Catalog) {
        if self.horizon.is_some() {
            self.records.remove(&run);
            catalog.remove(run);
        }
    }
}

fn insert(catalog: &mut Catalog, entry: &HistoryEntry) {
    catalog.insert_ended(entry.run, &entry.summary, Some(&entry.labels), entry.place);
}
