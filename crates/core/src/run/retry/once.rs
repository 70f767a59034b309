//! A stale `at_most_once` call that has completed is only made again, with its new input, if the retry names it.
//!
//! ```text
//!   retry                      run_reopened ────────────────────> new input ──> step_failed, without a call
//!   retry {"repeat": ["pay"]}  run_reopened, step_released ─────> new input ──> step_started
//! ```
//!
//! A release holds for one round. That of a step with a child run reaches the child with its order.

use std::collections::BTreeSet;

use crate::cause::{Cause, REPEAT_ADVICE};
use crate::event::{Event, Fact, Restart};
use crate::ids::StepIndex;
use crate::plan::{Delivery, Step};
use crate::run::{Run, StepState, StepStatus};
use crate::tool::{ErrorKind, ToolError};

/// Most other calls that the error names.
const NAMED_CALLS: usize = 5;

impl Run {
    /// The steps that a retry can release: such calls, and steps whose child runs may have some. `over` are the steps
    /// that start over.
    pub(in crate::run) fn releasable(
        &self,
        restart: Option<&Restart>,
        over: &[StepIndex],
    ) -> BTreeSet<StepIndex> {
        let stale = self.stale_steps(restart);
        let again = stale.keys().chain(over).chain(self.undos.earlier.keys());
        let is_releasable = |step: &StepIndex| {
            let completed = self
                .step(*step)
                .filter(|state| state.status == StepStatus::Completed)
                .or_else(|| self.undos.earlier.get(step));
            self.child(*step).is_some()
                || stale.get(step) != Some(&true)
                    && completed.is_some_and(|state| self.was_called_once(*step, state))
        };
        again.copied().filter(is_releasable).collect()
    }

    /// The event that releases a step for this round.
    pub(in crate::run) fn release_of(&self, step: StepIndex) -> Fact {
        self.about(step, Event::StepReleased { input: None })
    }

    /// Whether a step is a call that must not be repeated, and was made in the state `completed`.
    fn was_called_once(&self, step: StepIndex, completed: &StepState) -> bool {
        let is_call = |step: &Step| step.is_call() && !step.is_pure();
        let delivery = completed.recorded_delivery();
        completed.attempt.0 > 0
            && self.definition(step).is_some_and(is_call)
            && delivery.unwrap_or_else(|| self.delivery(step)) == Delivery::AtMostOnce
    }

    fn needs_release(&self, step: StepIndex) -> bool {
        let earlier = self.undos.earlier.get(&step);
        earlier.is_some_and(|earlier| self.was_called_once(step, earlier))
            && !self.undos.released.contains(&step)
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
        let others = self.undos.earlier.keys().copied();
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

fn advice(step: &str) -> String {
    format!("{REPEAT_ADVICE}\"repeat\": [{step:?}] (--repeat {step})")
}

/// The error of a child run for its parent, whose retry names `step` instead of the call in the child.
pub(in crate::run) fn with_advice_for(step: &str, error: &str) -> String {
    match Cause::of(error) {
        Cause::RepeatNotAllowed { detail } => format!("{detail}{}", advice(step)),
        _ => error.to_owned(),
    }
}
