//! Folds the events that say how a call is cancelled. `run/workflow/drops.rs` decides them.

use crate::ids::StepIndex;
use crate::run::Run;

impl Run {
    /// Folds `call_dropped`. The call is the only step of its part, so stopping that part stops all that is under it.
    pub(in crate::run) fn fold_call_dropped(&mut self, step: StepIndex) {
        if let Some(call) = self.call_state_mut(step) {
            call.cancelling.is_dropped = true;
        }
        let Some(workflow) = self.parent_of(step) else {
            return;
        };
        self.track_equal_calls(workflow, step);
        self.track_unfinished(workflow, step);
        // The drop came too late to stop anything, and only says that the outcome is unread.
        if !self.is_in_progress(step) {
            return;
        }
        if let Some(record) = self.record_mut(workflow) {
            record.has_dropped = true;
        }
        self.leave_if_caller_has_failed(step);
        self.stop(self.facts.graph.part_of(step));
        self.trim_ready();
    }

    /// Folds `interruption_allowed`.
    pub(in crate::run) fn fold_interruption_allowed(&mut self, step: StepIndex) {
        if let Some(call) = self.call_state_mut(step) {
            call.cancelling.is_interruptible = true;
        }
    }
}
