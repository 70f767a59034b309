//! What a run remembers about its thread.
//!
//! Each message for a thread is a run, which waits in the thread's queue (its *line*). When it is admitted as the next
//! *turn*, it records the `Handover`: the thread's state, and the messages of interrupted turns. A retry, a fork or a
//! replay therefore sees the same values, however far the thread has moved on. The run also records the state that it
//! leaves behind, which takes effect only if it completes.
//!
//! The rest is what a chat page needs to show the turn again after a reload: the page's own messages, the text that had
//! streamed when the page stopped the turn, and the *grounds* of each answer, that is, the model's reasoning and the
//! sources that it cited.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::concurrency::thread::{Handover, Sent, SentAnswer, Thread};
use crate::ids::{Attempt, RunId, StepIndex};
use crate::json::Json;
use crate::model::Grounds;
use crate::run::{Run, StepStatus};
use crate::time::Timestamp;
use crate::tool::ToolError;

/// The facts of a run that is a message for a thread, or a fork of such a run.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::run) struct TurnFacts {
    thread: Arc<Thread>,
    /// Whether the run was ever admitted, also before a retry.
    pub(super) is_admitted: bool,
    /// What the run got when it was first admitted. The values may be references to payloads.
    pub(super) handover: Handover,
    /// The state that the run leaves to the thread if it completes.
    pub(super) new_state: Option<Json>,
    /// Whether the run only replaces the thread's state.
    pub(super) replaces_state: bool,
    /// The turn that this run has joined, because that turn wants its message.
    pub(super) joined: Option<RunId>,
    /// Set if a chat page sent the message.
    pub(super) sent: Option<Arc<Sent>>,
    sent_answers: Vec<SentAnswer>,
    /// The text that each step had streamed when a page stopped the turn. A retry forgets it.
    stopped_texts: BTreeMap<StepIndex, Arc<str>>,
    grounds: BTreeMap<StepIndex, AttemptGrounds>,
    /// The total size of `grounds`.
    grounds_bytes: usize,
}

/// The reasoning and the sources of a model's answer, with the attempt that they belong to.
#[derive(Clone, Debug, PartialEq)]
struct AttemptGrounds {
    attempt: Attempt,
    /// When that attempt began.
    attempted_at: Timestamp,
    grounds: Arc<Grounds>,
}

impl TurnFacts {
    pub(super) fn new(thread: Arc<Thread>) -> Self {
        Self {
            thread,
            is_admitted: false,
            handover: Handover::default(),
            new_state: None,
            replaces_state: false,
            joined: None,
            sent: None,
            sent_answers: Vec::new(),
            stopped_texts: BTreeMap::new(),
            grounds: BTreeMap::new(),
            grounds_bytes: 0,
        }
    }

    /// The thread's state at the start of the turn. It may be a reference to a payload.
    pub(in crate::run) fn initial_state(&self) -> Option<&Json> {
        self.handover.state.as_ref()
    }

    /// The state that the turn has set so far. It may be a reference to a payload.
    pub(in crate::run) fn new_state(&self) -> Option<&Json> {
        self.new_state.as_ref()
    }
}

impl Run {
    /// What the run knows of its thread, if it has one or is a fork of a run that had one.
    pub(in crate::run) fn turn_facts(&self) -> Option<&TurnFacts> {
        self.facts.turn.as_deref()
    }

    /// The thread whose line the run uses; `None` for a fork or a replay.
    pub fn thread(&self) -> Option<&Thread> {
        // Only a fork or a replay has a `memory` of a source run.
        let turn = self.turn_facts().filter(|_| self.facts.memory.is_none());
        turn.map(|turn| &*turn.thread)
    }

    /// Whether the run is a message for a thread, or a fork or a replay of such a run.
    pub fn has_thread_record(&self) -> bool {
        self.turn_facts().is_some()
    }

    /// Refuses `what` in a run without a thread.
    pub(in crate::run) fn check_thread(&self, what: &str) -> Result<(), ToolError> {
        if self.has_thread_record() {
            return Ok(());
        }
        Err(ToolError::invalid_input(format!(
            "{what} needs a thread, and this run has none; declare `thread` for its workflow"
        )))
    }

    /// The thread in which the run waits for its turn. A joined run still counts as waiting.
    pub fn queued_for_thread(&self) -> Option<&Thread> {
        // A run must first get a permit of each of its concurrency keys, and only then waits for its turn.
        let needs_only_turn = self.is_queued() && self.facts.queuing.open_claims == 0;
        self.thread().filter(|_| needs_only_turn)
    }

    /// Whether the thread has ever admitted the run, also before a retry.
    pub fn was_admitted(&self) -> bool {
        self.turn_facts().is_some_and(|turn| turn.is_admitted)
    }

    /// The turn that this run has joined, because that turn wants its message.
    pub fn joined(&self) -> Option<RunId> {
        self.turn_facts()?.joined
    }

    /// Whether the run is a turn that only replaces the state. Such a turn gets no messages, and does not change how
    /// long the thread is retained (its `keep`).
    pub fn replaces_state(&self) -> bool {
        self.turn_facts().is_some_and(|turn| turn.replaces_state)
    }

    /// Set if a chat page sent the run's message; never for a fork or a replay.
    pub fn sent(&self) -> Option<&Sent> {
        self.turn_facts()?.sent.as_deref()
    }

    /// The messages with which chat pages have answered the run's questions, oldest first.
    pub fn sent_answers(&self) -> &[SentAnswer] {
        self.turn_facts().map_or(&[], |turn| &turn.sent_answers)
    }

    /// Whether the run has a page's message with this id, as its own message or as an answer.
    pub fn has_sent(&self, id: &str) -> bool {
        self.sent().is_some_and(|sent| *sent.id == *id)
            || self.sent_answers().iter().any(|answer| *answer.id == *id)
    }

    /// The text that a step had streamed when a page stopped the turn. It is `None` until the attempt has ended,
    /// because the text is still live then.
    pub fn stopped_text(&self, step: StepIndex) -> Option<&str> {
        let text = self.turn_facts()?.stopped_texts.get(&step)?;
        (self.status_of(step) != Some(StepStatus::Running)).then_some(&**text)
    }

    /// The recorded reasoning and sources of a step's last attempt, unless the step is pending or running.
    pub(in crate::run) fn grounds(&self, step: StepIndex) -> Option<&Grounds> {
        let noted = self.turn_facts()?.grounds.get(&step)?;
        let state = self.step(step)?;
        let is_over = !matches!(state.status, StepStatus::Pending | StepStatus::Running);
        // The number alone does not identify an attempt, since one that its tool refused passes its number on.
        let is_last = state.attempt == noted.attempt && state.attempted_at == noted.attempted_at;
        (is_over && is_last).then_some(&*noted.grounds)
    }

    /// The size of all recorded reasoning and sources, in bytes.
    pub(in crate::run) fn grounds_bytes(&self) -> usize {
        self.turn_facts().map_or(0, |turn| turn.grounds_bytes)
    }

    /// What the run got when it was admitted. The values may be references to payloads.
    pub fn handover(&self) -> Option<&Handover> {
        let turn = self.turn_facts().filter(|turn| turn.is_admitted);
        turn.map(|turn| &turn.handover)
    }

    /// The interrupted runs whose messages this run got when it was admitted.
    pub fn seen_messages(&self) -> &[RunId] {
        self.turn_facts().map_or(&[], |turn| &turn.handover.seen)
    }

    /// The state that the run has set, once it has completed or cleans up. It may be a reference to a payload.
    pub fn new_state(&self) -> Option<&Json> {
        let turn = self.turn_facts().filter(|_| self.only_cleans_up());
        turn?.new_state()
    }

    /// The thread as the function with this step sees it; `None` for the function of a workflow that another one calls.
    /// The values may be references to payloads.
    pub fn thread_of_function(&self, code: StepIndex) -> Option<(&Thread, &Handover)> {
        let turn = self.turn_facts()?;
        (self.parent_of(code) == Some(StepIndex(0))).then_some((&turn.thread, &turn.handover))
    }

    /// What a fork or a replay copies of the run's thread, with the payloads loaded.
    pub(in crate::run) fn thread_record(&self) -> Option<(Arc<Thread>, Handover)> {
        let turn = self.turn_facts()?;
        let loaded = |value: &Option<Json>| self.payload(value.as_ref()?).cloned();
        let handover = Handover {
            state: loaded(&turn.handover.state),
            interrupted: loaded(&turn.handover.interrupted),
            seen: Vec::new(),
            earlier_turns: turn.handover.earlier_turns.clone(),
        };
        Some((turn.thread.clone(), handover))
    }

    /// Changes the facts of a run that has a thread, and does nothing in any other run.
    pub(super) fn change_turn(&mut self, change: impl FnOnce(&mut TurnFacts)) {
        if let Some(turn) = &mut self.facts.turn {
            change(turn);
        }
    }

    /// The fold of `grounds_noted`. They replace the grounds of an earlier attempt.
    pub(in crate::run) fn keep_grounds(&mut self, step: StepIndex, grounds: Arc<Grounds>) {
        let Some(state) = self.step(step) else {
            return;
        };
        let noted = AttemptGrounds {
            attempt: state.attempt,
            attempted_at: state.attempted_at,
            grounds,
        };
        self.change_turn(|turn| {
            turn.grounds_bytes += noted.grounds.size();
            if let Some(earlier) = turn.grounds.insert(step, noted) {
                turn.grounds_bytes -= earlier.grounds.size();
            }
        });
    }

    /// The fold of `text_stopped`.
    pub(in crate::run) fn keep_stopped_text(&mut self, step: StepIndex, text: Arc<str>) {
        self.change_turn(|turn| {
            turn.stopped_texts.insert(step, text);
        });
    }

    /// The fold of a retry, which makes the stopped calls again.
    pub(in crate::run) fn forget_stopped_texts(&mut self) {
        self.change_turn(|turn| turn.stopped_texts.clear());
    }

    /// The fold of a step's `message_sent`: a page has answered the step's question.
    pub(in crate::run) fn note_sent_answer(&mut self, step: StepIndex, sent: &Sent) {
        let answer = self.facts.signals.sent_to(step).map(|given| SentAnswer {
            step,
            id: sent.id.clone(),
            steps_before: self.steps.len(),
            data: given.data.clone(),
        });
        self.change_turn(|turn| turn.sent_answers.extend(answer));
    }
}
