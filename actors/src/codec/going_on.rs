//! Unpacks which local calls go on in a function whose task has ended. A worker sends that as the task's progress,
//! because [`WorkerUpdate`] cannot grow, and a node of an earlier release ignores the progress of an ended task.

use std::sync::Arc;

use crane_core::limits;
use serde::Deserialize;

use crate::tasks::messages::{TaskToken, WorkerUpdate};

/// The progress with which a worker reports them.
#[derive(Deserialize)]
struct Packed {
    going_on: Vec<Arc<str>>,
}

impl WorkerUpdate {
    /// The ended tasks of functions, each with the ids of its local calls that go on. Those only become fewer, so an
    /// old report does no harm. A running task's progress is its own, whatever it looks like.
    pub(crate) fn going_on(
        &self,
        has_ended: impl Fn(&TaskToken) -> bool,
    ) -> Vec<(&TaskToken, Vec<Arc<str>>)> {
        let progress = self.progress.iter();
        let packed = progress
            .filter(|(task, data)| has_ended(task) && data.size() <= limits::PROGRESS_BYTES);
        let reports = packed.filter_map(|(task, data)| {
            let packed: Packed = serde_json::from_str(data.as_str()).ok()?;
            Some((task, packed.going_on))
        });
        reports.collect()
    }
}
