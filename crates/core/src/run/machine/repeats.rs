//! Finds the at-most-once calls that a retry, a repeat of undos or a fork would make again, although they may have had
//! their effect.
//!
//! Suppose that `charge` is at most once, and fails with a transient error. The error does not prove that no money was
//! moved, so the call has a [possible effect](Run::may_have_had_effect). A retry of the run would charge again. Unlike
//! an [unknown outcome](Run::is_outcome_unknown), this stops the retry only if the user asks for that check. Otherwise
//! the call is made again, with a warning. An at-most-once undo is treated in that way too, even if its outcome is
//! unknown.
//!
//! `round.rs` works out which steps run again: those that failed or were cancelled, and those that undos have made
//! *stale*.

use std::collections::BTreeSet;

use crate::event::{Fact, RecordedCall};
use crate::ids::{RunId, StepIndex};
use crate::run::Run;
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
    /// The step that undoes `step`, if it was tried without success and may still have had its effect.
    fn uncertain_undo(&self, step: StepIndex) -> Option<StepIndex> {
        let done = self.facts.undos.done.get(&step)?;
        let undo = self.facts.graph.undo_of(step)?;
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
                    // Leave out the calls that are themselves undos.
                    .filter(|step| self.facts.graph.undone_by(*step).is_none())
                    .collect()
            }
        }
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

    /// In a fork: the inner workflows that this workflow's function called in the source run, and that the fork has
    /// neither reused nor called again.
    pub(in crate::run) fn calls_left_behind(
        &self,
        workflow: StepIndex,
    ) -> Option<Vec<&RecordedCall>> {
        let calls = self.left_by_source(workflow)?;
        let record = self.record(workflow)?;
        Some(Vec::from_iter(
            calls
                .iter()
                .filter(|call| !record.ids.contains_key(&call.id)),
        ))
    }

    /// The warnings about the calls with a possible effect that a retry or a restart is about to repeat. The user
    /// already knows about the calls in `named`, so these get none.
    pub(in crate::run) fn warn_of_repeats(
        &self,
        is_restart: bool,
        named: &BTreeSet<&str>,
    ) -> Vec<Fact> {
        let calls = if is_restart {
            self.repeated_effects(Repetition::Anew)
        } else {
            self.retried_effects()
        };
        let unnamed = calls
            .into_iter()
            .filter(|step| !named.contains(self.name_of(*step).as_str()));
        let warnings = unnamed
            .take(crate::limits::WARNINGS)
            .filter_map(|step| self.repeat_warning(step));
        warnings.collect()
    }

    /// The warning to record before `next`, the event that begins an undo, if an earlier try of that undo may have had
    /// its effect.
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
}
