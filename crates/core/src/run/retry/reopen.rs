//! Reopens an ended run for a retry: steps that are done keep their results, and the rest start over. This works on
//! *parts*, each of which is the run itself, a group, or one item or turn of a loop. A *place* is one of a loop's
//! `max_parallel` slots.
//!
//! ```text
//!   reopen_part   what was not done starts over, at every depth; nothing begins yet
//!   admit         a part begins: the run itself at once, an item when its loop has a place for it
//! ```
//!
//! Each retry begins a new *round*. A *turn* here is one iteration of an `until` loop or an agent, and `code` is the
//! step that runs a workflow's function.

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
        if self.has_failed_items() {
            self.change(StepIndex(0), |state| state.status = StepStatus::Failed);
        }
        let ended = self.open_round(round, at);
        if let Some(restart) = restart {
            self.replace_input(&restart.input);
        }
        let Some(plan) = self.plan.clone() else {
            self.phase = Phase::Pending;
            return;
        };
        self.phase = Phase::Running;
        self.started_at = self.started_at.or((!self.is_kept_back()).then_some(at));
        self.facts.ledger.reopen();
        self.facts.agenda.ready.clear();
        self.facts.agenda.unsettled.clear();
        self.reset_stale(&plan, ended, restart);
        self.reopen_part(&plan, PartIndex(0), ended);
        self.admit(PartIndex(0), at);
    }

    /// Opens the part of a function's call that was withdrawn, or whose failure a retry has named. The call is dormant
    /// until the function asks for it. Returns its workflow, unless the part was open.
    pub(in crate::run) fn reopen_call(&mut self, step: StepIndex) -> Option<StepIndex> {
        let part = self.facts.graph.part_of(step);
        let workflow = self.parent_of(step).filter(|_| self.part(part).is_over)?;
        let plan = self.plan.clone()?;
        self.reopen_part(&plan, part, Round(self.round.0.max(2) - 1));
        if let Some(group) = self.facts.groups.get_mut(&workflow) {
            group.open += 1;
        }
        Some(workflow)
    }

    /// Opens a part: what is done in it is kept. Nothing of it begins before it is admitted.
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

    /// Opens the parts of a step that had not come to a good end; its turns count anew.
    fn reopen_group(&mut self, plan: &Plan, step: StepIndex, ended: Round) {
        self.reopen_slices(step);
        let open = VecDeque::from(self.open_parts(step));
        let code = self.code_of(step);
        if let Some(code) = code {
            // A function runs again even if it has returned, since only the function can ask for the calls that start
            // over.
            self.change(code, |state| state.status = StepStatus::Cancelled);
        }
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
                turns_before: count(begun - open.len()),
                items: group.items.take(),
                held,
                ..Group::default()
            };
        }
        self.facts.agenda.promised += self.promised_by(step);
    }

    /// A group or loop that had begun before a retry continues where it was.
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

    /// The parts of a loop that were opened again continue as far as it has places for them.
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
        while let Some(group) = self.facts.groups.get_mut(&step)
            && !group.is_stopped
            && (group.open as usize).saturating_sub(group.held.len()) < places
            && let Some(part) = group.held.pop_front()
        {
            self.admit(part, at);
        }
    }

    /// Counts anew what depends on the statuses of the steps of a part.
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

/// The steps of a list that start over: one walk along its edges, from those that did not end well.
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
            if steps[position].status == StepStatus::Skipped {
                over.push(*dependent);
            }
        }
    }
    over
}
