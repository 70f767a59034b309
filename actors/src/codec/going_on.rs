//! Unpacks which local calls go on in a function whose task has ended. A worker sends that as the task's progress,
//! because [`WorkerUpdate`] cannot grow, and a node of an earlier release ignores the progress of an ended task.

use std::sync::Arc;

use crane_core::limits;
use serde::Deserialize;

use crate::tasks::messages::{TaskToken, WorkerUpdate};

/// A worker's word on a function whose task has ended.
#[derive(Deserialize)]
pub(crate) struct GoingOn {
    /// The ids of the local calls that go on. They only become fewer, so an old report does no harm.
    #[serde(rename = "going_on")]
    pub(crate) calls: Vec<Arc<str>>,
}

/// The reports in an update. A running task's progress is its own, whatever it looks like.
pub(crate) fn unpack(
    update: &WorkerUpdate,
    has_ended: impl Fn(&TaskToken) -> bool,
) -> Vec<(&TaskToken, GoingOn)> {
    let progress = update.progress.iter();
    let packed =
        progress.filter(|(task, data)| has_ended(task) && data.size() <= limits::PROGRESS_BYTES);
    let reports =
        packed.filter_map(|(task, data)| Some((task, serde_json::from_str(data.as_str()).ok()?)));
    reports.collect()
}
