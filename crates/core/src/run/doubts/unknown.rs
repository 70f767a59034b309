//! Finds the calls that have ended with an unknown outcome, such as an at-most-once payment that timed out. Unlike a
//! call in doubt, such a call is over: it has no `reconcile`, or was cut off before it was settled. Its run needs
//! attention until a person has found out what happened, and has marked the run as checked.
//!
//! A check is not an event, since no event can follow the end of a run unless the run is reopened, as by a retry. The
//! store keeps the check beside the run, and code that reads the run (a *reader*) adds it to its read-only copy. No
//! decision of the run depends on it.

use std::ops::Range;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::ids::{Attempt, StepIndex};
use crate::plan::{Delivery, Step};
use crate::run::{Doubted, EffectState, Run, Safeguard, StepState, StepStatus};
use crate::time::Timestamp;

/// The record that a person has checked all unknown outcomes of an ended run. It is stored as JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutcomeCheck {
    /// The name of the person or token, if there is one.
    pub by: Option<Arc<str>>,
    /// When it was recorded.
    pub at: Timestamp,
    /// What the person has found.
    pub comment: Option<String>,
    /// Whether this record withdraws the mark, so that the run is not checked.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub withdrawn: bool,
}

impl StepState {
    /// Whether the step has failed or was cancelled, and its last call got no answer.
    pub(in crate::run) fn has_ended_unanswered(&self) -> bool {
        self.is_unanswered && matches!(self.status, StepStatus::Failed | StepStatus::Cancelled)
    }
}

impl Run {
    /// Whether the step is a call that has ended with an unknown outcome: it is `at_most_once` and got no answer, or
    /// it has failed with `outcome_unknown`. Unlike [`Self::unknown_outcomes`], this includes the calls inside of
    /// completed steps.
    pub fn is_outcome_unknown(&self, step: StepIndex) -> bool {
        self.effect_state(step) == EffectState::InDoubt(Doubted::Unanswered)
            && self.safeguard(step) >= Safeguard::AtMostOnce
    }

    /// All steps for which [`Self::is_outcome_unknown`] holds, and in a reader's copy those whose settlement a late
    /// result contradicts. A run can complete with such calls.
    pub fn unknown_calls(&self) -> impl Iterator<Item = StepIndex> {
        let steps = self.facts.calls.unanswered.iter().copied();
        let contradicted = self.contradicted_calls().into_iter();
        (steps.filter(|step| self.is_outcome_unknown(*step)))
            .chain(contradicted.filter(|step| !self.is_outcome_unknown(*step)))
    }

    /// A quick test, which is false only if [`Self::unknown_calls`] has none, whatever late results a reader adds. It
    /// looks at the individual steps only if the run has ended.
    pub fn may_have_unknown_calls(&self) -> bool {
        !self.facts.calls.doubts.without_effect.is_empty()
            || (self.late_settlements().values()).any(|it| !it.how.had_effect())
            || !self.facts.calls.unanswered.is_empty()
                && (!self.status().is_ended() || self.unknown_calls().next().is_some())
    }

    /// A quick test of whether the store may have late results for this run. It is false only if
    /// [`Self::unanswered_attempts`] has none for any step.
    pub fn may_have_late_results(&self) -> bool {
        self.round.0 > 1
            || !self.late_settlements().is_empty()
            || self.calls_in_doubt().next().is_some()
            || !self.facts.calls.doubts.without_effect.is_empty()
            || self.facts.undos.bodies.is_any_overtaken()
            || self.unknown_calls().next().is_some()
            || (self.undone_unanswered()).any(|step| self.was_undone_unanswered(step))
    }

    /// The calls that got no answer and were undone. Such a call may have had its effect after its undo. An
    /// idempotency key does not help then, since a call that is made again after its undo has a new one.
    pub(super) fn undone_unanswered(&self) -> impl Iterator<Item = StepIndex> {
        let undone = self.facts.undos.undone.iter().copied();
        undone.filter(|step| {
            let is_call = self.definition(*step).is_some_and(Step::is_call);
            let status = self.status_of(*step);
            is_call && matches!(status, Some(StepStatus::Failed | StepStatus::Cancelled))
        })
    }

    /// Whether an undo has settled the unknown outcome of this at-most-once call. Only a call without an answer is
    /// undone although it has not completed.
    fn was_undone_unanswered(&self, step: StepIndex) -> bool {
        let status = self.status_of(step);
        self.effect_state(step) == EffectState::Undone
            && matches!(status, Some(StepStatus::Failed | StepStatus::Cancelled))
            && self.safeguard(step) >= Safeguard::AtMostOnce
    }

    /// The attempts of an at-most-once call for which a worker may still report a result. These are:
    ///
    /// * an attempt with an unknown outcome, even if the call was undone since,
    /// * an attempt that is in doubt, or was settled as having had no effect,
    /// * an attempt that a retry of the run has replaced, or has assumed to be done.
    ///
    /// For a call with an undo, which need not be at most once, they are also the attempts that gave no answer.
    pub fn unanswered_attempts(&self, step: StepIndex) -> impl Iterator<Item = Attempt> {
        let doubts = &*self.facts.calls.doubts;
        let numbers = unanswered_numbers(self, step);
        let outliving = self.outliving_attempts(step);
        let others = (numbers.clone().map(Attempt))
            .chain(outliving.filter(move |attempt| !numbers.contains(&attempt.0)))
            .filter(move |attempt| !doubts.without_effect.contains(&(step, *attempt)));
        doubts.attempts_without_effect(step).chain(others)
    }

    /// The calls with an unknown outcome, unless a person has checked them.
    pub fn unchecked_calls(&self) -> impl Iterator<Item = StepIndex> {
        self.unknown_calls()
            .filter(|_| self.outcomes_checked().is_none())
    }

    /// The latest check of the unknown outcomes, unless it withdraws the mark or a late result has contradicted a
    /// settlement or shown an undo to have failed since.
    pub fn outcomes_checked(&self) -> Option<&OutcomeCheck> {
        let check = self
            .outcome_checks
            .last()
            .filter(|check| !check.withdrawn)?;
        let contradicted = &self.contradicted_calls() | &self.overtaken_steps();
        let later = self.late_results().iter().filter(|late| late.at > check.at);
        let mut steps = later.filter_map(|late| self.find(late.step.as_str()));
        (!steps.any(|step| contradicted.contains(&step))).then_some(check)
    }

    /// Whether the run has ended with an unknown outcome.
    pub fn has_ended_with_unknown_calls(&self) -> bool {
        self.status().is_ended() && self.unknown_calls().next().is_some()
    }

    /// Whether the run has ended with undos that have failed or are kept back.
    pub fn has_undos_left(&self) -> bool {
        self.facts.undos.is_used() && self.status().is_ended() && self.count_undos().failed > 0
    }

    /// False only if the run has no call in doubt and nothing to check, whatever late results may come.
    pub fn may_need_check(&self) -> bool {
        self.may_have_unknown_calls()
            || self.may_have_other_doubts()
            || self.has_undos_left()
            || self.facts.undos.bodies.is_any_overtaken()
    }

    /// Whether the run has ended with something that a person should look into, and can mark as checked.
    pub fn needs_check(&self) -> bool {
        self.outlasts_retention() || self.status().is_ended() && !self.ended_doubts().is_empty()
    }

    /// Whether retention keeps the run longer, unless it is checked. A call that has only raised an error is no reason:
    /// an outage can leave any number of those, and a replicated store that spares too many runs stops removing others.
    #[doc(hidden)]
    pub fn outlasts_retention(&self) -> bool {
        self.has_ended_with_unknown_calls() || self.has_undos_left()
    }
}

/// The numbers of the attempts of a call that have got no answer, as far as the state of its step shows.
fn unanswered_numbers(run: &Run, step: StepIndex) -> Range<u32> {
    let is_call = run.definition(step).is_some_and(Step::is_call);
    let Some(state) = run.step(step).filter(|_| is_call) else {
        return 0..0;
    };
    // A call that a retry assumed to be done completes with a duration of zero.
    let is_assumed = state.status == StepStatus::Completed && state.duration_us == 0;
    // A retry forgets whether the tool was at most once, until a worker takes the call again. Until then, assume that
    // it may have been.
    let may_be_once = (is_assumed || !state.status.is_ended())
        && state.lease.is_none()
        && run.planned_delivery(step).is_none();
    // The state describes only the last attempt. So once the run was retried, each earlier attempt of an at-most-once
    // call may be an unanswered one that the retry replaced.
    let is_retried = run.round.0 > 1 && (may_be_once || run.delivery(step) == Delivery::AtMostOnce);
    // If the step has not started since the retry, or was assumed to be done, its last attempt is such a one too.
    let is_last_unanswered = run.is_outcome_unknown(step)
        || state.is_in_doubt()
        || run.late_settlement(step).is_some()
        || run.was_undone_unanswered(step)
        || is_retried && (is_assumed || state.started_at.is_none());

    let last = state.attempt.0;
    let first = if is_retried { 1 } else { last };
    if is_last_unanswered {
        first..last.saturating_add(1)
    } else {
        first..last
    }
}
