//! Keeps which tasks have read their references, until their runs take a turn anyway.

use crane_core::{RunId, StepIndex};

use super::TaskQueues;
use crate::tasks::token::TaskId;

impl TaskQueues {
    /// Notes that the tool of a task has read its reference, unless the task has ended.
    pub(crate) fn note_reference_read(&mut self, id: TaskId) {
        if self.task(id).is_some_and(|task| !task.is_function) && !id.attempt.is_look_up() {
            self.reference_reads.insert(id);
        }
    }

    /// The steps of a run whose reads it has not been told of yet.
    pub(crate) fn take_reference_reads(&mut self, run: RunId) -> Vec<StepIndex> {
        let mut steps = Vec::new();
        while let Some(id) = self.reference_reads.range(TaskId::all(run)).next().copied() {
            self.reference_reads.remove(&id);
            steps.push(id.step);
        }
        steps
    }
}
