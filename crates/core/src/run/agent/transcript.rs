//! Rebuilds the conversation of an `llm` or `agent` step. Requests are never stored, since each would repeat the one
//! before. The messages are instead put together from the step's input (its `opening`) and the outputs of the steps
//! that it has added. For each turn of an agent, they are:
//!
//! 1. the answers that could not be used, each with the request to repair it,
//! 2. the model's answer,
//! 3. the result of each tool call in that answer,
//! 4. the messages that the agent took from its thread (`steering`).
//!
//! Architecture Invariant: in a request, every call has exactly one result, however its step has ended.

use crate::ids::StepIndex;
use crate::json::Json;
use crate::limits;
use crate::model::conversation::{excerpt, stub};
use crate::model::task::ModelTask;
use crate::model::{Attachment, CallResult, Message, Reply, media};
use crate::run::values::hide;
use crate::run::{Run, StepStatus};
use crate::tool::ErrorKind;

/// How much of a conversation is wanted.
#[derive(Clone, Copy)]
pub(super) struct Extent {
    /// Whether to include the messages that a summary replaced.
    pub(super) is_whole: bool,
    /// The results of turns before this one are replaced by short placeholders (stubs).
    pub(super) stubs_before: u32,
    /// The maximum size of one result.
    pub(super) result_bytes: usize,
}

impl Run {
    pub(super) fn has_ended(&self, step: StepIndex) -> bool {
        self.step(step).is_some_and(|state| state.status.is_ended())
    }

    /// The agent's latest turn that produced a summary, which replaces all the turns before it.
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
        // An `llm` step has a single answer. With a schema, its output is the parsed value and not a reply.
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
        // Skip the turns that the last summary replaces. A part with `call` 0 is the model step of the turn `number`.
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
                let mut files = Vec::new();
                let result = called
                    .and_then(|called| self.result_text(called, turn.number, extent, &mut files));
                // Providers refuse a call without a result, and an ended agent will never produce one. So a call lacks
                // a result only while its agent is still waiting for it, and no request is made then.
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
                    files,
                }))
            });
            let results: Vec<Message> = results.collect();
            messages.push(Message::Assistant(reply));
            messages.extend(results);
            messages.extend(self.steering(step, turn.number));
        }
        messages
    }

    /// Appends the answers of a model step that could not be used, each followed by the request to repair it.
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

    /// The text that the model gets for a tool call: its output as `Ok`, or its error as `Err`. It is `None` until the
    /// call has ended. Images in the output are put into `files`.
    pub(super) fn result_text(
        &self,
        step: StepIndex,
        turn: u32,
        extent: Extent,
        files: &mut Vec<Attachment>,
    ) -> Option<Result<String, String>> {
        let state = self.step(step).filter(|state| state.status.is_ended())?;
        let is_old = turn < extent.stubs_before;
        // A placeholder needs only the size, so an old or a very large result does not have to be loaded.
        let stub_of = |value: &Json| {
            stub(value.size()).filter(|_| is_old || value.size() > limits::READ_RESULT_BYTES)
        };
        // A JSON string is given as plain text, without its quotes and escapes.
        let cut = |text: &str| {
            let plain = serde_json::from_str::<String>(text);
            excerpt(plain.as_deref().unwrap_or(text), extent.result_bytes)
        };
        let without_media = |value: &Json| {
            let text = self.payload(value).map_or("", Json::as_str);
            cut(media::noted(text).as_deref().unwrap_or(text))
        };
        // If a person changed the arguments, say so, or the model would take the result for that of its own call. The
        // fixed arguments and credentials stay hidden from it.
        let edited = self.facts.approvals.edited_input(step);
        let edited = edited.map_or_else(String::new, |input| {
            let own = self
                .fixed(step)
                .strip(self.payload(input).unwrap_or(input).to_value());
            let own = Json::from_value(&hide::input(&own));
            let shown = stub_of(&own).unwrap_or_else(|| without_media(&own));
            format!("\n(A person has changed the arguments to {shown}.)")
        });
        if let Some(output) = self.output(step) {
            let text = match stub_of(output) {
                Some(stub) => stub,
                None if is_old => without_media(output),
                None => {
                    let text = self.payload(output).map_or("", Json::as_str);
                    let (noted, images) = media::with_images(text);
                    *files = images;
                    cut(noted.as_deref().unwrap_or(text))
                }
            };
            return Some(Ok(text + &edited));
        }
        // The call failed or was cancelled. The model must learn if it may have had its effect, or it would simply ask
        // for it again.
        let error = match state
            .error
            .as_ref()
            .filter(|_| state.status == StepStatus::Failed)
        {
            Some(error) if error.kind == ErrorKind::OutcomeUnknown => {
                error.told_as_unknown_outcome()
            }
            Some(error) => error.to_string(),
            None if state.attempt.0 > 0 => "cancelled; the call may have had its effect".to_owned(),
            None => "cancelled before it was run".to_owned(),
        };
        Some(Err(error + &edited))
    }
}
