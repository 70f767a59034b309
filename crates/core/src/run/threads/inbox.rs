//! Tracks which messages the run that a thread is executing (its current *turn*) has received through inbox calls.
//!
//! Each message is itself a run, which waits in the thread's queue (its *line*) and *joins* the turn that wants it. A
//! message is *taken* once the turn records `messages_taken` for it. It is *delivered* only while the call that took it
//! still counts. If the function cancels that call, for example, the call *returns* its messages unread. The difference
//! matters when the turn completes: a delivered message is done, while any other is left for a later turn, so that no
//! message is lost.
//!
//! Architecture Invariant: the turn's journal alone says which messages it has. A run that has joined the turn, and
//! that no `messages_taken` names, keeps its place in the line.

use std::collections::{BTreeMap, BTreeSet};

use crate::event::{AddedCall, CallKind, Guard, INBOX};
use crate::ids::{RunId, StepIndex};
use crate::plan::Delivery;
use crate::run::state::workflows::CallState;
use crate::run::{Run, StepState, StepStatus};
use crate::time::Timestamp;

/// The inbox calls of a run.
#[derive(Clone, Debug, Default, PartialEq)]
pub(in crate::run) struct Inbox {
    /// The calls that wait for messages.
    pub(super) gathering: BTreeSet<StepIndex>,
    /// The messages of each call that has received some and has not returned them.
    held: BTreeMap<StepIndex, Vec<RunId>>,
    /// All messages that any call has received. A message that was returned and taken again is listed twice.
    taken: Vec<RunId>,
    /// When the latest taken message was sent.
    pub(super) latest: Timestamp,
}

impl Inbox {
    /// The inbox of a run that has made no inbox call.
    pub(in crate::run) const EMPTY: Self = Self {
        gathering: BTreeSet::new(),
        held: BTreeMap::new(),
        taken: Vec::new(),
        latest: Timestamp(0),
    };

    /// The calls that wait for messages.
    pub(in crate::run) fn waiting_calls(&self) -> impl Iterator<Item = StepIndex> {
        self.gathering.iter().copied()
    }

    /// The calls that have received messages and have not returned them.
    pub(in crate::run) fn calls_with_messages(&self) -> impl Iterator<Item = StepIndex> {
        self.held.keys().copied()
    }

    /// Whether this call has received messages and has not returned them.
    pub(in crate::run) fn has_messages(&self, step: StepIndex) -> bool {
        self.held.contains_key(&step)
    }

    /// The fold of `messages_taken`. `latest` is when the last of these messages was sent.
    pub(in crate::run) fn take_messages(
        &mut self,
        step: StepIndex,
        runs: &[RunId],
        latest: Timestamp,
    ) {
        self.taken.extend(runs);
        self.held.insert(step, runs.to_vec());
        self.latest = self.latest.max(latest);
    }

    /// The fold of `messages_returned`.
    pub(in crate::run) fn return_messages(&mut self, step: StepIndex) {
        self.held.remove(&step);
    }
}

/// Removes duplicates, and keeps the order of first appearance.
fn each_once(runs: impl Iterator<Item = RunId>) -> Vec<RunId> {
    let mut seen = BTreeSet::new();
    runs.filter(|run| seen.insert(*run)).collect()
}

impl Run {
    /// The runs whose messages this turn has taken from its thread, also before a retry. They end as the turn does.
    pub fn taken_messages(&self) -> Vec<RunId> {
        each_once(self.facts.workflows.inbox.taken.iter().copied())
    }

    /// The taken messages that reached the turn's function or an agent, through a call that still counts.
    pub fn delivered_messages(&self) -> Vec<RunId> {
        let held = self.facts.workflows.inbox.held.iter();
        let delivered = held.filter(|(step, _)| self.still_counts(**step));
        each_once(delivered.flat_map(|(_, runs)| runs.iter().copied()))
    }

    /// Whether the step takes messages, for a function or for an agent.
    pub fn is_inbox(&self, step: StepIndex) -> bool {
        match self.recorded_call(step) {
            Some(call) => call.kind == CallKind::Wait && call.target.as_str() == INBOX,
            None => self.facts.graph.call(step).is_some_and(AddedCall::is_inbox),
        }
    }

    /// Whether the step has completed and its work is part of the run's outcome. That ends when a retry leaves the step
    /// behind, another call replaces it, or the agent that it worked for fails.
    pub(in crate::run) fn still_counts(&self, step: StepIndex) -> bool {
        let is_replaced = |step| self.call_state(step).is_some_and(CallState::is_lifted);
        let has_failed_driver = |step| {
            let driven = self.facts.graph.call(step).and(self.added_by(step));
            let status = driven.and_then(|driven| self.status_of(driven));
            matches!(status, Some(StepStatus::Failed | StepStatus::Cancelled))
        };
        // Replacing or failing anything that encloses the step discards its work too. That includes the local calls in
        // which it was made, which are not its parents in the graph.
        let around = self.outward_steps(step);
        let mut around = around.flat_map(|step| self.callers(step).chain([step]));
        self.status_of(step) == Some(StepStatus::Completed)
            // After a retry, the address may lead to a newer step.
            && self.find(&self.name_of(step)) == Some(step)
            && !around.any(|step| is_replaced(step) || has_failed_driver(step))
    }

    /// How strictly a recorded call is protected from being repeated by changed code. An inbox call is protected only
    /// if it has received messages.
    pub(in crate::run) fn guard_of(&self, step: StepIndex) -> Guard {
        let has_messages = || {
            // A fork takes no messages itself, and has them only in the output that it copied from its source.
            let is_held = self.is_kept(step) || self.facts.workflows.inbox.has_messages(step);
            is_held
                && self
                    .output(step)
                    .is_some_and(|list| list.size() > "[]".len())
        };
        // A tool may have got a stricter declaration between the call and its start.
        let has_begun_once = || {
            let delivery = self.step(step).and_then(StepState::recorded_delivery);
            delivery == Some(Delivery::AtMostOnce) || self.reconcile(step).is_some()
        };
        match self.recorded_call(step) {
            Some(_) if self.is_made_at_most_once(step) => Guard::AtMostOnce,
            Some(call) if call.kind == CallKind::Tool && call.has_effect() && has_begun_once() => {
                Guard::AtMostOnce
            }
            Some(call) if call.kind != CallKind::Wait => call.guard,
            Some(_) if self.is_inbox(step) && has_messages() => Guard::AtMostOnce,
            Some(_) | None => Guard::Ignored,
        }
    }

    /// Updates the set of waiting inbox calls after an event has changed the status of a step.
    pub(in crate::run) fn track_inbox(&mut self, step: StepIndex) {
        let is_inbox = self.has_thread_record() && self.is_inbox(step);
        let Some(state) = self.step(step).filter(|_| is_inbox) else {
            return;
        };
        let is_waiting = state.status == StepStatus::Waiting;
        let until = state.until;
        let inbox = &mut self.facts.workflows.inbox;
        if is_waiting {
            inbox.gathering.insert(step);
            // A call that waits again no longer has the messages of its earlier attempt.
            inbox.held.remove(&step);
            // Take the deadline off the run's timers, which would end the step without its messages. The call is ended
            // by a last look into the line instead, which may still find some.
            if let Some(until) = until {
                self.facts.agenda.deadlines.remove(&(until, step));
            }
        } else {
            inbox.gathering.remove(&step);
            self.live.functions.looks.remove(&step);
        }
    }

    /// Folds a user's request to skip the wait of an inbox call. The call then looks into the line at once, and takes
    /// the messages that are there.
    pub(in crate::run) fn hurry_inbox(&mut self, step: StepIndex) {
        self.change(step, |state| state.until = None);
        self.live.functions.looks.remove(&step);
    }
}
