//! Connects an agent that a workflow calls to the thread of its run. There are two options.
//!
//! With `steer`, a user can redirect an agent while it works. After each batch of tool calls, an *inbox* step takes
//! the messages that have arrived in the thread, and the model sees them in its next request:
//!
//! ```text
//!   solve.1 ──> solve.1.1, solve.1.2 ──> solve.1.inbox ──> solve.2
//! ```
//!
//! With `continue` set to the thread, the agent's requests begin with the conversation in the thread's state. The new
//! state is stored only once in each run, when the workflow completes. Until then the conversation is computed from
//! the state that the run started with, and from the steps of the agents that have completed since.
//!
//! A *turn of the thread* is one of its runs. A *turn of the agent* is one model call, with the tool calls that it
//! asks for.

use serde_json::Value;

use super::transcript::Extent;
use crate::ids::{Seq, StepIndex};
use crate::json::Json;
use crate::limits::{self, Limits};
use crate::model::attachment::limit_files;
use crate::model::part::{listed_file, text_of};
use crate::model::task::{ModelTask, THREAD};
use crate::model::{ContentPart, Conversation, Message, Reply, state};
use crate::run::Run;
use crate::run::machine::context::Context;
use crate::run::threads::TurnFacts;
use crate::tool::{ErrorKind, ToolError};

/// The position of the inbox call within an agent's turn: after all the calls that its model asked for.
pub(super) const STEERING: u32 = u32::MAX;

/// Converts a message of the thread for the model. Its `text` and `files` are used, or its whole input if it has no
/// text.
fn steering_message(input: &Value) -> Message {
    let text = input["text"].as_str().filter(|it| !it.trim().is_empty());
    let text = text.map_or_else(|| text_of(input.clone()), str::to_owned);
    let files = input["files"].as_array().into_iter().flatten();
    let files = files.filter_map(|file| listed_file(file).ok());
    let mut parts = Vec::from_iter(files.map(ContentPart::File));
    if parts.is_empty() {
        return Message::User(text);
    }
    parts.push(ContentPart::Text(text));
    Message::Parts(parts)
}

impl Run {
    /// Removes the thread options `steer` and `continue` from an agent's input, so that the rest can be checked
    /// against the schema of agents. Only a workflow's function may use them, and only in a run that has a thread.
    pub(super) fn without_thread(
        &self,
        step: StepIndex,
        input: &Value,
    ) -> Result<Value, ToolError> {
        let mut rest = input.clone();
        let is_call = self.recorded_call(step).is_some();
        if let Some(members) = rest.as_object_mut().filter(|_| is_call) {
            if input["steer"] == true {
                self.check_thread("steer")?;
            }
            if input["continue"] == THREAD {
                self.check_thread("continuing the thread")?;
                members.shift_remove("continue");
            }
            if input["steer"].is_boolean() {
                members.shift_remove("steer");
            }
        }
        Ok(rest)
    }

    /// Whether an agent takes messages before each further request to its model.
    pub(super) fn is_steered(&self, agent: StepIndex) -> bool {
        let bodies = || self.plan.as_deref()?.agent(self.definition(agent)?);
        bodies().is_some_and(|bodies| bodies.inbox.is_some())
    }

    /// The thread's messages that an agent took at the end of this turn of the agent.
    pub(super) fn steering(&self, agent: StepIndex, turn: u32) -> Vec<Message> {
        let inbox = self.facts.graph.added_at(agent, turn, STEERING);
        let output = inbox.and_then(|inbox| self.payload(self.output(inbox)?));
        let taken = output.map(Json::to_value).unwrap_or_default();
        let taken = taken.as_array().into_iter().flatten();
        taken.map(|it| steering_message(&it["input"])).collect()
    }

    /// The agents that continue the thread's conversation, in the order in which they ended. Each tuple has the event
    /// that ended the agent, the event that added it, and its step.
    pub(super) fn thread_agents(&self) -> Vec<(Seq, Seq, StepIndex)> {
        let continues = |step| {
            let form = self.definition(step).filter(|_| self.is_agent(step));
            form.is_some_and(|form| form.written_input["continue"] == THREAD)
        };
        let calls = self.facts.workflows.all.values().flat_map(|it| &it.calls);
        let agents = calls.filter(|(step, _)| continues(**step));
        let mut agents = Vec::from_iter(agents.map(|(step, it)| (it.ended, it.added, *step)));
        agents.sort_unstable();
        agents
    }

    /// The thread's conversation as of the event `before`. The higher `strikes` is, the more is left out of the
    /// messages of the thread's interrupted turns, as `cut_off.rs` describes.
    fn thread_conversation(&self, before: Seq, strikes: u32) -> Result<Vec<Message>, ToolError> {
        let given = self.turn_facts().and_then(TurnFacts::initial_state);
        let given = given.and_then(|state| self.payload(state));
        let given = state::read(&given.map(Json::to_value).unwrap_or_default());
        // Each piece has the event at which it was complete. The first two are older than anything in this run.
        let mut pieces = vec![(Seq(0), given.map_err(ToolError::invalid_input)?)];
        pieces.push((Seq(0), self.cut_off_messages(before, strikes)));
        for (ended, added, agent) in self.thread_agents() {
            if ended >= before || !self.still_counts(agent) {
                continue;
            } else if self.last_summary(agent).is_some() {
                // This agent's summary covers what existed when it was called. It does not cover an agent that ran
                // beside it and ended later.
                pieces.retain(|(ended, _)| *ended > added);
            }
            pieces.push((ended, self.contribution(agent)));
        }
        Ok(pieces.into_iter().flat_map(|(_, piece)| piece).collect())
    }

    /// The messages of the thread that an agent continues.
    pub(super) fn thread_before(&self, agent: StepIndex) -> Result<Vec<Message>, ToolError> {
        self.thread_conversation(self.call_state(agent).map_or(Seq(0), |call| call.added), 0)
    }

    /// The messages that a completed agent adds to the conversation. If a fork reused the agent's result, only its
    /// question and answer are left.
    fn contribution(&self, agent: StepIndex) -> Vec<Message> {
        if !self.facts.graph.inside(agent).is_empty()
            && let Ok(task) = self.task(agent)
        {
            let extent = Extent {
                is_whole: false,
                stubs_before: 0,
                result_bytes: limits::RESULT_BYTES,
            };
            return self.transcript(agent, &task, extent);
        }
        // The agent has no steps in this run, so rebuild the exchange from its input and its output.
        let input = self.recorded_input(agent).and_then(|it| self.payload(it));
        let mut messages = input
            .and_then(ModelTask::opening_of_failed)
            .unwrap_or_default();
        if let Some(output) = self.output(agent).and_then(|it| self.payload(it)) {
            let text = output.to_value()["text"].as_str().map(str::to_owned);
            let text = text.unwrap_or_else(|| output.to_string());
            messages.push(Message::Assistant(Reply::of_text(text)));
        }
        messages
    }

    /// Records the conversation as the thread's new state when the workflow completes, if agents of this turn or of
    /// interrupted ones have continued it.
    pub(in crate::run) fn keep_conversation(&self, cx: &mut Context<'_>) -> Result<(), ToolError> {
        let Some((turn, code)) = self.turn_facts().zip(self.code_of(StepIndex(0))) else {
            return Ok(());
        };
        let agents = self.thread_agents();
        if agents.iter().any(|(_, _, agent)| self.still_counts(*agent)) {
            self.note_state(cx, code, self.conversation_state(0, cx.limits)?);
        } else if turn.new_state().is_none()
            && self.continues_cut_off()
            // No agent has completed, but the end of this turn clears the interrupted turns, so save their messages
            // now. Leave out those that no model accepted: one that a model refuses would stay in the state.
            && let Ok(state) = self.conversation_state(limits::REFUSAL_STRIKES, cx.limits)
        {
            self.note_state(cx, code, state);
        }
        Ok(())
    }

    /// Serializes the whole conversation as a thread's state. Fails if it is too large even with its files limited.
    fn conversation_state(&self, strikes: u32, limits: &Limits) -> Result<Json, ToolError> {
        let mut conversation = Conversation {
            messages: self.thread_conversation(self.seq.next(), strikes)?,
            ..Conversation::default()
        };
        let mut room = limits::THREAD_FILE_BYTES;
        limit_files(&mut conversation.messages);
        conversation.limit_contents(&mut room);
        let state = state::written(&conversation.messages);
        let (size, most) = (state.size(), limits::THREAD_STATE_BYTES);
        if size > most {
            let problem = format!(
                "the conversation has {size} bytes, and a thread keeps at most {most}; trim its state, or set the context of the model so that it is summarized"
            );
            return Err(ToolError::new(ErrorKind::Limit, problem));
        }
        self.check_value("state", &state, limits)?;
        Ok(state)
    }
}
