//! Finds the at-most-once calls whose effect stands, or may stand, so that a run can warn of them or refuse to repeat
//! them.
//!
//! A call that completed has had its effect. One that raised an ordinary error *may* have had it: a payment can go
//! through before its connection breaks. With `reconcile`, such a call would be in doubt. Without it, the step simply
//! fails, and the queries here still find it.

use crate::event::Guard;
use crate::ids::StepIndex;
use crate::plan::{Delivery, Step};
use crate::run::{Doubted, EffectState, Run, StepStatus};
use crate::warning::WarningKind;

impl Run {
    /// Whether the step is a call that must not be repeated.
    pub(in crate::run) fn is_call_at_most_once(&self, step: StepIndex) -> bool {
        self.definition(step).is_some_and(Step::is_call)
            && self.delivery(step) == Delivery::AtMostOnce
    }

    /// Whether the step must not be repeated, is done, and is not part of an undo.
    pub(in crate::run) fn is_done_once(&self, step: StepIndex) -> bool {
        // For a call that runs in its function's process, or whose result a fork took over, go by the `Guard` that the
        // workflow recorded with it. Only that distinguishes a transaction from other local calls.
        let has_guard = self.is_kept(step) || self.executor(step).is_inline();
        let is_once = || {
            if has_guard && self.recorded_call(step).is_some() {
                self.guard_of(step) == Guard::AtMostOnce
            } else {
                self.is_call_at_most_once(step)
            }
        };
        let is_done = match self.definition(step).is_some_and(Step::is_call) {
            true => self.effect_state(step) == EffectState::Done,
            // A workflow, a plan or an agent that a fork has kept stands for the calls inside it.
            false => {
                self.is_kept(step)
                    && self.output(step).is_some()
                    && self.undone_with(step).is_none()
            }
        };
        is_done
            && is_once()
            && !self.definition(step).is_some_and(Step::is_pure)
            && (self.outward_steps(step)).all(|it| self.facts.graph.undone_by(it).is_none())
    }

    /// Whether an at-most-once call is done, and is not undone. Its child runs do not count.
    pub fn has_lasting_effects(&self) -> bool {
        let mut steps = (0..self.steps.len()).map(StepIndex::from_position);
        steps.any(|step| self.is_done_once(step))
    }

    /// Whether the step is an at-most-once call that has raised something other than `Permanent` or `NoEffect`.
    pub fn may_have_had_effect(&self, step: StepIndex) -> bool {
        self.effect_state(step) == EffectState::InDoubt(Doubted::Raised)
            && self.is_call_at_most_once(step)
            && self.mode().has_effects()
    }

    /// All steps for which [`Self::may_have_had_effect`] holds.
    pub fn possible_effects(&self) -> impl Iterator<Item = StepIndex> {
        let failed = self
            .steps_that_are(StepStatus::Failed)
            .map(|(step, _)| step);
        failed.filter(|step| self.may_have_had_effect(*step))
    }

    /// Whether a retry has reset a call that [may have had its effect](Self::may_have_had_effect), and no attempt has
    /// begun since. Its step shows nothing of that any more, yet nobody has settled the attempt that raised.
    pub(in crate::run) fn has_raised_before_retry(&self, step: StepIndex) -> bool {
        self.facts.calls.doubts.raised.get(&step) == Some(&self.last_attempt(step))
            && self.step(step).is_some_and(|state| state.input.is_none())
            && matches!(
                self.effect_state(step),
                EffectState::NotBegun | EffectState::NotDone
            )
            && self.late_settlement(step).is_none()
    }

    /// Warns if an at-most-once call completes after the workflow's function has stopped waiting for it or has
    /// returned. The effect has then happened without the workflow knowing.
    pub(in crate::run) fn notice_abandoned(&self, step: StepIndex) {
        if self.call_state(step).is_none()
            || self.joined_call(step).is_some()
            || self.is_claimed(step)
        {
            return;
        }
        // `code` is the step that runs the workflow's function.
        let code = self
            .parent_of(step)
            .and_then(|workflow| self.code_of(workflow));
        let is_abandoned = self.live.functions.given_up.contains(&step)
            || code.and_then(|code| self.status_of(code)) == Some(StepStatus::Completed);
        if is_abandoned && self.is_call_at_most_once(step) && self.mode().has_effects() {
            let message = format!(
                "the at-most-once call {} completed after its caller had stopped waiting for it. Its effect happened, \
                 but the workflow never saw the result. Take the effect back if it is not wanted, and let the code \
                 await such a call to its end",
                self.name_of(step)
            );
            self.notice(step, WarningKind::AbandonedEffect, &message);
        }
    }
}
