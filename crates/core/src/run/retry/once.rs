//! Keeps a retry from repeating a completed `at_most_once` call without the user's consent.
//!
//! Suppose that `book` and then `pay` completed, the run failed later, and only `book` was undone. A retry books
//! again, so `pay` may get another input, and could not keep its earlier output. Calling it again would pay twice. So
//! the step fails instead, unless the retry names it, which *releases* it.
//!
//! ```text
//!   retry                      run_reopened ────────────────────> new input ──> step_failed, without a call
//!   retry {"repeat": ["pay"]}  run_reopened, step_released ─────> new input ──> step_started
//! ```
//!
//! A release is valid only for that one retry. If the released step has a child run, the parent's message to the child
//! passes the release on.

use crate::codec::causes::repeat_not_allowed;
use crate::ids::StepIndex;
use crate::run::{Earlier, EffectState, Occasion, Ruling, Run, Safeguard, may_begin};
use crate::tool::{ErrorKind, ToolError};

/// The maximum number of other calls that the error names.
const NAMED_CALLS: usize = 5;

impl Run {
    /// Whether the step is an at-most-once call that completed in an earlier round, has not begun again, and was not
    /// released.
    fn needs_release(&self, step: StepIndex) -> bool {
        let earlier = self.facts.undos.earlier.get(&step);
        // The step has started over, so only its earlier state shows how the call was made.
        let safeguard = match earlier.is_some_and(|earlier| self.was_called_once(step, earlier)) {
            true => Safeguard::AtMostOnce,
            false => Safeguard::None,
        };
        let state = EffectState::Done;
        may_begin(Occasion::ResultLost, Earlier { state, safeguard }) == Ruling::Ask
            && !self.facts.undos.released.contains(&step)
            && self
                .step(step)
                .is_some_and(|state| state.started_at.is_none())
    }

    /// The error for a call that would be made again after undos, if it needs a release and has none. The caller has
    /// found that the call cannot keep its earlier output.
    pub(in crate::run) fn refused_repeat(&self, step: StepIndex) -> Option<ToolError> {
        if !self.needs_release(step) {
            return None;
        }
        let mut message = repeat_not_allowed(
            "not called again: this at_most_once step has completed before, and its input has changed after an undo",
            &self.name_of(step),
        );
        // Name the other calls too. A user who found them one retry at a time would repeat the first one in each retry.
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
