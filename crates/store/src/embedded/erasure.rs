//! Erases runs in the embedded store, whether it stands alone or is a replica.
//!
//! One atomic write to the journal (a *frame*) holds both the runs' tombstones (*marks*) and the record that removes
//! the runs. Their data stays in *history*, the files of ended runs, until retention or a [scrub](super::scrub) removes
//! the bytes. Until then, startup skips that data because of the marks.

use crane_core::{RunId, Timestamp, limits};
use tokio::sync::oneshot;

use super::frame::Builder;
use super::queue::{Job, Task, Waiter};
use super::{EmbeddedStore, Shared, lock, record, write};
use crate::Error;
use crate::erasure::{self, Erasure};

impl EmbeddedStore {
    /// As [`RunStore::erase`](crate::RunStore::erase), for a store that has a journal thread.
    pub(super) async fn erase_runs(&self, runs: Vec<RunId>) -> Result<(), Error> {
        for some in runs.chunks(limits::ERASED_RUNS) {
            let (answer, outcome) = oneshot::channel();
            self.shared.queue.push(Job {
                task: Task::Erase(some.to_vec()),
                // The caller may have gone away.
                waiter: Waiter::new(Box::new(move |result| drop(answer.send(result)))),
            });
            outcome
                .await
                .unwrap_or_else(|_| Err(self.shared.stopped()))?;
        }
        self.until_released().await
    }

    /// Waits until the payloads of all runs that were removed before this call are gone.
    pub(crate) async fn until_released(&self) -> Result<(), Error> {
        let (answer, released) = oneshot::channel();
        self.shared
            .work
            .add(|backlog| backlog.releases.push(answer));
        released.await.map_err(|_| self.shared.stopped())
    }

    /// Refuses to create a run that was erased.
    pub(crate) fn check_unmarked(&self, run: RunId) -> Result<(), Error> {
        self.shared.check_unmarked(run)
    }
}

impl Shared {
    /// Refuses to create a run that was erased.
    pub(super) fn check_unmarked(&self, run: RunId) -> Result<(), Error> {
        erasure::check_unmarked(&lock(&self.rows).data, run)
    }

    /// The marks from before this time.
    pub(super) fn marks_before(&self, time: Timestamp) -> Vec<(RunId, Timestamp)> {
        let mut marks = erasure::marks(|query| lock(&self.rows).data.rows(query));
        marks.retain(|(_, at)| *at < time);
        marks
    }

    /// Applies an erasure, whose journal records end before `lsn`, in memory, and leaves the rest of the removal to the
    /// checkpointer.
    pub(super) fn publish_erasure(&self, erasure: &Erasure, lsn: u64) {
        let mut catalog = write(&self.catalog);
        for run in &erasure.runs {
            catalog.remove(*run);
            self.live.remove(*run);
        }
        let mut rows = lock(&self.rows);
        rows.data.apply(&erasure.marks());
        for run in &erasure.runs {
            rows.data.forget_run(*run);
        }
        rows.lsn = lsn;
        drop((rows, catalog));
        self.work.add(|backlog| {
            // List all of the runs, since the checkpointer may be writing a snapshot that the live table does not know
            // about yet.
            backlog.outdated.extend(&erasure.runs);
            backlog.released.extend(&erasure.runs);
        });
    }
}

/// Adds the records of an erasure to a frame.
pub(super) fn put_records(frame: &mut Builder, erasure: &Erasure) {
    frame.record(|out| record::put_rows(out, &erasure.marks()));
    frame.record(|out| record::put_retired(out, &erasure.runs));
}
