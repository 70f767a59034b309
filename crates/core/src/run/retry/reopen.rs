//! A new round of an ended run: what is done is kept, the rest starts over.
//!
//! A step that must not be repeated and whose outcome is unknown is named by the user: it starts over, or
//! counts as done with the output that the user gives.
//!
//! ```text
//!   reopen_part   what was not done starts over, at every depth; nothing begins yet
//!   admit         a part begins: the run itself at once, an item when its loop has a place for it
//! ```

use std::collections::{BTreeSet, VecDeque};

use crate::cause::Cause;
use crate::event::{Event, Fact, Restart};
use crate::ids::{Address, PartIndex, Round, StepIndex};
use crate::limits::Limits;
use crate::plan::{Body, Delivery, Plan, Repeat, Step};
use crate::run::state::part::{Group, Progress};
use crate::run::{Phase, Rejected, RetryOptions, Run, StepState, StepStatus};
use crate::time::Timestamp;
use crate::tool::ErrorKind;

impl Run {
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
            let is_unanswered = self.step(step)?.is_unanswered;
            is_unanswered.then_some((step, definition))
        })
    }

    /// The steps that did not come to a good end and start over with a retry. What has failed inside of a
    /// step that is done counts no more.
    pub(in crate::run) fn starting_over(&self) -> Vec<StepIndex> {
        let plan = self.plan.as_deref();
        let mut parts = vec![PartIndex(0)];
        let (mut over, stale) = (Vec::new(), self.stale_steps(None));
        while let Some((first, body)) = parts
            .pop()
            .and_then(|part| self.graph.steps_of(plan?, part))
        {
            for offset in 0..body.steps.len() {
                let step = first.plus(StepIndex::from_position(offset));
                let has_failed = self.step(step).is_some_and(starts_over)
                    || (step == StepIndex(0) && self.has_failed_items());
                over.extend(has_failed.then_some(step));
                if stale.contains_key(&step) {
                    parts.extend(
                        self.graph
                            .inside(step)
                            .iter()
                            .filter(|_| !self.is_agent(step)),
                    );
                } else if has_failed {
                    parts.extend(self.open_parts(step));
                }
            }
        }
        over.sort_unstable();
        over
    }

    /// The items or turns of a step that had not come to a good end.
    fn open_parts(&self, step: StepIndex) -> impl Iterator<Item = PartIndex> {
        let parts = self.graph.inside(step).iter().copied();
        parts.filter(|part| !self.part(*part).is_completed())
    }

    /// Whether the run failed because of its plan or input, so that a retry would fail again.
    pub fn fails_again(&self) -> bool {
        let failed = self.first_failure().and_then(|step| self.step(step));
        let error = failed.and_then(|state| state.error.as_ref());
        error.is_some_and(|error| {
            // A retry gives a loop all its turns again.
            error.cause() != Cause::OutOfTurns
                && matches!(
                    error.kind,
                    ErrorKind::InvalidInput | ErrorKind::Expression | ErrorKind::Permanent
                )
        })
    }

    /// The releases of the steps that a retry repeats, and the ends of those that it assumes to be done.
    ///
    /// # Errors
    /// When the options name other steps than those that start over, or lack one of unknown outcome.
    pub(in crate::run) fn assumed(
        &self,
        options: &RetryOptions,
        limits: &Limits,
    ) -> Result<Vec<Fact>, Rejected> {
        let refuse = |problem: String| Err(Rejected::RetryOptions(problem));
        let over = self.starting_over();
        let (mut assumed, releasing) = self.released_by(&options.repeat, &over);
        for id in &options.repeat {
            if options.assume.contains_key(id) {
                return refuse(format!("step {id:?} is in \"assume\" and in \"repeat\""));
            }
            if !self.find(id).is_some_and(|step| releasing.contains(&step)) {
                self.named(id, &over)?;
            }
        }
        for (id, output) in &options.assume {
            let (step, state) = self.named(id, &over)?;
            if let Err(error) = self.check_value("output", output, limits) {
                return refuse(format!("step {id:?}: {}", error.message));
            }
            let event = Event::StepCompleted {
                output: output.clone(),
                duration_us: 0,
            };
            assumed.push(event.of(step, state.attempt));
        }
        let is_named = |id: &str| options.repeat.contains(id) || options.assume.contains_key(id);
        let unnamed: Vec<Address> = self
            .unknown_outcomes()
            .filter(|step| !is_named(step.as_str()))
            .collect();
        match unnamed.is_empty() {
            true => Ok(assumed),
            false => Err(Rejected::OutcomeUnknown(unnamed)),
        }
    }

    /// The releases that these names cause, and the named steps that cause any. A group or loop stands for the steps in
    /// it.
    fn released_by(
        &self,
        names: &BTreeSet<String>,
        over: &[StepIndex],
    ) -> (Vec<Fact>, BTreeSet<StepIndex>) {
        let named: BTreeSet<_> = names.iter().filter_map(|id| self.find(id)).collect();
        let (mut releases, mut releasing) = (Vec::new(), BTreeSet::new());
        for step in self.releasable(None, over) {
            let around =
                Vec::from_iter(self.outward_steps(step).filter(|step| named.contains(step)));
            releases.extend((!around.is_empty()).then(|| self.release_of(step)));
            releasing.extend(around);
        }
        (releases, releasing)
    }

    /// The call with this address, if it has been tried and is among the steps that start over.
    fn named(
        &self,
        address: &str,
        over: &[StepIndex],
    ) -> Result<(StepIndex, &StepState), Rejected> {
        let refuse = |problem: String| Err(Rejected::RetryOptions(problem));
        let found = self.find(address);
        let Some((step, state)) = found.and_then(|step| Some((step, self.step(step)?))) else {
            return refuse(format!("unknown step {address:?}"));
        };
        if !self.definition(step).is_some_and(Step::is_call) {
            return refuse(format!(
                "step {address:?} does not call a tool; name the steps that do"
            ));
        }
        if state.attempt.0 > 0 && over.binary_search(&step).is_ok() {
            return Ok((step, state));
        }
        refuse(format!(
            "step {address:?} is {} after {} attempts; only failed and cancelled steps that were tried \
             can be named",
            state.status.as_str(),
            state.attempt
        ))
    }

    /// Opens the run for another round. Failed and cancelled steps start over, and so do skipped
    /// ones that depend on one of those, however far behind.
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
        self.started_at = self.started_at.or((!self.is_queued()).then_some(at));
        self.ledger.reopen();
        self.ready.clear();
        self.unsettled.clear();
        self.reset_stale(&plan, ended, restart);
        self.reopen_part(&plan, PartIndex(0), ended);
        self.admit(PartIndex(0), at);
    }

    /// Takes the end of the run back. Returns the last round in which its steps have run.
    pub(in crate::run) fn open_round(&mut self, round: Round, at: Timestamp) -> Round {
        let ended = self.undos.work_round.take().unwrap_or(self.round);
        self.round = round;
        self.reopened_at = Some(at);
        self.begin_queuing();
        self.result = None;
        self.error = None;
        self.failure = None;
        self.completed_at = None;
        ended
    }

    /// Opens a part: what is done in it is kept. Nothing of it begins before it is admitted.
    fn reopen_part(&mut self, plan: &Plan, index: PartIndex, ended: Round) {
        let Some((first, body)) = self.graph.steps_of(plan, index) else {
            return;
        };
        let range = first.position()..first.position() + body.steps.len();
        let Some(states) = self.steps.get(range) else {
            return;
        };
        let over = to_start_over(body, states);
        for offset in over {
            let step = first.plus(offset);
            let has_begun = self.groups.contains_key(&step);
            self.change(step, |state| *state = state.reopened(ended, has_begun));
            self.agents.start_over(step);
            match has_begun {
                true => self.reopen_group(plan, step, ended),
                false => self.signals.ask_again(step),
            }
        }
        self.recount(index, first, body);
    }

    /// Opens the parts of a step that had not come to a good end; its turns count anew.
    fn reopen_group(&mut self, plan: &Plan, step: StepIndex, ended: Round) {
        self.reopen_slices(step);
        let open: VecDeque<PartIndex> = self.open_parts(step).collect();
        for part in &open {
            self.reopen_part(plan, *part, ended);
        }
        let begun = self.graph.inside(step).len();
        if let Some(group) = self.groups.get_mut(&step) {
            let count = |parts: usize| u32::try_from(parts).unwrap_or(u32::MAX);
            *group = Group {
                open: count(open.len()),
                turns_before: count(begun - open.len()),
                items: group.items.take(),
                held: open,
                ..Group::default()
            };
        }
        self.promised += self.promised_by(step);
    }

    /// What can begin in a part that was opened again does so.
    pub(in crate::run) fn admit(&mut self, index: PartIndex, at: Timestamp) {
        let Some(plan) = self.plan.clone() else {
            return;
        };
        let Some((first, body)) = self.graph.steps_of(&plan, index) else {
            return;
        };
        if let Some(part) = self.parts.get_mut(index.0 as usize) {
            part.is_held = false;
        }
        for offset in 0..body.steps.len() {
            let step = first.plus(StepIndex::from_position(offset));
            let free = self.step(step).filter(|state| state.blocked_by == 0);
            match free.map(|state| state.status) {
                Some(StepStatus::Pending) => self.release(step),
                Some(StepStatus::Running) => self.resume_group(step, at),
                _ => {}
            }
        }
        // All of its steps may have been assumed to be done meanwhile.
        self.close_part(index);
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
        while let Some(group) = self.groups.get_mut(&step)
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
        if let Some(part) = self.parts.get_mut(index.0 as usize) {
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

fn starts_over(state: &StepState) -> bool {
    matches!(state.status, StepStatus::Failed | StepStatus::Cancelled)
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
