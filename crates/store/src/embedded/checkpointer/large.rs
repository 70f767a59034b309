//! The checkpointer's work on the *large table*, which holds the rows of threads: it saves changed rows to sorted
//! files, and merges those files.

use super::Checkpointer;
use crate::Error;

impl Checkpointer {
    /// Writes the changed rows to a file if there are enough of them, or if `all` asks to make them durable without the
    /// journal.
    pub(super) fn save_large(&mut self, all: bool) -> Result<(), Error> {
        if !all && self.merger.is_behind() {
            return Ok(());
        }
        let Some(lsn) = self.shared.large.freeze(all) else {
            return Ok(());
        };
        self.shared.flush_ahead()?;
        self.merger.save(&self.shared.large, lsn)
    }

    /// Does one step of merging the large table's files. If more is to be done, it schedules another pass of the
    /// checkpointer's loop.
    pub(super) fn merge_large(&mut self) -> Result<(), Error> {
        if self.merger.step(&self.shared.large)? {
            self.shared.work.add(|backlog| backlog.large = true);
        }
        Ok(())
    }
}
