//! Works out which steps run again when an ended run is reopened for a new *round*: by a user's retry, a repeat of
//! undos, or an order of its parent.
//!
//! Failed and cancelled steps *start over*. An undone step runs again and may give another output, so every step around
//! it or after it is *stale*: it keeps its earlier output only if its input is still the same. To *release* a completed
//! at-most-once call is to allow it to be made again.
//!
//! A *part* is a list of steps that was added together: the run's top level (part 0), a group, or one item or iteration
//! (*turn*) of a loop. A *restart* is the reopening of a child run after undos in its parent, which can bring another
//! input.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::event::{Event, Fact, Restart};
use crate::ids::{Address, PartIndex, Round, StepIndex};
use crate::json::Json;
use crate::payload::PayloadHash;
use crate::plan::{Delivery, Step};
use crate::run::{Run, StepState, StepStatus};
use crate::time::Timestamp;

impl Run {
    /// Clears the end of the run, and begins a new round. Returns the last round in which its steps ran.
    pub(in crate::run) fn open_round(&mut self, round: Round, at: Timestamp) -> Round {
        let ended = self.facts.undos.work_round.take().unwrap_or(self.round);
        self.round = round;
        self.facts.reopened_at = Some(at);
        self.begin_queuing();
        self.result = None;
        self.error = None;
        self.failure = None;
        self.completed_at = None;
        ended
    }

    /// The failed and cancelled steps that start over with a retry. Failures inside a step that is done no longer
    /// count.
    pub(in crate::run) fn starting_over(&self) -> Vec<StepIndex> {
        let plan = self.plan.as_deref();
        let mut parts = vec![PartIndex(0)];
        let (mut over, stale) = (Vec::new(), self.stale_steps(None));
        while let Some((first, body)) = parts
            .pop()
            .and_then(|part| self.facts.graph.steps_of(plan?, part))
        {
            for offset in 0..body.steps.len() {
                let step = first.plus(StepIndex::from_position(offset));
                let has_failed = self.step(step).is_some_and(starts_over)
                    || (step == StepIndex(0) && self.has_failed_items());
                over.extend(has_failed.then_some(step));
                if stale.contains_key(&step) {
                    parts.extend(self.facts.graph.inside(step).iter().filter(|part| {
                        let first = self.facts.graph.part(**part).map(|part| part.first);
                        !self.is_dynamic(step)
                            || first.is_some_and(|first| stale.contains_key(&first))
                    }));
                } else if has_failed {
                    parts.extend(self.open_parts(step));
                }
            }
        }
        over.sort_unstable();
        over
    }

    /// The items or turns of a step that had not come to a good end.
    pub(in crate::run) fn open_parts(&self, step: StepIndex) -> Vec<PartIndex> {
        if self.executor(step).keeps_a_record() {
            return self.parts_to_repeat(step);
        }
        let parts = self.facts.graph.inside(step).iter().copied();
        parts
            .filter(|part| !self.part(*part).is_completed())
            .collect()
    }

    /// The steps that must not be repeated and may have had their effect, though they failed or were
    /// cancelled. A retry has to name them.
    pub fn unknown_outcomes(&self) -> impl Iterator<Item = Address> {
        self.calls_without_answer()
            .filter(|(step, _)| self.delivery(*step) == Delivery::AtMostOnce)
            .filter_map(|(step, _)| self.address(step))
    }

    /// The failed and cancelled steps whose last call may have had its effect.
    pub fn unanswered(&self) -> impl Iterator<Item = Address> {
        self.calls_without_answer()
            .filter_map(|(step, _)| self.address(step))
    }

    fn calls_without_answer(&self) -> impl Iterator<Item = (StepIndex, &Step)> {
        let steps = self.starting_over().into_iter();
        steps.filter_map(|step| {
            let definition = self.definition(step).filter(|step| step.is_call())?;
            let is_unanswered = self.step(step)?.is_unanswered || self.is_contradicted(step);
            is_unanswered.then_some((step, definition))
        })
    }

    /// The stale steps, each with whether its effect was taken back. An agent counts as one step.
    pub(in crate::run) fn stale_steps(
        &self,
        restart: Option<&Restart>,
    ) -> BTreeMap<StepIndex, bool> {
        let mut undone = self.facts.undos.undone.clone();
        let own = self
            .plan
            .iter()
            .flat_map(|plan| 0..plan.root.steps.len())
            .map(StepIndex::from_position);
        let mut open = Vec::from_iter(own.map_while(|step| restart.map(|_| (step, false))));
        let is_all_undone = restart.is_some_and(|restart| restart.is_undone);
        undone.extend(self.facts.children.asked_to_undo());
        undone.extend(self.calls_made_in(|step| undone.contains(&step)));
        let mut affected = BTreeSet::new();
        for step in &undone.clone() {
            undone.extend(
                self.outward_steps(*step)
                    .filter(|step| self.begins_anew(*step)),
            );
            affected.extend(
                self.outward_steps(*step)
                    .flat_map(|step| self.callers(step).chain([step])),
            );
            open.extend(self.outward_steps(*step).last().map(|step| (step, false)));
        }
        let mut stale = BTreeMap::new();
        while let Some((step, is_in_undone)) = open.pop() {
            let is_undone = is_all_undone || is_in_undone || undone.contains(&step);
            let Some(plan) = self
                .plan
                .as_deref()
                .filter(|_| stale.insert(step, is_undone).is_none())
            else {
                continue;
            };
            let dependents = plan
                .root
                .steps
                .get(step.position())
                .into_iter()
                .flat_map(|step| &step.dependents);
            open.extend(dependents.map(|step| (*step, false)));
            let parts = self.stale_parts(step, is_undone, &affected);
            for part in parts.iter().filter_map(|part| self.facts.graph.part(*part)) {
                // The earlier end of a function is never kept.
                let is_undone = is_undone || self.executor(part.first).always_runs_again();
                let steps = (part.first.0..).take(plan.body(part.body).steps.len());
                open.extend(steps.map(|step| (StepIndex(step), is_undone)));
            }
        }
        stale
    }

    /// The parts of a stale step that are stale with it. A workflow that is not undone as a whole keeps its record, but for
    /// the calls that start over and those that undos have `affected`.
    fn stale_parts(
        &self,
        step: StepIndex,
        is_undone: bool,
        affected: &BTreeSet<StepIndex>,
    ) -> Vec<PartIndex> {
        match self.record(step).filter(|_| !is_undone) {
            Some(record) => {
                let calls = record.calls.keys().filter(|call| affected.contains(call));
                let parts = calls.map(|call| self.facts.graph.part_of(*call));
                parts.chain(self.parts_to_repeat(step)).collect()
            }
            None if self.is_dynamic(step) => Vec::new(),
            None => self.facts.graph.ever_inside(step).to_vec(),
        }
    }

    /// The completion of a stale step that has had this input before.
    pub(in crate::run) fn kept_for_input(&self, step: StepIndex, input: &Json) -> Option<Fact> {
        // A step that was assumed to be done has no input.
        let before = self.facts.undos.earlier.get(&step)?.input.as_ref();
        self.earlier_completion(step)
            .filter(|_| before.is_none_or(|before| is_same(before, input)))
    }

    pub(in crate::run) fn earlier_completion(&self, step: StepIndex) -> Option<Fact> {
        let has_begun = self.step(step)?.started_at.is_some();
        let output = self
            .facts
            .undos
            .earlier
            .get(&step)
            .filter(|_| !has_begun)?
            .output
            .clone()?;
        Some(self.about(
            step,
            Event::StepCompleted {
                output,
                duration_us: 0,
            },
        ))
    }

    /// The steps that a retry can release: completed at-most-once calls, and steps whose child runs may have some.
    /// `over` has the steps that start over.
    pub(in crate::run) fn releasable(
        &self,
        restart: Option<&Restart>,
        over: &[StepIndex],
    ) -> BTreeSet<StepIndex> {
        let stale = self.stale_steps(restart);
        let again = stale
            .keys()
            .chain(over)
            .chain(self.facts.undos.earlier.keys());
        let is_releasable = |step: &StepIndex| {
            let completed = self
                .step(*step)
                .filter(|state| state.status == StepStatus::Completed)
                .or_else(|| self.facts.undos.earlier.get(step));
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
    pub(in crate::run) fn was_called_once(&self, step: StepIndex, completed: &StepState) -> bool {
        let is_call = |step: &Step| step.is_call() && !step.is_pure();
        let delivery = completed.recorded_delivery();
        completed.attempt.0 > 0
            && self.definition(step).is_some_and(is_call)
            && delivery.unwrap_or_else(|| self.delivery(step)) == Delivery::AtMostOnce
    }

    /// The fold of a restart.
    pub(in crate::run) fn replace_input(&mut self, input: &Json) {
        if let Some(accepted) = &mut self.accepted {
            Arc::make_mut(accepted).input = input.clone();
        }
        self.live.slice_input.take();
        self.live.planned_input.take();
    }

    /// A step starts over: features forget its earlier tries. One that `has_begun` its own steps continues with them.
    pub(in crate::run) fn forget_tries(&mut self, step: StepIndex, has_begun: bool) {
        self.facts.models.start_over(step);
        self.set_changes(step, None);
        if !has_begun {
            self.facts.signals.ask_again(step);
        }
    }

    /// Makes the features forget a stale step's earlier work, so that it has not begun in the new round.
    pub(in crate::run) fn forget_stale(&mut self, step: StepIndex, is_undone: bool) {
        self.release_kept(step, is_undone);
        if is_undone && !self.executor(step).always_runs_again() {
            self.renew_reference(step);
        }
        self.lapse_approval(step);
        self.facts.groups.remove(&step);
        if is_undone && self.record(step).is_some() {
            self.facts.workflows.all.remove(&step);
        }
        self.forget_tries(step, false);
    }
}

pub(in crate::run) fn starts_over(state: &StepState) -> bool {
    matches!(state.status, StepStatus::Failed | StepStatus::Cancelled)
}

/// Whether a recorded value, which may be stored apart, is this one.
pub(in crate::run) fn is_same(recorded: &Json, value: &Json) -> bool {
    match recorded.reference() {
        Some(payload) => payload.hash == PayloadHash::of(value.as_str().as_bytes()),
        None => recorded == value,
    }
}
