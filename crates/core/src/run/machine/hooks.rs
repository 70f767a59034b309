//! What one feature reads of another. Features never call each other, so the machine passes these questions on.

use std::sync::Arc;

use crate::ids::StepIndex;
use crate::model::grant::Grant;
use crate::run::{ModelUse, Run};

impl Run {
    /// The model and the cost of a step that has called one.
    pub(in crate::run) fn answer_of_model(&self, step: StepIndex) -> Option<&ModelUse> {
        self.model_use(step)
    }

    /// Reads the terms on which an agent may use the tool of a call; `None` if no agent has such terms.
    pub(in crate::run) fn read_grant<T>(
        &self,
        call: StepIndex,
        read: impl FnOnce(&Grant) -> Option<T>,
    ) -> Option<T> {
        self.granted(call, read)
    }

    /// The value of `run.scheduled_at` in a replay of this run.
    pub(in crate::run) fn time_to_replay(&self) -> Arc<str> {
        self.tick_or_start().into()
    }
}
