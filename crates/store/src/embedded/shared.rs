//! The state that the threads of an embedded store share. The *catalog* indexes all runs, and the *live table* holds
//! their recent events in memory. *History* is the set of files with ended runs, and the *large table* holds the rows
//! of threads. `work` is the backlog of the checkpointer, the thread that moves data out of the journal.

use std::path::PathBuf;
use std::sync::Arc;

use crane_core::{Epoch, Timestamp};

use super::behind::Behind;
use super::disk::Disk;
use super::large::{LargeTable, Reach};
use super::layout::Layout;
use super::live::{LiveTable, RunMap};
use super::payloads::PayloadFiles;
use super::queue::Queue;
use super::readers::Readers;
use super::segments::Segments;
use super::snapshots::Snapshots;
use super::work::Work;
use super::{Clock, Mutex, RwLock, read};
use crate::catalog::Catalog;
use crate::faults::Faults;
use crate::history::HistoryReader;
use crate::lifecycle::Lifecycle;
use crate::metrics::Metrics;
use crate::rows::RowData;
use crate::{Error, Row, RowQuery};

/// The rows of all tables, and the journal position up to which they are complete.
#[derive(Debug)]
pub(crate) struct Rows {
    /// The rows, and the idempotency keys and results (*receipts*) of their writes.
    pub(crate) data: RowData,
    /// Every record below this number is durable and applied.
    pub(crate) lsn: u64,
}

/// The shared state. Locks are taken in this order: those of [`Behind`], `retiring`, the references of payloads, the
/// catalog, the live table, the rows. No other lock is taken while holding those of the backlog, the queues or the
/// large table.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) clock: ClockHolder,
    pub(crate) faults: Faults,
    pub(crate) epoch: Epoch,
    pub(crate) queue: Queue,
    /// Set only in a replica, which has no journal thread and writes its journal after the commands are applied.
    pub(crate) behind: Option<Behind>,
    pub(crate) work: Work,
    pub(crate) readers: Readers,
    pub(crate) payloads: PayloadFiles,
    pub(crate) live: LiveTable,
    pub(crate) catalog: RwLock<Catalog>,
    pub(crate) rows: Mutex<Rows>,
    pub(crate) large: LargeTable,
    pub(crate) history: HistoryReader,
    /// The readers' handle to sled; `None` while it is being opened anew and after closing.
    pub(crate) snapshots: Mutex<Option<Snapshots>>,
    /// Held while retention removes history, and while a run is brought back from there.
    pub(crate) retiring: Mutex<()>,
    pub(crate) segments: Arc<Segments>,
    pub(crate) disk: Disk,
    pub(crate) metrics: Metrics,
    pub(crate) dirs: Directories,
    pub(crate) lifecycle: Lifecycle,
}

/// Where the files of a store are.
#[derive(Debug)]
pub(crate) struct Directories {
    pub(crate) root: PathBuf,
    pub(crate) snapshots: PathBuf,
    pub(crate) history: PathBuf,
    pub(crate) export: PathBuf,
    /// The directory's lock; given back on closing.
    pub(crate) layout: Mutex<Option<Layout>>,
}

/// A clock that can be in a struct that is `Debug`.
pub(crate) struct ClockHolder(pub(crate) Clock);

impl std::fmt::Debug for ClockHolder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Clock")
    }
}

impl Shared {
    /// The time.
    pub(crate) fn now(&self) -> Timestamp {
        (self.clock.0)()
    }

    /// Makes the journal include everything that was visible before this call.
    pub(crate) fn flush(&self) -> Result<(), Error> {
        let behind = self.behind.as_ref();
        behind.map_or(Ok(()), |behind| behind.flush(self).map(drop))
    }

    /// Flushes a replica's journal before the checkpointer stores a state that it has read, so that the checkpoint is
    /// never newer than the journal.
    pub(crate) fn flush_ahead(&self) -> Result<(), Error> {
        let is_wanted = self.behind.is_some()
            && self
                .faults
                .hit("replica.flush")
                .map_err(|error| Self::died(&error))?;
        if is_wanted { self.flush() } else { Ok(()) }
    }

    /// Makes changes to the large table visible. They come from the journal records up to `lsn`.
    pub(crate) fn apply_large<'a>(
        &self,
        rows: impl Iterator<Item = (&'a str, Option<&'a str>)>,
        lsn: u64,
    ) {
        if self.large.apply(rows, lsn) {
            self.work.add(|backlog| backlog.large = true);
        }
    }

    /// The ended runs that rows of the large table protect from retention, with their end times. Reads the disk.
    pub(crate) fn spared_runs(&self) -> Result<RunMap<Timestamp>, Error> {
        let rows = self.large.rows(&RowQuery::sparing(), Reach::Disk)?;
        let ended = |run| {
            let summary = read(&self.catalog).get(run)?.summary;
            let at = summary.completed_at.unwrap_or(summary.created_at);
            summary.status.is_ended().then_some((run, at))
        };
        Ok(rows
            .iter()
            .filter_map(Row::spared_run)
            .filter_map(ended)
            .collect())
    }

    /// The latest retention cutoff (*horizon*), up to `wanted`, that removes none of the `spared_runs`.
    pub(crate) fn sparing_horizon(&self, wanted: Timestamp) -> Result<Timestamp, Error> {
        Ok(self
            .spared_runs()?
            .into_values()
            .fold(wanted, Timestamp::min))
    }

    /// Stops the store for good, because of `reason`; the first reason stays.
    pub(crate) fn fail(&self, reason: &str) {
        if self.lifecycle.fail(reason) {
            if self.faults.crashed() {
                tracing::debug!(reason, "the store was made to die");
            } else {
                tracing::error!(reason, "the store has stopped; the process must end");
            }
        }
        self.queue.close();
        self.work.add(|backlog| backlog.abandon = true);
    }

    /// Fails when the store has failed.
    pub(crate) fn still_open(&self) -> Result<(), Error> {
        self.lifecycle.check()
    }

    /// The error of writes after the store has stopped.
    pub(crate) fn stopped(&self) -> Error {
        self.lifecycle.stopped()
    }

    /// The error for an injected fault at a point where no file is involved.
    pub(crate) fn died(source: &std::io::Error) -> Error {
        Error::Fatal(source.to_string().into())
    }
}
