//! Encodes a chat in the AG-UI protocol: its messages, and the events of one agent run. Each part of an answer, which
//! is a text or a tool call, becomes its own message.
//!
//! A *snapshot* replaces the client's messages with those of the thread's latest runs (*turns*). A *receipt* in the
//! client's state names the last message that the thread received.

use std::collections::HashSet;

use crane_core::run::view::chat::{Answer, Call, CallState, Part, Status, Text, UserMessage};
use serde_json::{Value, json};

use super::receipt::Receipt;
use crate::api::routes::chat::difference::{Change, digest};
use crate::api::routes::chat::encoder::{Cut, Encoder, Reach, error_text, source, write};

const DENIED: &str = "The call was denied.";

/// Writes the events of one response.
#[derive(Debug, Default)]
pub(in crate::api::routes::chat) struct EventEncoder {
    /// The client's ids for the thread and for this response, which are only echoed back.
    ids: (String, String),
    /// How many turns a snapshot has.
    turns: usize,
    /// Hashes of the ids of the client's messages, in the client's order, without tool results.
    order: Vec<u64>,
    /// The texts that have begun and not ended, and whether each is reasoning.
    open: Vec<(String, bool)>,
    /// Whether the client has a message with reasoning.
    pub(in crate::api::routes::chat) has_reasoning: bool,
    pub(super) receipt: Receipt,
    /// The id of the posted message, if the response is to begin with its receipt.
    pub(super) received: Option<String>,
    /// The status and the open approvals of the last answer that ended or stopped to ask.
    last: Option<(Status, Vec<Value>)>,
}

impl EventEncoder {
    pub(in crate::api::routes::chat) fn new(
        ids: (String, String),
        turns: usize,
        order: Vec<u64>,
    ) -> Self {
        Self {
            ids,
            turns,
            order,
            ..Self::default()
        }
    }

    /// Starts a text message unless it is already open. A text that the client got in a snapshot keeps its content.
    fn open_text(&mut self, text: &Text, out: &mut String) {
        let id = &text.id;
        if self.open.iter().any(|(open, _)| open == id) {
            return;
        }
        self.open.push((id.clone(), text.is_reasoning));
        let mut kind = "TEXT_MESSAGE_START";
        if text.is_reasoning {
            (self.has_reasoning, kind) = (true, "REASONING_MESSAGE_START");
            write(&json!({ "type": "REASONING_START", "messageId": id }), out);
        }
        let start = json!({ "type": kind, "messageId": id, "role": role(text) });
        write(&start, out);
    }

    /// Ends the text `only` if it is open, or all open texts if it is `None`.
    fn end_texts(&mut self, only: Option<&Text>, out: &mut String) {
        let is_meant = |(id, _): &mut (String, bool)| only.is_none_or(|only| only.id == *id);
        for (id, is_reasoning) in self.open.extract_if(.., is_meant) {
            let end = |kind: &str| json!({ "type": kind, "messageId": id });
            if is_reasoning {
                write(&end("REASONING_MESSAGE_END"), out);
                write(&end("REASONING_END"), out);
            } else {
                write(&with_sources(end("TEXT_MESSAGE_END"), only), out);
            }
        }
    }
}

impl Encoder for EventEncoder {
    fn reach(&self) -> Reach {
        Reach::Snapshots(self.turns)
    }

    fn open(&mut self, out: &mut String) {
        let (thread, run) = &self.ids;
        let start = json!({ "type": "RUN_STARTED", "threadId": thread, "runId": run });
        write(&start, out);
        if let Some(id) = self.received.take() {
            self.receipt.give(Some(id), out);
        }
    }

    fn change(&mut self, change: Change<'_>, out: &mut String) {
        let event = match change {
            Change::TextBegins(text) => {
                self.order.push(digest(&text.id));
                return self.open_text(text, out);
            }
            Change::TextGrows(text, delta) => {
                self.open_text(text, out);
                let kind = match text.is_reasoning {
                    true => "REASONING_MESSAGE_CONTENT",
                    false => "TEXT_MESSAGE_CONTENT",
                };
                json!({ "type": kind, "messageId": text.id, "delta": delta })
            }
            Change::TextEnds(text) => {
                if !text.sources.is_empty() {
                    self.open_text(text, out);
                }
                return self.end_texts(Some(text), out);
            }
            Change::CallBegins(call) => {
                let (id, arguments) = (&call.id, call.input.as_str());
                self.order.push(digest(id));
                let start = json!({ "type": "TOOL_CALL_START", "toolCallId": id, "toolCallName": call.name, "parentMessageId": id });
                write(&start, out);
                let all = json!({ "type": "TOOL_CALL_ARGS", "toolCallId": id, "delta": arguments });
                write(&all, out);
                json!({ "type": "TOOL_CALL_END", "toolCallId": id })
            }
            Change::CallMoves(call, _) => {
                let Some((id, content)) = result(call) else {
                    return;
                };
                json!({ "type": "TOOL_CALL_RESULT", "messageId": id, "toolCallId": call.id, "role": "tool", "content": content })
            }
            Change::Status(status) => {
                json!({ "type": "CUSTOM", "name": "crane.status", "value": { "status": status.as_str() } })
            }
        };
        write(&event, out);
    }

    fn rest(&mut self, answer: &Answer, _: &mut String) {
        let interrupts = answer.parts.iter().filter_map(interrupt);
        self.last = Some((answer.status, interrupts.collect()));
    }

    fn snapshot(&mut self, messages: Vec<Value>, out: &mut String) {
        self.end_texts(None, out);
        let placed = messages.iter().filter(|message| message["role"] != "tool");
        let order = Vec::from_iter(placed.filter_map(|message| message["id"].as_str().map(digest)));
        // The client keeps the messages that it has in their positions and appends the others, so a wrong order has to
        // be cleared first.
        let all: HashSet<&u64> = order.iter().collect();
        let kept = self.order.iter().filter(|id| all.contains(id));
        let mut event = json!({ "type": "MESSAGES_SNAPSHOT", "messages": [] });
        let is_misplaced = kept.zip(&order).any(|(kept, wanted)| kept != wanted);
        let has_reasoning = messages.iter().any(|it| it["role"] == "reasoning");
        let had_reasoning = std::mem::replace(&mut self.has_reasoning, has_reasoning);
        if had_reasoning && (is_misplaced || !has_reasoning) {
            // The client drops its reasoning only for a snapshot that has reasoning. So send a placeholder with that
            // role, and then change its role to one that the client can drop.
            for role in ["reasoning", "assistant"] {
                event["messages"] = json!([{ "id": "crane.reset", "role": role, "content": "" }]);
                write(&event, out);
            }
        } else if is_misplaced {
            write(&event, out);
        }
        let last = messages.iter().rfind(|it| it["role"] == "user");
        let last = last.and_then(|it| it["id"].as_str()).map(str::to_owned);
        event["messages"] = messages.into();
        write(&event, out);
        self.receipt.give(last, out);
        self.order = order;
    }

    fn close(&mut self, cut: Option<Cut>, out: &mut String) {
        let error =
            |code, message| json!({ "type": "RUN_ERROR", "code": code, "message": message });
        if let Some(cut) = cut {
            return write(&error("unavailable", cut.as_str()), out);
        }
        self.end_texts(None, out);
        let outcome = match self.last.take() {
            Some((Status::Failed, _)) => {
                return write(&error("failed", "the turn has failed"), out);
            }
            Some((Status::Stopped, _)) => json!({ "type": "cancelled" }),
            Some((_, interrupts)) if !interrupts.is_empty() => {
                json!({ "type": "interrupt", "interrupts": interrupts })
            }
            Some(_) | None => json!({ "type": "success" }),
        };
        let (thread, run) = &self.ids;
        let end =
            json!({ "type": "RUN_FINISHED", "threadId": thread, "runId": run, "outcome": outcome });
        write(&end, out);
    }
}

fn role(text: &Text) -> &'static str {
    if text.is_reasoning {
        "reasoning"
    } else {
        "assistant"
    }
}

/// Adds the sources of `text` to a message, or to the event that ends it.
fn with_sources(mut value: Value, text: Option<&Text>) -> Value {
    if let Some(text) = text.filter(|text| !text.sources.is_empty()) {
        value["metadata"]["sources"] = text.sources.iter().map(source).collect();
    }
    value
}

/// The id and the content of the result of a call that has ended.
fn result(call: &Call) -> Option<(String, &str)> {
    let content = match &call.state {
        CallState::Running | CallState::Asking { .. } => return None,
        CallState::Done(output) => output.as_str(),
        CallState::Denied => DENIED,
        other => error_text(other),
    };
    Some((format!("{}:result", call.id), content))
}

fn interrupt(part: &Part) -> Option<Value> {
    let Part::Call(call) = part else {
        return None;
    };
    let CallState::Asking { approval, until } = &call.state else {
        return None;
    };
    let members = json!({ "approved": { "type": "boolean" }, "reason": { "type": "string" } });
    let schema = json!({ "type": "object", "properties": members, "required": ["approved"] });
    let mut interrupt = json!({ "id": approval, "reason": "tool_call", "toolCallId": call.id, "responseSchema": schema });
    if let Some(until) = until {
        interrupt["expiresAt"] = until.to_string().into();
    }
    Some(interrupt)
}

/// The message of the user, whose files have these URLs.
pub(in crate::api::routes::chat) fn user(message: &UserMessage, urls: &[String]) -> Value {
    if message.files.is_empty() {
        return json!({ "id": message.id, "role": "user", "content": message.text });
    }
    let files = message.files.iter().zip(urls).map(|(file, url)| {
        let kind = match file.media_type.split_once('/') {
            Some((kind @ ("image" | "audio" | "video"), _)) => kind,
            Some(_) | None => "document",
        };
        let source = json!({ "type": "url", "value": url, "mimeType": file.media_type });
        json!({ "type": kind, "source": source, "metadata": { "filename": file.name } })
    });
    let text = (!message.text.is_empty()).then(|| json!({ "type": "text", "text": message.text }));
    json!({ "id": message.id, "role": "user", "content": Vec::from_iter(files.chain(text)) })
}

/// The messages that a client builds from the events of an answer.
pub(in crate::api::routes::chat) fn answer(answer: &Answer) -> Vec<Value> {
    let mut messages = Vec::new();
    for part in &answer.parts {
        match part {
            Part::Text(text) => {
                let message = json!({ "id": text.id, "role": role(text), "content": text.text });
                messages.push(with_sources(message, Some(text)));
            }
            Part::Call(call) => {
                let function = json!({ "name": call.name, "arguments": call.input.as_str() });
                let calls = json!([{ "id": call.id, "type": "function", "function": function }]);
                messages.push(json!({ "id": call.id, "role": "assistant", "toolCalls": calls }));
                messages.extend(result(call).map(|(id, content)| {
                    json!({ "id": id, "role": "tool", "toolCallId": call.id, "content": content })
                }));
            }
            _ => {}
        }
    }
    messages
}
