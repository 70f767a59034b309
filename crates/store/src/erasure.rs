//! Erases runs before retention would remove them. Each erased run leaves a tombstone (*mark*), so that it cannot be
//! created again.
//!
//! ```text
//!   ended run ── erase ──> mark ── retention ──> nothing
//!                           └── an append that would create the run again is refused
//! ```
//!
//! A mark is the run's id and a time. PostgreSQL has a table for them. The other stores keep them as rows, which no
//! limit of tables applies to, so that snapshots, backups and copies include them.
//!
//! Architecture Invariant: no run exists while it has a mark, and a mark outlives every record of its run in history.

pub(crate) mod attachments;
pub(crate) mod unchecked;

use std::sync::LazyLock;

use crane_core::{Json, RunId, RunStatus, Timestamp, limits};

use crate::catalog::Catalog;
use crate::lineage::DERIVED_FROM;
use crate::rows::RowData;
use crate::tables::ERASED;
use crate::{Error, RowQuery, RowWrite, Table};

/// The table of the marks.
pub(crate) static MARKS: LazyLock<Table> = LazyLock::new(|| Table::shared(ERASED));

/// A query for runs by their stored labels, in no particular order. Unlike a list, it hides no kind of run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LabelQuery {
    /// Runs with at least one of these labels. One that has several may be found several times.
    pub labels: Vec<(String, String)>,
    /// Only those that have not ended.
    pub is_unfinished: bool,
    /// Runs to return at most.
    pub limit: usize,
}

impl LabelQuery {
    /// All runs that hold data of these, because they were made from them: children, forks and the like.
    pub fn derived_from(runs: &[RunId]) -> Self {
        let labels = |run: &RunId| DERIVED_FROM.map(|key| (key.to_owned(), run.to_string()));
        Self {
            labels: runs.iter().flat_map(labels).collect(),
            is_unfinished: false,
            limit: usize::MAX,
        }
    }
}

/// A run that a [`LabelQuery`] has found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LabeledRun {
    /// The run.
    pub run: RunId,
    /// Its status.
    pub status: RunStatus,
    /// The run whose child it is.
    pub parent: Option<RunId>,
}

/// The error of a store that does not support erasing.
pub(crate) fn unsupported() -> Error {
    let problem = "this store cannot erase runs; implement RunStore::erase and RunStore::labeled";
    Error::Unsuitable(problem.into())
}

/// Ended runs that are erased together.
#[derive(Debug)]
pub(crate) struct Erasure {
    pub(crate) runs: Vec<RunId>,
    /// The time of the marks. It is never before the end of any of the runs, whatever their owners' clocks said.
    at: Timestamp,
}

impl Erasure {
    /// The erasure of those of the runs that exist and have ended.
    pub(crate) fn of(catalog: &Catalog, mut runs: Vec<RunId>, now: Timestamp) -> Self {
        let mut at = now;
        runs.retain(|run| {
            let summary = catalog.get(*run).map(|entry| entry.summary);
            let ended = summary.filter(|summary| summary.status.is_ended());
            ended
                .inspect(|summary| at = at.max(summary.completed_at.unwrap_or(summary.created_at)))
                .is_some()
        });
        Self { runs, at }
    }

    /// The write that adds the marks.
    pub(crate) fn marks(&self) -> RowWrite {
        change_marks(&self.runs, Some(&Json::from_trusted(self.at.0.to_string())))
    }
}

/// The write that removes the marks of these runs.
pub(crate) fn unmark(runs: &[RunId]) -> RowWrite {
    change_marks(runs, None)
}

fn change_marks(runs: &[RunId], mark: Option<&Json>) -> RowWrite {
    let rows = runs.iter().map(|run| (run.to_string(), mark.cloned()));
    RowWrite::new(MARKS.clone(), rows.collect())
}

/// Refuses to create a run that has a mark.
pub(crate) fn check_unmarked(rows: &RowData, run: RunId) -> Result<(), Error> {
    match rows.has_rows(&MARKS) && rows.row(&MARKS, &run.to_string()).is_some() {
        true => Err(Error::Erased(run)),
        false => Ok(()),
    }
}

/// The runs whose marks a write changes, each with whether it has one afterwards.
pub(crate) fn changed_marks(write: &RowWrite) -> impl Iterator<Item = (RunId, bool)> {
    let rows = (write.table == *MARKS).then_some(&write.rows);
    let rows = rows.into_iter().flatten();
    rows.filter_map(|(key, mark)| Some((key.parse().ok()?, mark.is_some())))
}

/// All marks with their times. `read` is called for each page, so that no lock is held for long.
pub(crate) fn marks(mut read: impl FnMut(&RowQuery) -> Vec<crate::Row>) -> Vec<(RunId, Timestamp)> {
    let (mut marks, mut after) = (Vec::new(), None::<String>);
    loop {
        let query = RowQuery::page(MARKS.name.clone(), "", after.as_deref(), limits::WRITE_ROWS);
        let mut rows = read(&query);
        marks.extend(rows.iter().filter_map(|row| {
            let at = Timestamp(row.value.as_str().parse().ok()?);
            Some((row.key.parse::<RunId>().ok()?, at))
        }));
        match rows.pop() {
            Some(last) => after = Some(last.key),
            None => return marks,
        }
    }
}
