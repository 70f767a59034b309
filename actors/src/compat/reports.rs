//! Keeps the released API for what workers send to a node: the results of their tasks, and *entries*, which are the
//! requests of a workflow's function to its run. It converts the released types to the internal ones.

use crane_core::workflow::Answer;
use crane_store::Error;

use crate::codec::task_reports::TIMED_OUT;
use crate::tasks::messages::{Acknowledgment, Entries, TaskEnd, TaskToken};
use crate::tasks::reports::{EntryBatch, TaskFailure, TaskReport};
use crate::workers::service::TaskService;

#[doc(hidden)]
impl From<Entries> for EntryBatch {
    fn from(sent: Entries) -> Self {
        Self {
            session: sent.session,
            entries: sent.entries.into_iter().map(Into::into).collect(),
            room: sent.room,
            wait: sent.wait,
        }
    }
}

impl TaskEnd {
    /// The result of a task whose worker reports that it timed out. The call may still be running.
    pub fn timeout() -> Self {
        Self::Error {
            is_permanent: false,
            message: TIMED_OUT.into(),
            retry_after: None,
            class: None,
            data: None,
            traceback: None,
            log: Vec::new(),
        }
    }
}

#[doc(hidden)]
impl From<TaskEnd> for TaskReport {
    fn from(end: TaskEnd) -> Self {
        match end {
            TaskEnd::Output(output) => Self::Output(output),
            TaskEnd::Error {
                is_permanent,
                message,
                retry_after,
                class,
                data,
                traceback,
                log,
            } => Self::from(Box::new(TaskFailure {
                is_permanent,
                cause: None,
                message,
                retry_after,
                class,
                data,
                traceback,
                log,
            })),
            TaskEnd::Release => Self::Release,
        }
    }
}

impl TaskService {
    /// Records the results of tasks, and returns one acknowledgment for each, in order. Dropping the future cancels
    /// nothing.
    ///
    /// # Errors
    /// As [`TaskService::update`].
    pub async fn report(
        &self,
        ends: Vec<(TaskToken, TaskEnd)>,
    ) -> Result<Vec<Acknowledgment>, Error> {
        let reports = ends.into_iter().map(|(task, end)| (task, end.into()));
        self.end_tasks(reports.collect()).await
    }

    /// Passes entries to this node's runs, and returns one answer for each, in order. An entry that is not durable in
    /// time gets the answer `later`. Dropping the future cancels nothing.
    ///
    /// # Errors
    /// As [`TaskService::update`].
    pub async fn enter(&self, sent: Entries) -> Result<Vec<Answer>, Error> {
        self.take_entries(sent.into()).await
    }
}
