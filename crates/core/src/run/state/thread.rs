//! What a run knows of its thread, and the fold of that.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::concurrency::thread::{Handover, Sent, SentAnswer, Thread};
use crate::ids::{Attempt, RunId, StepIndex};
use crate::json::Json;
use crate::model::Grounds;
use crate::run::{Phase, Run, StepStatus};
use crate::time::Timestamp;

/// The facts of a run that is a message for a thread, or a fork of one.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::run) struct TurnFacts {
    pub(in crate::run) thread: Arc<Thread>,
    /// Whether it has been admitted in any round.
    pub(in crate::run) is_admitted: bool,
    /// What it got then. Its values may be references.
    pub(in crate::run) handover: Handover,
    pub(in crate::run) new_state: Option<Json>,
    /// Whether it only replaces the state.
    pub(in crate::run) replaces_state: bool,
    /// The turn that takes its message.
    pub(in crate::run) joined: Option<RunId>,
    /// Set if a page has sent its message.
    pub(in crate::run) sent: Option<Arc<Sent>>,
    pub(in crate::run) sent_answers: Vec<SentAnswer>,
    /// What its steps had streamed when a page stopped it. A retry forgets that.
    pub(in crate::run) stopped: BTreeMap<StepIndex, Arc<str>>,
    /// The recorded grounds of its steps, each with its attempt and the start of that.
    grounds: BTreeMap<StepIndex, (Attempt, Timestamp, Arc<Grounds>)>,
    /// The sum of their sizes.
    grounds_bytes: usize,
}

impl Run {
    pub(in crate::run) fn turn_facts(&self) -> Option<&TurnFacts> {
        self.facts.queuing.turn.as_deref()
    }

    /// The thread whose line it uses; `None` for a fork or a replay.
    pub fn thread(&self) -> Option<&Thread> {
        let turn = self.turn_facts().filter(|_| self.facts.memory.is_none());
        turn.map(|turn| &*turn.thread)
    }

    /// Whether it is a message for a thread, or a fork or a replay of one.
    pub fn has_thread_record(&self) -> bool {
        self.turn_facts().is_some()
    }

    /// The thread in which it waits for its turn, also while it is joined.
    pub fn queued_for_thread(&self) -> Option<&Thread> {
        let is_next = self.is_queued() && self.facts.queuing.open_claims == 0;
        self.thread().filter(|_| is_next)
    }

    /// Whether it has had its turn in any round.
    pub fn was_admitted(&self) -> bool {
        self.turn_facts().is_some_and(|turn| turn.is_admitted)
    }

    /// The turn that takes its message.
    pub fn joined(&self) -> Option<RunId> {
        self.turn_facts()?.joined
    }

    /// Whether it is a turn that only replaces the state. It gets no messages, and says nothing about `keep`.
    pub fn replaces_state(&self) -> bool {
        self.turn_facts().is_some_and(|turn| turn.replaces_state)
    }

    /// Set if a page has sent its message; never for a fork or a replay.
    pub fn sent(&self) -> Option<&Sent> {
        self.turn_facts()?.sent.as_deref()
    }

    /// The messages of pages that have answered its questions, oldest first.
    pub fn sent_answers(&self) -> &[SentAnswer] {
        self.turn_facts().map_or(&[], |turn| &turn.sent_answers)
    }

    /// What a step had streamed when a page stopped the turn. Until its attempt has ended, that is still its live text.
    pub fn stopped_text(&self, step: StepIndex) -> Option<&str> {
        let text = self.turn_facts()?.stopped.get(&step)?;
        (self.status_of(step) != Some(StepStatus::Running)).then_some(&**text)
    }

    /// The recorded grounds of a step's last attempt, if no other is to follow.
    pub(in crate::run) fn grounds(&self, step: StepIndex) -> Option<&Grounds> {
        let (attempt, began, grounds) = self.turn_facts()?.grounds.get(&step)?;
        let state = self.step(step)?;
        let is_over = !matches!(state.status, StepStatus::Pending | StepStatus::Running);
        (is_over && (state.attempt, state.attempted_at) == (*attempt, *began)).then_some(&**grounds)
    }

    /// The size of all recorded grounds.
    pub(in crate::run) fn grounds_bytes(&self) -> usize {
        self.turn_facts().map_or(0, |turn| turn.grounds_bytes)
    }

    /// The fold of `grounds_noted`.
    pub(in crate::run) fn keep_grounds(&mut self, step: StepIndex, grounds: Arc<Grounds>) {
        let Some((attempt, began)) = self.step(step).map(|it| (it.attempt, it.attempted_at)) else {
            return;
        };
        self.change_turn(|turn| {
            turn.grounds_bytes += grounds.size();
            let earlier = turn.grounds.insert(step, (attempt, began, grounds));
            turn.grounds_bytes -= earlier.map_or(0, |(_, _, grounds)| grounds.size());
        });
    }

    /// Whether it has the message of a page with this id, as its own or as an answer.
    pub fn has_sent(&self, id: &str) -> bool {
        self.sent().is_some_and(|sent| *sent.id == *id)
            || self.sent_answers().iter().any(|answer| *answer.id == *id)
    }

    /// What it got when it was admitted. The values may be references.
    pub fn handover(&self) -> Option<&Handover> {
        let turn = self.turn_facts().filter(|turn| turn.is_admitted);
        turn.map(|turn| &turn.handover)
    }

    /// The runs whose messages it has got as interrupted ones.
    pub fn seen_messages(&self) -> &[RunId] {
        self.turn_facts().map_or(&[], |turn| &turn.handover.seen)
    }

    /// The state that it has set, once it has completed. That may be a reference.
    pub fn new_state(&self) -> Option<&Json> {
        let turn = self.turn_facts().filter(|_| self.phase == Phase::Completed);
        turn?.new_state.as_ref()
    }

    /// The thread as the function with this step sees it; `None` for the function of a workflow that another one calls.
    /// The values may be references.
    pub fn thread_of_function(&self, code: StepIndex) -> Option<(&Thread, &Handover)> {
        let turn = self.turn_facts()?;
        (self.parent_of(code) == Some(StepIndex(0))).then_some((&turn.thread, &turn.handover))
    }

    /// What a fork or a replay takes over of its thread, with whole values.
    pub(in crate::run) fn thread_record(&self) -> Option<(Arc<Thread>, Handover)> {
        let turn = self.turn_facts()?;
        let whole = |value: &Option<Json>| self.payload(value.as_ref()?).cloned();
        let handover = Handover {
            state: whole(&turn.handover.state),
            interrupted: whole(&turn.handover.interrupted),
            seen: Vec::new(),
        };
        Some((turn.thread.clone(), handover))
    }

    pub(in crate::run) fn change_turn(&mut self, change: impl FnOnce(&mut TurnFacts)) {
        if let Some(turn) = &mut self.facts.queuing.turn {
            change(turn);
        }
    }

    /// The fold of `run_addressed`.
    pub(in crate::run) fn address_to(&mut self, thread: &Arc<Thread>) {
        self.facts.queuing.turn = Some(Box::new(TurnFacts {
            thread: thread.clone(),
            is_admitted: false,
            handover: Handover::default(),
            new_state: None,
            replaces_state: false,
            joined: None,
            sent: None,
            sent_answers: Vec::new(),
            stopped: BTreeMap::new(),
            grounds: BTreeMap::new(),
            grounds_bytes: 0,
        }));
        self.facts.queuing.needs_turn = self.thread().is_some();
    }

    /// The fold of `turn_admitted`.
    pub(in crate::run) fn begin_turn(&mut self, state: Option<&Json>, at: Timestamp) {
        self.change_turn(|turn| {
            if !std::mem::replace(&mut turn.is_admitted, true) {
                turn.handover.state = state.cloned();
            }
        });
        self.facts.queuing.needs_turn = false;
        self.note_place(at);
    }

    /// The fold of the `message_sent` of a step.
    pub(in crate::run) fn note_sent_answer(&mut self, step: StepIndex, sent: &Sent) {
        let answer = self.facts.signals.sent_to(step).map(|given| SentAnswer {
            step,
            id: sent.id.clone(),
            steps_before: self.steps.len(),
            data: given.data.clone(),
        });
        self.change_turn(|turn| turn.sent_answers.extend(answer));
    }

    /// The fold of `state_set`.
    pub(in crate::run) fn set_state(&mut self, state: Option<&Json>) {
        let is_of_request = self.phase == Phase::Pending;
        self.change_turn(|turn| {
            turn.new_state = state.cloned();
            turn.replaces_state |= is_of_request;
        });
    }
}
