//! Protects a call with `reconcile` from the steps and the runs around it.
//!
//! Suppose that a payment inside a group is in doubt. If another step fails, the run waits until the doubt is settled.
//! But a cancel, or the timeout of the group, ends the call at once, while nobody knows whether the money has gone.
//! Two rules keep that safe. A function sees such a timeout as an unknown outcome, so that it does not simply try
//! again. And the run begins no undo, which might take back an order that was paid for.
//!
//! A parent run follows the same rules for the calls of its children, of which it learns through `child_reconciles`
//! and `child_in_doubt`.

use crate::cause::ErrorCause;
use crate::event::{Event, Standing};
use crate::ids::StepIndex;
use crate::run::effects::unknown_after;
use crate::run::machine::context::Context;
use crate::run::{Run, StepState, StepStatus};
use crate::tool::{ErrorKind, ToolError};

impl Run {
    /// The calls with `reconcile` that may have had their effect, and the steps whose child runs have begun one.
    pub(in crate::run) fn reconciling_steps(&self) -> impl Iterator<Item = StepIndex> {
        let doubts = &self.facts.calls.doubts;
        let has_begun = |state: &StepState| {
            state.is_unanswered
                || matches!(state.status, StepStatus::Running | StepStatus::Completed)
        };
        let calls = doubts.calls.keys();
        let calls = calls.filter(move |step| self.step(**step).is_some_and(has_begun));
        calls.chain(&doubts.reconciling_children).copied()
    }

    /// Whether this is the first step of a child run to reach a call with `reconcile`, so that the parent must be
    /// told.
    pub fn begins_reconciling(&self, step: StepIndex) -> bool {
        self.facts.calls.doubts.is_used()
            && self.parent().is_some()
            && self.reconciling_steps().next() == Some(step)
    }

    /// The steps whose child runs have ended with a call in doubt, and have not started again.
    pub fn steps_with_unsettled_child(&self) -> impl Iterator<Item = StepIndex> {
        let children = self.facts.calls.doubts.children_in_doubt.iter();
        children
            .filter(|(step, attempt)| self.last_attempt(**step) == **attempt)
            .map(|(step, _)| *step)
    }

    /// Whether a call with `reconcile` was settled after its end, and the run has no event for that yet.
    pub(in crate::run) fn has_unrecorded_reconciled_call(&self) -> bool {
        let mut calls = self.facts.calls.doubts.calls();
        calls.any(|step| self.unrecorded_settlement(step).is_some())
    }

    /// Whether the run may have look-ups to make, or undos to go on with, after its end.
    #[doc(hidden)]
    pub fn may_have_work_after_end(&self) -> bool {
        let doubts = &self.facts.calls.doubts;
        doubts.is_used()
            && (!doubts.outliving.is_empty()
                || !doubts.aftermaths.is_empty()
                || !doubts.children_in_doubt.is_empty()
                || self.may_have_doubt_records() && self.has_undos_left())
    }

    /// Whether the run undoes nothing for now, since a call was cut off before it was settled.
    pub fn keeps_undos_back(&self) -> bool {
        let doubts = &self.facts.calls.doubts;
        let is_unsettled =
            |step: &StepIndex| doubts.calls.contains_key(step) && self.is_outcome_unknown(*step);
        doubts.is_used()
            // `work_round` is set once a person has asked for the undos, by reopening the ended run for them.
            && self.facts.undos.work_round.is_none()
            && (self.facts.calls.unanswered.iter().any(is_unsettled)
                || self.steps_with_unsettled_child().next().is_some())
    }
}

/// Turns the timeout of a function's call into an unknown outcome, if a call with `reconcile` stands inside of it.
/// Otherwise the function would take the timeout for a plain failure, and might try again.
pub(super) fn mark_timeouts_as_unknown(run: &Run, cx: &mut Context<'_>) {
    for fact in &mut cx.decision.events {
        if let Some((step, _)) = fact.step
            && let Event::StepFailed { error, .. } = &mut fact.event
            && is_timeout_around_calls(run, step, error)
            && run.recorded_call(step).is_some()
            && run.standing_inside(step) == Standing::Reconcile
        {
            *error = unknown_after(&error.message);
        }
    }
}

/// Whether an error is the timeout of a step that can have calls inside: a local call, or a step with steps of its
/// own. A plan also fails with the timeout of such a step in it.
fn is_timeout_around_calls(run: &Run, step: StepIndex, error: &ToolError) -> bool {
    let inner = |step: &StepIndex| run.facts.groups.get(step)?.cause;
    let origin = || {
        let innermost = std::iter::successors(inner(&step), inner).last();
        innermost.map_or(Some(error), |step| run.step(step)?.error.as_ref())
    };
    error.kind == ErrorKind::Timeout
        && (run.executor(step).is_inline()
            || [Some(error), origin()]
                .into_iter()
                .any(|it| it.and_then(ToolError::known_cause) == Some(ErrorCause::OutOfTime)))
}

/// The fold of `child_reconciles`. The child does not make its call until it hears that this is recorded, so an order
/// is scheduled to tell it.
pub(in crate::run) fn fold_child_reconciles(run: &mut Run, step: StepIndex) {
    run.facts.calls.doubts.reconciling_children.insert(step);
    run.send_confirmation(step);
}

/// The fold of `child_in_doubt`.
pub(in crate::run) fn fold_child_in_doubt(run: &mut Run, step: StepIndex) {
    let attempt = run.last_attempt(step);
    let doubts = &mut *run.facts.calls.doubts;
    doubts.children_in_doubt.insert(step, attempt);
}
