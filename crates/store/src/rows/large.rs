//! The rules of the [large table](crate::tables::THREADS) that all stores share. That table holds the rows of threads,
//! and is read from disk on demand. Some of its rows protect (*spare*) a run from retention, or keep a file from being
//! deleted.

use crane_core::file::FileId;
use crane_core::{Json, RunId, limits};

use super::data::within;
use super::{Row, RowQuery, RowWrite, Table};
use crate::Error;
use crate::tables::{FILE_PREFIX, SPARE_PREFIX, THREADS};

impl Table {
    /// Whether this is the large table.
    pub(crate) fn is_large(&self) -> bool {
        self.shard.is_none() && *self.name == *THREADS
    }
}

impl RowQuery {
    /// Whether it reads the large table.
    pub(crate) fn is_large(&self) -> bool {
        self.shards.is_none() && *self.table == *THREADS
    }

    /// A query for the rows that protect runs from retention.
    pub(crate) fn sparing() -> Self {
        Self::page(THREADS, SPARE_PREFIX, None, usize::MAX)
    }

    /// A query for one of the rows that keep a file from being deleted.
    pub(crate) fn keeping(file: FileId) -> Self {
        Self::page(THREADS, &format!("{FILE_PREFIX}{file}/"), None, 1)
    }
}

impl RowWrite {
    /// Its keys, each with its text unless the row is deleted.
    pub(crate) fn texts(&self) -> impl Iterator<Item = (&str, Option<&str>)> {
        let rows = self.rows.iter();
        rows.map(|(key, value)| (key.as_str(), value.as_ref().map(Json::as_str)))
    }
}

impl Row {
    /// The run that this row keeps from retention, if it does.
    pub(crate) fn spared_run(&self) -> Option<RunId> {
        self.key.strip_prefix(SPARE_PREFIX)?.parse().ok()
    }
}

/// Checks what only a write to the large table can get wrong.
pub(super) fn check(write: &RowWrite) -> Result<(), Error> {
    let mut values = write.rows.values().chain(write.expected.values()).flatten();
    if write.receipt.is_some() || values.any(|value| value.reference().is_some()) {
        let problem = format!("table {THREADS} takes no receipts, and no references to payloads");
        return Err(Error::Unsuitable(problem.into()));
    }
    let mut bytes = 0;
    for size in write.expected.values().flatten().map(Json::size) {
        within(write, "an expected row", size, limits::ROW_BYTES)?;
        bytes += size;
    }
    within(write, "the expected rows", bytes, limits::WRITE_BYTES)
}

/// The error of a write while a node of an older release is in the cluster.
pub(crate) fn needs_upgrade() -> Error {
    let problem = "a node of this cluster has a version of crane without threads; finish the upgrade of all nodes first";
    Error::Unsuitable(problem.into())
}
