//! Garbage collection of uploaded files. A *sweep* marks the files that nothing refers to (*names*) as unused, and
//! removes them a day later.
//!
//! Each write is conditional on the rows that the sweep read. So the sweeps of several nodes may overlap, and a file
//! stays if a run names it between the read and the removal.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use crane_core::file::FileId;
use crane_core::{Json, Timestamp, limits};
use futures_util::future::join_all;

use super::record::{FileRecord, MARKS, RECORDS, mark_key, record_key, table, table_name, to_row};
use crate::{Error, RowQuery, RowWrite, RunStore, Write, commit};

/// The times by which a sweep decides.
#[derive(Clone, Copy, Debug)]
pub struct SweepTimes {
    /// The current time, taken before the sweep reads anything.
    pub now: Timestamp,
    /// An upload that has shown no activity since this time counts as abandoned.
    pub abandoned_before: Timestamp,
}

impl SweepTimes {
    /// The times for a sweep at `now`, which leave uploads in progress alone.
    pub fn at(now: Timestamp) -> Self {
        Self {
            now,
            abandoned_before: now.before(limits::ABANDONED_UPLOAD),
        }
    }
}

/// The files of one table, as a sweep has found them.
#[derive(Debug)]
pub struct Survey(Vec<Found>);

#[derive(Debug)]
struct Found {
    record: FileRecord,
    row: Json,
    mark: Option<Json>,
}

/// What a sweep does to a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Action {
    Mark,
    Unmark,
    Remove,
}

impl Survey {
    /// Reads the table with this number, which is below [`TABLES`](super::TABLES).
    ///
    /// # Errors
    /// When the store fails.
    pub async fn of(store: &dyn RunStore, number: u16) -> Result<Self, Error> {
        let mut records = Vec::new();
        let mut marks = HashMap::new();
        for row in store.rows(RowQuery::shared(table_name(number))).await? {
            if row.key.starts_with(RECORDS) {
                records.push((FileRecord::parse(&row.value)?, row.value));
            } else if row.key.starts_with(MARKS) {
                marks.insert(row.key, row.value);
            }
        }
        let found = records.into_iter().map(|(record, row)| Found {
            mark: marks.remove(&mark_key(record.id)),
            record,
            row,
        });
        Ok(Self(found.collect()))
    }

    /// Whether the table has no file.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Applies retention, and returns how many files it has removed. `kept` are those that something other than a run
    /// names. The chunks stay until [`release_chunks`](super::FileStore::release_chunks).
    ///
    /// # Errors
    /// When the store fails.
    pub async fn sweep(
        self,
        store: &dyn RunStore,
        times: SweepTimes,
        kept: &BTreeSet<FileId>,
    ) -> Result<usize, Error> {
        let mut removed = 0;
        for some in self.0.chunks(limits::SWEPT_FILES) {
            let ids = some.iter().map(|found| found.record.id).collect();
            let named: HashSet<FileId> = store.files().named(ids).await?.into_iter().collect();
            let mut changes = Vec::new();
            for found in some {
                let id = &found.record.id;
                if let Some(action) = found.decide(named.contains(id) || kept.contains(id), times) {
                    changes.push(found.carry_out(store, action, times.now));
                }
            }
            for is_removed in join_all(changes).await {
                removed += usize::from(is_removed?);
            }
        }
        Ok(removed)
    }
}

impl Found {
    fn decide(&self, is_named: bool, times: SweepTimes) -> Option<Action> {
        if self.record.bytes.is_none() {
            return (self.record.stored_at < times.abandoned_before).then_some(Action::Remove);
        }
        let Some(mark) = &self.mark else {
            return (!is_named).then_some(Action::Mark);
        };
        match serde_json::from_str::<Timestamp>(mark.as_str()) {
            _ if is_named => Some(Action::Unmark),
            Ok(since) => (times.now.since(since) >= limits::UNUSED_FILE).then_some(Action::Remove),
            Err(_) => Some(Action::Mark),
        }
    }

    /// Returns whether the file was removed.
    async fn carry_out(
        &self,
        store: &dyn RunStore,
        mut action: Action,
        now: Timestamp,
    ) -> Result<bool, Error> {
        loop {
            match commit(store, Write::Rows(self.write(action, now))).await {
                Ok(()) => return Ok(action == Action::Remove),
                Err(Error::RowChanged { .. }) => return Ok(false),
                // If the table is too full for a mark, remove the file now. Otherwise the table would stay full
                // forever.
                Err(Error::Limit { .. }) if action == Action::Mark => action = Action::Remove,
                Err(error) => return Err(error),
            }
        }
    }

    fn write(&self, action: Action, now: Timestamp) -> RowWrite {
        let id = self.record.id;
        let mark = (action == Action::Mark).then(|| to_row(&now));
        let mut rows = BTreeMap::from([(mark_key(id), mark)]);
        if action == Action::Remove {
            rows.insert(record_key(id), None);
        }
        RowWrite {
            expected: BTreeMap::from([
                (record_key(id), Some(self.row.clone())),
                (mark_key(id), self.mark.clone()),
            ]),
            ..RowWrite::new(table(id), rows)
        }
    }
}
