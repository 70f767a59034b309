//! Packs which tasks have read their references. [`WorkerUpdate`] cannot grow, so each travels as progress without data,
//! under its token with a suffix. That reaches the owner of its run, and is no valid token for anything else.

use crane_core::Json;

use crate::tasks::messages::WorkerUpdate;

const SUFFIX: &str = ":referenced";

impl WorkerUpdate {
    /// Adds that the tool of this task has read its reference.
    #[doc(hidden)]
    pub fn add_reference_read(&mut self, task: &str) {
        let packed = format!("{task}{SUFFIX}");
        self.progress.push((packed.into(), Json::null()));
    }

    /// The tokens of the tasks whose tools have read their references.
    pub(crate) fn reference_reads(&self) -> impl Iterator<Item = &str> {
        (self.progress.iter()).filter_map(|(task, _)| task.strip_suffix(SUFFIX))
    }
}
