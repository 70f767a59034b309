//! The conversation of a step, put together from its input and the outputs of the steps that it has added.
//!
//! Architecture Invariant: in a request, every call has exactly one result, however its step has ended.

use crate::cause::Cause;
use crate::ids::StepIndex;
use crate::json::Json;
use crate::limits;
use crate::model::conversation::{excerpt, stub};
use crate::model::task::ModelTask;
use crate::model::{CallResult, Conversation, Message, Reply, media};
use crate::plan::Step;
use crate::run::values::hide;
use crate::run::{Run, StepStatus};
use crate::tool::{ErrorKind, OUTCOME_UNKNOWN};

/// How much of a conversation is wanted.
#[derive(Clone, Copy)]
pub(super) struct Extent {
    /// Also what a summary has replaced.
    pub(super) is_whole: bool,
    /// The results of turns before this one are stubs.
    pub(super) stubs_before: u32,
    /// Most bytes of one result.
    pub(super) result_bytes: usize,
}

impl Run {
    /// The conversation of an `llm` or `agent` step, or of the agent of a model step; `None` for any other. It
    /// begins at the last summary unless it `is_whole`. Only for a copy of the run that takes no turns.
    ///
    /// # Errors
    /// The references whose payloads it needs first: see [`Run::lend`].
    pub fn conversation(
        &mut self,
        step: StepIndex,
        is_whole: bool,
    ) -> Result<Option<Conversation>, Vec<Json>> {
        let step = match self.definition(step).is_some_and(Step::is_model_call) {
            true => self.agent_of(step).unwrap_or(step),
            false if self.is_agent(step) => step,
            false => return Ok(None),
        };
        let mut conversation = Conversation {
            has_ended: self.has_ended(step),
            ..Conversation::default()
        };
        if let Ok(task) = self.task(step) {
            let extent = Extent {
                is_whole,
                stubs_before: 0,
                result_bytes: limits::RESULT_BYTES,
            };
            conversation.messages = self.transcript(step, &task, extent);
            conversation.instructions.clone_from(&task.instructions);
            conversation.earlier = task
                .earlier
                .clone()
                .filter(|_| is_whole || self.last_summary(step).is_none());
        }
        let missing = self.take_missing();
        missing
            .is_empty()
            .then_some(Some(conversation))
            .ok_or(missing)
    }

    fn has_ended(&self, step: StepIndex) -> bool {
        self.step(step).is_some_and(|state| state.status.is_ended())
    }

    /// The turn of an agent that has replaced all before it.
    pub(super) fn last_summary(&self, agent: StepIndex) -> Option<u32> {
        let mut parts = self.facts.graph.parts_inside(agent);
        Some(
            parts
                .rfind(|part| self.is_summary(part.first) && self.output(part.first).is_some())?
                .number,
        )
    }

    /// The messages of an `llm` or `agent` step, without those that it continues.
    pub(super) fn transcript(
        &self,
        step: StepIndex,
        task: &ModelTask,
        extent: Extent,
    ) -> Vec<Message> {
        let mut messages = task.opening.clone();
        if !self.is_agent(step) {
            self.add_repairs(step, &mut messages);
            let structured = || {
                Some(Reply::of_text(
                    self.payload(self.output(step)?)?.to_string(),
                ))
            };
            let reply = if task.schema.is_some() {
                structured()
            } else {
                self.reply(step)
            };
            messages.extend(reply.map(Message::Assistant));
            return messages;
        }
        let first = self
            .last_summary(step)
            .filter(|_| !extent.is_whole)
            .unwrap_or(0);
        for turn in self
            .facts
            .graph
            .parts_inside(step)
            .filter(|part| part.call == 0 && part.number >= first)
        {
            self.add_repairs(turn.first, &mut messages);
            let Some(reply) = self.reply(turn.first) else {
                continue;
            };
            if self.is_summary(turn.first) {
                let summary = reply.text;
                messages.push(Message::User(format!(
                    "A summary of the conversation so far:\n\n{summary}\n\nContinue from here."
                )));
                continue;
            }
            let results = reply.calls.iter().zip(1..).filter_map(|(call, position)| {
                let called = self.facts.graph.added_at(step, turn.number, position);
                let result =
                    called.and_then(|called| self.result_text(called, turn.number, extent));
                let not_run = || {
                    self.has_ended(step)
                        .then(|| Err("not run: the agent has ended".to_owned()))
                };
                let result = result.or_else(not_run)?;
                Some(Message::Tool(CallResult {
                    id: position.to_string(),
                    name: call.name.clone(),
                    is_error: result.is_err(),
                    text: result.unwrap_or_else(|error| error),
                    files: Vec::new(),
                }))
            });
            let results: Vec<Message> = results.collect();
            messages.push(Message::Assistant(reply));
            messages.extend(results);
        }
        messages
    }

    /// The answers of a model step that could not be used, each with the request to repair it.
    fn add_repairs(&self, step: StepIndex, messages: &mut Vec<Message>) {
        let rejected = self
            .facts
            .models
            .calls
            .get(&step)
            .into_iter()
            .flat_map(|state| &state.rejected);
        for rejected in rejected
            .filter_map(|rejected| self.payload(rejected))
            .map(Json::to_value)
        {
            let [text, problem] =
                ["text", "problem"].map(|field| rejected[field].as_str().unwrap_or_default());
            if !text.trim().is_empty() {
                messages.push(Message::Assistant(Reply::of_text(text.to_owned())));
            }
            messages.push(Message::User(format!(
                "Your answer cannot be used: {problem}. Answer again."
            )));
        }
    }

    /// The output or error of a call for the model; `None` until it has ended.
    fn result_text(
        &self,
        step: StepIndex,
        turn: u32,
        extent: Extent,
    ) -> Option<Result<String, String>> {
        let state = self.step(step).filter(|state| state.status.is_ended())?;
        let read = |value: &Json| {
            let is_stub = turn < extent.stubs_before || value.size() > limits::READ_RESULT_BYTES;
            stub(value.size()).filter(|_| is_stub).unwrap_or_else(|| {
                let text = self.payload(value).map_or("", Json::as_str);
                let noted = media::noted(text);
                let text = noted.as_deref().unwrap_or(text);
                excerpt(
                    serde_json::from_str::<String>(text)
                        .as_deref()
                        .unwrap_or(text),
                    extent.result_bytes,
                )
            })
        };
        let edited = self.facts.approved.get(&step).and_then(Option::as_ref);
        let edited = edited.map_or_else(String::new, |input| {
            format!(
                "\n(A person has changed the arguments to {}.)",
                read(&hide::json(self.payload(input).unwrap_or(input)))
            )
        });
        if let Some(output) = self.output(step) {
            return Some(Ok(read(output) + &edited));
        }
        let error = match state
            .error
            .as_ref()
            .filter(|_| state.status == StepStatus::Failed)
        {
            Some(error) if error.kind == ErrorKind::OutcomeUnknown => {
                let mut message = &*error.message;
                while let Cause::OutcomeUnknown { detail, .. } = Cause::of(message) {
                    message = detail;
                }
                format!("{OUTCOME_UNKNOWN}{message}")
            }
            Some(error) => error.to_string(),
            None if state.attempt.0 > 0 => "cancelled; the call may have had its effect".to_owned(),
            None => "cancelled before it was run".to_owned(),
        };
        Some(Err(error + &edited))
    }
}
