//! Finds the calls that a retry, a restart or a repeat of undos would make again, and asks [`may_begin`] about each.
//!
//! Suppose that `charge` is at most once, and fails with a transient error. The error does not prove that no money was
//! moved, so the call is in doubt, and a retry of the run would charge again. If `charge` has completed and its refund
//! is in doubt instead, a retry would go on as paid. Either stops a retry that the user has *guarded*, and otherwise
//! gives a warning.
//!
//! `round.rs` works out which steps run again: those that failed or were cancelled, and those that undos have made
//! *stale*.

use std::collections::BTreeSet;

use crate::event::{Fact, ForkedCall, RecordedCall};
use crate::ids::{RunId, StepIndex};
use crate::plan::Step;
use crate::run::state::maps::{MapId, SourceMap};
use crate::run::{Occasion, Ruling, Run, StepStatus, may_begin};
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
    /// Whether a repetition may go on, given what has become of a call or an undo that it concerns.
    pub(in crate::run) fn ruling_on_repeat(
        &self,
        step: StepIndex,
        how: Repetition,
        is_guarded: bool,
    ) -> Ruling {
        let occasion = match (how, self.facts.graph.undone_by(step)) {
            (Repetition::Retry, None) => Occasion::Retry { is_guarded },
            // A retry completes a call with the output that it was settled with, but a restart would make it again.
            (Repetition::Anew, None) if self.is_settled_as_done(step) => Occasion::ResultLost,
            (Repetition::Anew, None) => Occasion::Restart { is_guarded },
            (Repetition::Retry, Some(_)) => Occasion::RetryAfterUndo { is_guarded },
            (Repetition::Undo, Some(_)) => Occasion::UndoAgain { is_guarded },
            // A restart makes no earlier undo again, and a repeat of undos makes nothing else.
            (Repetition::Anew, Some(_)) | (Repetition::Undo, None) => return Ruling::Begin,
        };
        may_begin(occasion, self.as_earlier(step))
    }

    /// Whether a call stops even a repetition that is not guarded, unless a person names it.
    pub(in crate::run) fn must_be_named(&self, step: StepIndex, how: Repetition) -> bool {
        self.ruling_on_repeat(step, how, false) == Ruling::Ask
    }

    /// The steps that have failed or were cancelled.
    pub(in crate::run) fn steps_without_result(&self) -> impl Iterator<Item = StepIndex> {
        let failed = self.steps_that_are(StepStatus::Failed);
        (failed.chain(self.steps_that_are(StepStatus::Cancelled))).map(|(step, _)| step)
    }

    /// The calls and undos that may have had an effect, and that stop a guarded repetition. It leaves out the unknown
    /// outcomes that stop every retry.
    pub fn repeated_effects(&self, how: Repetition) -> Vec<StepIndex> {
        let mut calls = match how {
            Repetition::Undo => Vec::from_iter(self.tried_undos()),
            Repetition::Retry => (self.retried_effects().into_iter())
                .chain(self.tried_undos())
                .collect(),
            Repetition::Anew => (self.possible_effects().chain(self.unknown_calls()))
                .chain(self.calls_settled_as_done())
                .collect(),
        };
        calls.retain(|step| self.ruling_on_repeat(*step, how, true) == Ruling::Ask);
        calls
    }

    /// The undos that were tried without success, and that could have had an effect.
    fn tried_undos(&self) -> impl Iterator<Item = StepIndex> {
        let tried = (self.facts.undos.done.iter())
            .filter(|(step, done)| done.is_tried && !self.is_undone_by_settlement(**step));
        let undos = tried.filter_map(|(step, _)| self.facts.graph.undo_of(*step));
        undos.filter(|undo| !self.definition(*undo).is_some_and(Step::is_pure))
    }

    /// The calls with a possible effect that a retry would make again, not counting undos.
    fn retried_effects(&self) -> Vec<StepIndex> {
        let mut calls = Vec::from_iter(self.possible_effects());
        if !calls.is_empty() {
            let starting_over = self.starting_over();
            let stale = self.stale_steps(None);
            // An agent or a workflow that is undone as a whole makes its calls as new steps.
            let is_in_undone = |step| {
                self.outward_steps(step)
                    .any(|step| stale.get(&step) == Some(&true))
            };
            calls.retain(|step| {
                self.facts.graph.undone_by(*step).is_none()
                    && (starting_over.binary_search(step).is_ok()
                        || stale.contains_key(step)
                        || is_in_undone(*step))
            });
        }
        calls
    }

    /// The child runs that would be repeated with this run, each with its step and with how it would be repeated.
    pub fn repeated_children(&self, how: Repetition) -> Vec<(StepIndex, RunId, Repetition)> {
        if !self.has_children() {
            return Vec::new();
        }
        let starting_over = self.starting_over();
        let stale = self.stale_steps(None);
        let children = self.facts.children.all.iter().filter_map(|(step, child)| {
            let is_repeated = match how {
                // A child whose step is stale is not retried but restarted, perhaps with another input.
                Repetition::Retry if stale.contains_key(step) => {
                    return Some((*step, child.run, Repetition::Anew));
                }
                Repetition::Retry => starting_over.binary_search(step).is_ok(),
                Repetition::Undo => self.facts.undos.is_by_child(*step),
                // A child that completed without failed items, and that no undo affects, has nothing to repeat.
                Repetition::Anew => {
                    !child.end.is_done || child.end.failed_items > 0 || stale.contains_key(step)
                }
            };
            is_repeated.then_some((*step, child.run, how))
        });
        children.collect()
    }

    /// In a fork: the maps that this workflow's function made in the source run.
    pub(in crate::run) fn source_maps_for(
        &self,
        workflow: StepIndex,
    ) -> impl Iterator<Item = (MapId, &SourceMap)> {
        let maps = &self.facts.children.maps;
        let record = (!maps.sources.is_empty()).then(|| self.key_of_maps(workflow));
        let record = record.flatten();
        (maps.of_source()).filter(move |(_, it)| Some(it.about.record) == record)
    }

    /// In a fork: its source, and the inner workflows that this workflow's function called there and that the fork has
    /// neither reused nor called again.
    pub(in crate::run) fn calls_left_behind(
        &self,
        workflow: StepIndex,
    ) -> Option<(RunId, Vec<&RecordedCall>)> {
        let (calls, record) = (self.left_by_source(workflow)?, self.record(workflow)?);
        let left = (calls.iter()).filter(|call| !record.ids.contains_key(&call.id));
        Some((self.forked_from()?, left.collect()))
    }

    /// The warnings about the calls and undos in doubt that a retry or a restart passes. The user already knows about
    /// those in `named`, so these get none.
    pub(in crate::run) fn warn_of_repeats(
        &self,
        how: Repetition,
        named: &BTreeSet<&str>,
    ) -> Vec<Fact> {
        let calls = self.repeated_effects(how).into_iter();
        let unnamed = calls.filter(|step| !named.contains(self.name_of(*step).as_str()));
        let warn = |step| match self.facts.graph.undone_by(step) {
            Some(call) => self.warn_of_undo_in_doubt(step, call),
            None => self.repeat_warning(step),
        };
        let warnings = unnamed.take(crate::limits::WARNINGS).filter_map(warn);
        warnings.collect()
    }

    /// The warnings of a fork that begins, about the calls of its source that it may make again.
    pub(super) fn warn_of_forked_calls(&self) -> Vec<Fact> {
        let warn = |call: &ForkedCall| {
            let message = format!(
                "the fork may make the at-most-once call {} of run {} again, although that may have had its effect. \
                 Check whether the effect happened twice. If you mean to repeat such a call, name it with --repeat \
                 when you fork",
                call.step, call.run_id
            );
            let outermost = call.via.as_str().split('.').next();
            let step = outermost.and_then(|name| self.find(name));
            let warning = Warning::new(WarningKind::RepeatedEffect, &message);
            self.warnings_in_any_phase(step.unwrap_or(StepIndex(0)), &[warning], None)
        };
        self.foreseen_repeats().iter().filter_map(warn).collect()
    }

    /// The warning to record before `next`, the event that begins an undo, if an earlier try of that undo may have had
    /// its effect.
    pub(super) fn warn_of_next_undo(&self, next: &Fact) -> Option<Fact> {
        let (call, _) = next.step?;
        let is_tried = self.facts.undos.done.get(&call)?.is_tried;
        let undo = self.facts.graph.undo_of(call).filter(|_| is_tried)?;
        let ruling = self.ruling_on_repeat(undo, Repetition::Undo, false);
        (ruling == Ruling::Warn).then(|| self.repeat_warning(undo))?
    }

    fn warn_of_undo_in_doubt(&self, undo: StepIndex, call: StepIndex) -> Option<Fact> {
        let message = format!(
            "the run was retried although its undo {} may have had its effect. Crane does not know whether {} was \
             undone, so check that in the service that it called, and correct it there if needed",
            self.name_of(undo),
            self.name_of(call)
        );
        let warning = Warning::new(WarningKind::RepeatedEffect, &message);
        self.warnings_in_any_phase(undo, &[warning], None)
    }

    fn repeat_warning(&self, step: StepIndex) -> Option<Fact> {
        let message = format!(
            "the at-most-once call {} was started over although it may have had its effect. Check whether the effect \
             happened twice. To prevent this, give the step `reconcile` (a function that looks up the effect), or let \
             it raise Permanent or NoEffect when nothing happened",
            self.name_of(step)
        );
        self.warnings_in_any_phase(
            step,
            &[Warning::new(WarningKind::RepeatedEffect, &message)],
            None,
        )
    }
}
