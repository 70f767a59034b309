//! Folds the event that reopens an ended run for a retry, which begins a new *round*. Steps that are done keep their
//! results, and the rest start over.
//!
//! The work is done on *parts*. A part is a list of steps: the run's top level, a group, or one item or iteration of a
//! loop. It takes two stages:
//!
//! ```text
//!   reopen_part   what was not done starts over, at every depth; nothing begins yet
//!   admit         a part begins: the run itself at once, an item when its loop has a place for it
//! ```
//!
//! The stages are separate because of loops. If 50 items failed in a loop with a `max_parallel` of 4, all 50 are
//! reopened, but only four may begin. The others are *held* until one of those four slots (*places*) is free.

use std::collections::VecDeque;

use crate::event::Restart;
use crate::ids::{PartIndex, Round, StepIndex};
use crate::plan::{Body, Plan, Repeat};
use crate::run::machine::round::starts_over;
use crate::run::state::part::{Group, Progress};
use crate::run::{Phase, Run, StepState, StepStatus};
use crate::time::Timestamp;

impl Run {
    /// Opens the run for another round. Failed and cancelled steps start over, and so do skipped steps that depend on
    /// one of those, directly or indirectly.
    pub(in crate::run) fn reopen(
        &mut self,
        round: Round,
        restart: Option<&Restart>,
        at: Timestamp,
    ) {
        // A child that runs a batch of its parent's loop can complete although items have failed. Mark its loop as
        // failed, or the retry would find nothing to start over.
        if self.has_failed_items() {
            self.change(StepIndex(0), |state| state.status = StepStatus::Failed);
        }
        let ended = self.open_round(round, at);
        if let Some(restart) = restart {
            self.replace_input(&restart.input);
        }
        // The run ended before it had a plan, so it has no steps to reset.
        let Some(plan) = self.plan.clone() else {
            self.phase = Phase::Pending;
            return;
        };
        self.phase = Phase::Running;
        // A run that never started does so now, unless it is delayed or must queue first.
        self.started_at = self.started_at.or((!self.is_kept_back()).then_some(at));
        self.facts.ledger.reopen();
        // Drop what was left to do when the run ended. `admit` lists the steps that can begin now.
        self.facts.agenda.ready.clear();
        self.facts.agenda.unsettled.clear();
        self.reset_stale(&plan, ended, restart);
        self.reopen_part(&plan, PartIndex(0), ended);
        self.admit(PartIndex(0), at);
    }

    /// Reopens the part of a workflow's call that was withdrawn, or whose failure a retry has named. The call does not
    /// start until the workflow's function asks for it. Returns the workflow, or `None` if the part was still open.
    pub(in crate::run) fn reopen_call(&mut self, step: StepIndex) -> Option<StepIndex> {
        let part = self.facts.graph.part_of(step);
        let workflow = self.parent_of(step).filter(|_| self.part(part).is_over)?;
        let plan = self.plan.clone()?;
        // A call that was dropped last ran in this round, and any other in an earlier one.
        let ended = match self.is_left_for_next_attempt(step) {
            true => self.round,
            false => Round(self.round.0.max(2) - 1),
        };
        self.reopen_part(&plan, part, ended);
        if let Some(group) = self.facts.groups.get_mut(&workflow) {
            group.open += 1;
        }
        Some(workflow)
    }

    /// Resets the steps of a part that start over, at every depth. None of them begins before the part is admitted.
    /// `ended` is the last round in which steps ran.
    fn reopen_part(&mut self, plan: &Plan, index: PartIndex, ended: Round) {
        let Some((first, body)) = self.facts.graph.steps_of(plan, index) else {
            return;
        };
        let range = first.position()..first.position() + body.steps.len();
        let Some(states) = self.steps.get(range) else {
            return;
        };
        let over = to_start_over(body, states);
        for offset in over {
            let step = first.plus(offset);
            // A group, loop, agent or workflow that has begun continues with the steps that it has. Any other step
            // begins anew, and usually needs a new approval, since the earlier one was for the earlier call.
            let has_begun = self.facts.groups.contains_key(&step);
            if !has_begun && !self.keeps_approval(step) {
                self.lapse_approval(step);
            }
            self.change(step, |state| *state = state.reopened(ended, has_begun));
            self.forget_tries(step, has_begun);
            if has_begun {
                self.reopen_group(plan, step, ended);
            }
        }
        self.recount(index, first, body);
    }

    /// Reopens the parts of a step that did not complete, and resets the step's counts of failures and iterations.
    fn reopen_group(&mut self, plan: &Plan, step: StepIndex, ended: Round) {
        self.reopen_slices(step);
        let open = VecDeque::from(self.open_parts(step));
        let code = self.code_of(step);
        if let Some(code) = code {
            // A function runs again even if it has returned, since only the function can ask for the calls that start
            // over.
            self.change(code, |state| state.status = StepStatus::Cancelled);
        }
        // These parts wait to be admitted. Of a workflow that is only the function, since its calls start when the
        // function asks for them.
        let held = match self.executor(step).keeps_a_record() {
            true => code
                .iter()
                .map(|code| self.facts.graph.part_of(*code))
                .collect(),
            false => open.clone(),
        };
        for part in &open {
            self.reopen_part(plan, *part, ended);
        }
        let begun = self.facts.graph.inside(step).len();
        if let Some(group) = self.facts.groups.get_mut(&step) {
            let count = |parts: usize| u32::try_from(parts).unwrap_or(u32::MAX);
            *group = Group {
                open: count(open.len()),
                is_continued: ended == self.round,
                // Completed iterations do not count against the loop's limit in the new round.
                turns_before: count(begun - open.len()),
                items: group.items.take(),
                held,
                ..Group::default()
            };
        }
        // When the loop ended, it gave up the room that it had reserved for the steps of its remaining items.
        self.facts.agenda.promised += self.promised_by(step);
    }

    /// Lets a group or loop that had begun before a retry continue, with a fresh timeout. It does nothing while the
    /// part that contains the step is held or stopped.
    pub(in crate::run) fn resume_group(&mut self, step: StepIndex, at: Timestamp) {
        let part = self.part_of(step);
        if part.is_held || part.is_stopped {
            return;
        }
        self.change(step, |state| state.resume(at));
        self.limit_group(step);
        self.fill_places(step, at);
        self.note(step);
    }

    /// Admits the held parts of a step, for as long as it has free places for them.
    pub(in crate::run) fn fill_places(&mut self, step: StepIndex, at: Timestamp) {
        let repeat = self
            .definition(step)
            .and_then(|step| step.repeat.as_deref());
        let places = match repeat {
            Some(Repeat::Each { max_parallel, .. }) => *max_parallel as usize,
            Some(Repeat::Until { .. }) => 1,
            // A group has one part, and the calls of an agent run side by side.
            None => usize::MAX,
        };
        // `open` includes the held parts, so the difference is the number of parts in progress.
        while let Some(group) = self.facts.groups.get_mut(&step)
            && !group.is_stopped
            && (group.open as usize).saturating_sub(group.held.len()) < places
            && let Some(part) = group.held.pop_front()
        {
            self.admit(part, at);
        }
    }

    /// Recomputes the counters of a part after its steps were reset: the open dependencies of each step, and the
    /// numbers of open and active steps. The part is then held until it is admitted.
    pub(super) fn recount(&mut self, index: PartIndex, first: StepIndex, body: &Body) {
        let start = first.position();
        let Some(states) = self.steps.get_mut(start..start + body.steps.len()) else {
            return;
        };
        let ended: Vec<bool> = states.iter().map(|state| state.status.is_ended()).collect();
        let active = states.iter().filter(|state| state.is_active()).count();
        for (state, step) in states.iter_mut().zip(&body.steps) {
            let dependencies = step.depends_on.iter();
            let open = dependencies.filter(|step| ended.get(step.position()) == Some(&false));
            state.blocked_by = u32::try_from(open.count()).unwrap_or(u32::MAX);
        }
        if let Some(part) = self.facts.parts.get_mut(index.0 as usize) {
            let open = ended.iter().filter(|ended| !**ended).count();
            *part = Progress {
                open: u32::try_from(open).unwrap_or(u32::MAX),
                active: u32::try_from(active).unwrap_or(u32::MAX),
                is_held: true,
                ..Progress::default()
            };
        }
    }
}

/// The positions of the steps in a list that start over: the failed and cancelled ones, and the skipped steps that
/// depend on those, directly or indirectly.
fn to_start_over(body: &Body, steps: &[StepState]) -> Vec<StepIndex> {
    let mut seen = vec![false; steps.len()];
    let mut stack = Vec::new();
    for (position, state) in steps.iter().enumerate() {
        if starts_over(state) {
            seen[position] = true;
            stack.push(StepIndex::from_position(position));
        }
    }
    let mut over = stack.clone();
    while let Some(step) = stack.pop() {
        let Some(definition) = body.steps.get(step.position()) else {
            continue;
        };
        for dependent in &definition.dependents {
            let position = dependent.position();
            if seen.get(position) != Some(&false) {
                continue;
            }
            seen[position] = true;
            stack.push(*dependent);
            // The step's `when` may have been false only because of the failure, so it is evaluated again.
            if steps[position].status == StepStatus::Skipped {
                over.push(*dependent);
            }
        }
    }
    over
}
