//! A stale `at_most_once` call that has completed is only made again, with its new input, if the retry names it.
//!
//! ```text
//!   retry                      run_reopened ────────────────────> new input ──> step_failed, without a call
//!   retry {"repeat": ["pay"]}  run_reopened, step_released ─────> new input ──> step_started
//! ```
//!
//! A release holds for one round. That of a step with a child run reaches the child with its order.

use crate::ids::StepIndex;
use crate::run::Run;
use crate::run::machine::round::advice;
use crate::tool::{ErrorKind, ToolError};

/// Most other calls that the error names.
const NAMED_CALLS: usize = 5;

impl Run {
    fn needs_release(&self, step: StepIndex) -> bool {
        let earlier = self.facts.undos.earlier.get(&step);
        earlier.is_some_and(|earlier| self.was_called_once(step, earlier))
            && !self.facts.undos.released.contains(&step)
            && self
                .step(step)
                .is_some_and(|state| state.started_at.is_none())
    }

    /// The error of a call that is not kept, if it must not be made again.
    pub(in crate::run) fn refused_repeat(&self, step: StepIndex) -> Option<ToolError> {
        if !self.needs_release(step) {
            return None;
        }
        let mut message = format!(
            "not called again: this at_most_once step has completed before, and its input has changed after an undo{}",
            advice(&self.name_of(step))
        );
        // Users who find them one retry at a time would repeat the first one in each.
        let others = self.facts.undos.earlier.keys().copied();
        let others = others.filter(|other| *other != step && self.needs_release(*other));
        let others = Vec::from_iter(
            others
                .take(NAMED_CALLS + 1)
                .map(|other| self.name_of(other)),
        );
        if !others.is_empty() {
            let more = if others.len() > NAMED_CALLS {
                " and more"
            } else {
                ""
            };
            let named = others[..others.len().min(NAMED_CALLS)].join(", ");
            message += &format!(". The same may hold for {named}{more}");
        }
        Some(ToolError::new(ErrorKind::Rejected, message))
    }
}
