//! Removes old tombstones. Erasing a run leaves a tombstone (*mark*) that blocks its id, and retention removes it
//! later.

use std::sync::mpsc;

use crane_core::{RunId, Timestamp, limits};

use super::Checkpointer;
use crate::embedded::queue::{Job, Task, Waiter};
use crate::{Error, Write, erasure};

impl Checkpointer {
    /// Removes the marks that are older than the retention age, unless history may still have their runs.
    pub(super) fn remove_old_marks(&self) -> Result<(), Error> {
        let before = self.expiry().min(self.history.earliest_end());
        let marks = self.shared.marks_before(before);
        let runs: Vec<RunId> = marks.into_iter().map(|(run, _)| run).collect();
        for some in runs.chunks(limits::WRITE_ROWS) {
            let (sender, outcome) = mpsc::sync_channel(1);
            self.shared.queue.push(Job {
                task: Task::Write(Write::Rows(erasure::unmark(some))),
                // The receiver waits below.
                waiter: Waiter::new(Box::new(move |result| drop(sender.send(result)))),
            });
            if !matches!(outcome.recv(), Ok(Ok(()))) {
                return self.shared.still_open();
            }
        }
        Ok(())
    }

    /// On a replica: the retention cutoff (*horizon*) that would remove all marks older than the retention age, or
    /// `None` if there are none.
    pub(super) fn horizon_for_marks(&self) -> Option<Timestamp> {
        let marks = self.shared.marks_before(self.expiry());
        marks.iter().map(|(_, at)| Timestamp(at.0 + 1)).max()
    }

    /// The time before which runs are old enough to go.
    pub(super) fn expiry(&self) -> Timestamp {
        self.shared.now().before(self.settings.retention_age)
    }
}
