//! Which calls a retry, an undo or a fork would make again, although they may have had their effect. In a retry, failed
//! and cancelled steps *start over*. A step is *stale* if it was undone, or encloses or follows an undone step, so that
//! it may run again.
//!
//! Unlike an [unknown outcome](Run::is_outcome_unknown), a [possible effect](Run::may_have_had_effect) stops a retry only
//! if the user asks for that. Otherwise the call is made again, with a warning. An at-most-once undo is treated in that
//! way too, even if its outcome is unknown.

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
    /// The undo of a step, if that undo still has to succeed although its last call may have had its effect.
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
                    .filter(|step| self.facts.graph.undone_by(*step).is_none())
                    .collect()
            }
        }
    }

    fn retried_effects(&self) -> Vec<StepIndex> {
        let mut calls = Vec::from_iter(self.possible_effects());
        if !calls.is_empty() {
            let over = self.starting_over();
            let stale = self.stale_steps(None);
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

    /// The child runs that would be repeated with this run, each with its step and with how it would be repeated.
    pub fn repeated_children(&self, how: Repetition) -> Vec<(StepIndex, RunId, Repetition)> {
        if !self.has_children() {
            return Vec::new();
        }
        let over = self.starting_over();
        let stale = self.stale_steps(None);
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

    /// The warnings that follow the reopening of the run, about the calls that the user has not `named`.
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

    /// The warning that precedes the next undo, if that is a call which may have had its effect already.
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
