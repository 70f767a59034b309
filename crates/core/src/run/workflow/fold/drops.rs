//! Folds the events that say how a call is cancelled. `run/workflow/drops.rs` decides them.

use crate::ids::StepIndex;
use crate::run::Run;

impl Run {
    /// Folds `call_dropped`. The call is the only step of its part, so stopping that part stops all that is under it.
    pub(in crate::run) fn fold_call_dropped(&mut self, step: StepIndex) {
        if let Some(call) = self.call_state_mut(step) {
            call.cancelling.is_dropped = true;
        }
        if let Some(record) = self.parent_of(step).and_then(|it| self.record_mut(it)) {
            record.has_dropped = true;
        }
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
