//! What a turn knows of the messages that it has taken from its thread, and the fold of that.
//!
//! Architecture Invariant: the turn's journal alone says which messages it has. A run that has joined the turn, and
//! that no `messages_taken` names, keeps its place in the line.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::Deserialize;

use super::workflows::CallState;
use crate::event::{AddedCall, CallKind, Guard, INBOX};
use crate::ids::{Attempt, RunId, StepIndex};
use crate::json::Json;
use crate::limits::GATHERED_MESSAGES;
use crate::plan::parse_duration;
use crate::run::{Run, StepStatus};
use crate::time::Timestamp;
use crate::tool::ToolError;

/// The inbox calls of a run.
#[derive(Clone, Debug, Default, PartialEq)]
pub(in crate::run) struct Inbox {
    /// The calls that wait.
    pub(in crate::run) gathering: BTreeSet<StepIndex>,
    /// The messages of each call that has got some, and has not returned them.
    pub(in crate::run) held: BTreeMap<StepIndex, Vec<RunId>>,
    /// All messages that a call has ever got, some more than once.
    taken: Vec<RunId>,
    /// When the latest of them was sent.
    pub(in crate::run) latest: Timestamp,
}

/// When the live actor looks into the line again for a call. For a call without this, it does so at once.
#[derive(Clone, Copy, Debug)]
pub(in crate::run) struct NextLook {
    pub(in crate::run) attempt: Attempt,
    pub(in crate::run) at: Timestamp,
    /// Whether the last look has no response yet.
    pub(in crate::run) is_open: bool,
}

/// How long a call gathers.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::run) struct InboxTerms {
    pub(in crate::run) quiet: Option<Duration>,
    pub(in crate::run) within: Option<Duration>,
    pub(in crate::run) limit: Option<usize>,
}

impl InboxTerms {
    /// Reads them from what a function waits for.
    pub(in crate::run) fn read(wait: &Json) -> Result<Self, String> {
        #[derive(Deserialize)]
        #[serde(deny_unknown_fields)]
        struct Wait {
            inbox: Written,
        }
        #[derive(Deserialize)]
        #[serde(deny_unknown_fields)]
        struct Written {
            quiet: Option<String>,
            within: Option<String>,
            limit: Option<usize>,
        }
        let Wait { inbox } = serde_json::from_str(wait.as_str()).map_err(|it| it.to_string())?;
        let time = |text: Option<String>| text.as_deref().map(parse_duration).transpose();
        let (quiet, within, limit) = (time(inbox.quiet)?, time(inbox.within)?, inbox.limit);
        if quiet.is_some() && within.is_none() {
            return Err("quiet needs within, since the messages may never pause".to_owned());
        }
        match limit.filter(|limit| !(1..=GATHERED_MESSAGES).contains(limit)) {
            Some(limit) => Err(format!(
                "the limit is {limit}, and must be from 1 to {GATHERED_MESSAGES}"
            )),
            None => Ok(Self {
                quiet,
                within,
                limit,
            }),
        }
    }
}

impl Inbox {
    pub(super) const EMPTY: Self = Self {
        gathering: BTreeSet::new(),
        held: BTreeMap::new(),
        taken: Vec::new(),
        latest: Timestamp(0),
    };
}

fn each_once(runs: impl Iterator<Item = RunId>) -> Vec<RunId> {
    let mut seen = BTreeSet::new();
    runs.filter(|run| seen.insert(*run)).collect()
}

impl Run {
    /// The runs whose messages it has taken from its thread, in any round. They end as it does.
    pub fn taken_messages(&self) -> Vec<RunId> {
        each_once(self.facts.workflows.inbox.taken.iter().copied())
    }

    /// Those of them that its function or an agent has got, by a call that still counts.
    pub fn delivered_messages(&self) -> Vec<RunId> {
        let held = self.facts.workflows.inbox.held.iter();
        let delivered = held.filter(|(step, _)| self.still_counts(**step));
        each_once(delivered.flat_map(|(_, runs)| runs.iter().copied()))
    }

    /// Refuses `what` in a run without a thread.
    pub(in crate::run) fn check_thread(&self, what: &str) -> Result<(), ToolError> {
        match self.has_thread_record() {
            true => Ok(()),
            false => Err(ToolError::invalid_input(format!(
                "{what} needs a thread, and this run has none; declare `thread` for its workflow"
            ))),
        }
    }

    /// Whether the step takes messages, for a function or for an agent.
    pub fn is_inbox(&self, step: StepIndex) -> bool {
        match self.recorded_call(step) {
            Some(call) => call.kind == CallKind::Wait && call.target.as_str() == INBOX,
            None => self.facts.graph.call(step).is_some_and(AddedCall::is_inbox),
        }
    }

    /// Whether the step has completed, and what it has done is a part of the run's outcome. It is not once a retry has
    /// left it behind, another call has taken its place, or the agent that it has worked for has failed.
    pub(in crate::run) fn still_counts(&self, step: StepIndex) -> bool {
        let is_replaced = |step| self.call_state(step).is_some_and(CallState::is_lifted);
        let is_in_vain = |step| {
            let driven = self.facts.graph.call(step).and(self.added_by(step));
            let status = driven.and_then(|driven| self.status_of(driven));
            matches!(status, Some(StepStatus::Failed | StepStatus::Cancelled))
        };
        let around = self.outward_steps(step);
        let mut around = around.flat_map(|step| self.callers(step).chain([step]));
        self.status_of(step) == Some(StepStatus::Completed)
            && self.find(&self.name_of(step)) == Some(step)
            && !around.any(|step| is_replaced(step) || is_in_vain(step))
    }

    /// What the guard makes of a recorded call. That of an inbox call depends on whether it has had messages.
    pub(in crate::run) fn guard_of(&self, step: StepIndex) -> Guard {
        let has_messages = || {
            let is_held = self.is_kept(step) || self.facts.workflows.inbox.held.contains_key(&step);
            is_held
                && self
                    .output(step)
                    .is_some_and(|list| list.size() > "[]".len())
        };
        match self.recorded_call(step) {
            Some(call) if call.kind != CallKind::Wait => call.guard,
            Some(_) if self.is_inbox(step) && has_messages() => Guard::AtMostOnce,
            Some(_) | None => Guard::Ignored,
        }
    }

    /// When the next look into the line is due, of each call that gathers.
    pub(in crate::run) fn next_looks(&self) -> impl Iterator<Item = Timestamp> {
        let gathering = self.facts.workflows.inbox.gathering.iter();
        gathering.filter(|_| !self.is_paused()).filter_map(|step| {
            let (state, look) = (self.step(*step)?, self.live.functions.looks.get(step));
            let look = look.filter(|look| look.attempt == state.attempt);
            Some(look.map_or(state.attempted_at, |look| look.at))
        })
    }

    /// The fold of a step that has moved, if it is an inbox call.
    pub(in crate::run) fn track_inbox(&mut self, step: StepIndex) {
        let is_inbox = self.has_thread_record() && self.is_inbox(step);
        let Some(state) = self.step(step).filter(|_| is_inbox) else {
            return;
        };
        let (is_waiting, until) = (state.status == StepStatus::Waiting, state.until);
        let inbox = &mut self.facts.workflows.inbox;
        if is_waiting {
            inbox.gathering.insert(step);
            inbox.held.remove(&step);
            // Its time does not end it: a last look does.
            if let Some(until) = until {
                self.facts.agenda.deadlines.remove(&(until, step));
            }
        } else {
            inbox.gathering.remove(&step);
            self.live.functions.looks.remove(&step);
        }
    }

    /// The fold of a skipped timer: the call takes what is there.
    pub(in crate::run) fn hurry_inbox(&mut self, step: StepIndex) {
        self.change(step, |state| state.until = None);
        self.live.functions.looks.remove(&step);
    }

    /// The fold of `messages_taken`.
    pub(in crate::run) fn take_messages(&mut self, step: StepIndex, runs: &[RunId], at: Timestamp) {
        let inbox = &mut self.facts.workflows.inbox;
        inbox.taken.extend(runs);
        inbox.held.insert(step, runs.to_vec());
        inbox.latest = inbox.latest.max(at);
    }
}
