//! At-most-once calls that *may have had an effect*: they have failed with an error that does not rule one out.
//!
//! Unlike an [unknown outcome](super::unknown), such a call stops a retry only if the user asks for that. Otherwise it is
//! made again, with a warning. The same holds for an at-most-once undo, also if its outcome is unknown.

use std::collections::BTreeSet;

use crate::event::{Fact, Guard, RecordedCall};
use crate::ids::{RunId, StepIndex};
use crate::plan::{Delivery, Step};
use crate::run::{Run, StepStatus};
use crate::tool::{ErrorKind, ToolError};
use crate::warning::{Warning, WarningKind};

/// A way to make the calls of a run again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Repetition {
    /// A retry. If it fails, it also repeats the undos that have failed.
    Retry,
    /// A repeat of the undos that have failed.
    Undo,
    /// A fork, or the restart of a child run: any call that has not completed may be made again.
    Anew,
}

impl Run {
    /// Whether the step is a call that must not be repeated.
    pub(in crate::run) fn is_call_at_most_once(&self, step: StepIndex) -> bool {
        self.definition(step).is_some_and(Step::is_call)
            && self.delivery(step) == Delivery::AtMostOnce
    }

    /// Whether the step is a completed call that must not be repeated, and no undo.
    pub(in crate::run) fn has_completed_once(&self, step: StepIndex) -> bool {
        // Only its guard tells a transaction from other local calls.
        let has_guard = self.is_kept(step) || self.executor(step).is_inline();
        let is_once = || match has_guard && self.recorded_call(step).is_some() {
            true => self.guard_of(step) == Guard::AtMostOnce,
            false => self.is_call_at_most_once(step),
        };
        self.status_of(step) == Some(StepStatus::Completed)
            && is_once()
            && !self.definition(step).is_some_and(Step::is_pure)
            && (self.outward_steps(step)).all(|it| self.facts.graph.undone_by(it).is_none())
    }

    /// Whether an at-most-once call has completed, and is not undone. Its child runs do not count.
    pub fn has_lasting_effects(&self) -> bool {
        let undone = BTreeSet::from_iter(self.taken_back());
        let mut steps = (0..self.steps.len()).map(StepIndex::from_position);
        steps.any(|step| {
            self.has_completed_once(step)
                && !self.outward_steps(step).any(|it| undone.contains(&it))
        })
    }

    /// Whether the step is an at-most-once call that has raised something other than `Permanent` or `NoEffect`.
    pub fn may_have_had_effect(&self, step: StepIndex) -> bool {
        let is_open =
            |error: &ToolError| error.kind == ErrorKind::Transient && !error.had_no_effect();
        let failed = self
            .step(step)
            .filter(|state| state.status == StepStatus::Failed);
        failed
            .and_then(|state| state.error.as_ref())
            .is_some_and(is_open)
            && self.is_call_at_most_once(step)
            && self.settlement(step).is_none()
            && self.mode().has_effects()
    }

    /// All steps for which [`Self::may_have_had_effect`] holds.
    pub fn possible_effects(&self) -> impl Iterator<Item = StepIndex> {
        let failed = self
            .steps_that_are(StepStatus::Failed)
            .map(|(step, _)| step);
        failed.filter(|step| self.may_have_had_effect(*step))
    }

    /// The undo of a step, if it is still owed although its last call may have had its effect.
    fn uncertain_undo(&self, step: StepIndex) -> Option<StepIndex> {
        let (done, undo) = (
            self.facts.undos.done.get(&step)?,
            self.facts.graph.undo_of(step)?,
        );
        (done.is_tried && (self.is_outcome_unknown(undo) || self.may_have_had_effect(undo)))
            .then_some(undo)
    }

    /// The calls that may have had an effect, and that would be made again. It leaves out the unknown outcomes that
    /// stop every retry.
    pub fn repeated_effects(&self, how: Repetition) -> Vec<StepIndex> {
        let undos = self
            .facts
            .undos
            .done
            .keys()
            .filter_map(|step| self.uncertain_undo(*step));
        match how {
            Repetition::Undo => undos.collect(),
            Repetition::Retry => self.retried_effects().into_iter().chain(undos).collect(),
            Repetition::Anew => {
                let calls = self.possible_effects().chain(self.unknown_calls());
                calls
                    .filter(|step| self.facts.graph.undone_by(*step).is_none())
                    .collect()
            }
        }
    }

    fn retried_effects(&self) -> Vec<StepIndex> {
        let mut calls = Vec::from_iter(self.possible_effects());
        if !calls.is_empty() {
            let (over, stale) = (self.starting_over(), self.stale_steps(None));
            // An agent or a workflow that is undone as a whole makes its calls as new steps.
            let is_in_undone = |step| {
                self.outward_steps(step)
                    .any(|step| stale.get(&step) == Some(&true))
            };
            calls.retain(|step| {
                self.facts.graph.undone_by(*step).is_none()
                    && (over.binary_search(step).is_ok()
                        || stale.contains_key(step)
                        || is_in_undone(*step))
            });
        }
        calls
    }

    /// The child runs that would be repeated with this run, each with its step and with the way.
    pub fn repeated_children(&self, how: Repetition) -> Vec<(StepIndex, RunId, Repetition)> {
        if !self.has_children() {
            return Vec::new();
        }
        let (over, stale) = (self.starting_over(), self.stale_steps(None));
        let children = self.facts.children.all.iter().filter_map(|(step, child)| {
            let is_reached = match how {
                Repetition::Retry if stale.contains_key(step) => {
                    return Some((*step, child.run, Repetition::Anew));
                }
                Repetition::Retry => over.binary_search(step).is_ok(),
                Repetition::Undo => self.facts.undos.is_by_child(*step),
                Repetition::Anew => {
                    !child.end.is_done || child.end.failed_items > 0 || stale.contains_key(step)
                }
            };
            is_reached.then_some((*step, child.run, how))
        });
        children.collect()
    }

    /// In a fork: the inner workflows that this function has called in the source, and has neither kept nor called again.
    pub(in crate::run) fn calls_left_behind(
        &self,
        workflow: StepIndex,
    ) -> Option<Vec<&RecordedCall>> {
        let (calls, record) = (self.left_by_source(workflow)?, self.record(workflow)?);
        Some(Vec::from_iter(
            calls
                .iter()
                .filter(|call| !record.ids.contains_key(&call.id)),
        ))
    }

    /// The warnings that follow the reopening of the run, about the calls that the user has not `named`.
    pub(in crate::run) fn warn_of_repeats(
        &self,
        is_restart: bool,
        named: &BTreeSet<&str>,
    ) -> Vec<Fact> {
        let calls = match is_restart {
            true => self.repeated_effects(Repetition::Anew),
            false => self.retried_effects(),
        };
        let unnamed = calls
            .into_iter()
            .filter(|step| !named.contains(self.name_of(*step).as_str()));
        let warnings = unnamed
            .take(crate::limits::WARNINGS)
            .filter_map(|step| self.repeat_warning(step));
        warnings.collect()
    }

    /// The warning that precedes the next undo, if that is such a call.
    pub(super) fn warn_of_next_undo(&self, next: &Fact) -> Option<Fact> {
        self.repeat_warning(self.uncertain_undo(next.step?.0)?)
    }

    fn repeat_warning(&self, step: StepIndex) -> Option<Fact> {
        let message = format!(
            "the at-most-once call {} was started over although it may have had its effect; check whether that has \
             happened twice, and give it reconcile, or raise Permanent or NoEffect where nothing has happened",
            self.name_of(step)
        );
        self.warnings_in_any_phase(
            step,
            &[Warning::new(WarningKind::RepeatedEffect, &message)],
            None,
        )
    }

    /// Warns if a call that completes is at most once, and its function has given it up or has returned.
    pub(in crate::run) fn notice_abandoned(&self, step: StepIndex) {
        if self.call_state(step).is_none() {
            return;
        }
        let code = self
            .parent_of(step)
            .and_then(|workflow| self.code_of(workflow));
        let is_abandoned = self.live.functions.given_up.contains(&step)
            || code.and_then(|code| self.status_of(code)) == Some(StepStatus::Completed);
        if is_abandoned && self.is_call_at_most_once(step) && self.mode().has_effects() {
            let message = format!(
                "the at-most-once call {} has completed after its caller had given it up, so its effect stands and \
                 the workflow does not know; await the call, and limit its approval with the timeout of Approve",
                self.name_of(step)
            );
            self.notice(step, WarningKind::AbandonedEffect, &message);
        }
    }

    /// Whether the run has ended with undos that have failed or are kept back.
    pub fn has_undos_left(&self) -> bool {
        self.status().is_reopenable() && self.facts.undos.counts().failed > 0
    }

    /// False only if the run has nothing to check, whatever late results may come.
    pub fn may_need_check(&self) -> bool {
        self.may_have_unknown_calls() || self.has_undos_left()
    }

    /// Whether the run has ended with something that a person should look into, and can mark as checked.
    pub fn needs_check(&self) -> bool {
        self.has_ended_with_unknown_calls() || self.has_undos_left()
    }
}
