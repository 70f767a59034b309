//! Encodes a chat for the AI SDK: UI messages, and the parts of a UI message stream that versions 6 and 7 both know. An
//! answer is *at rest* when it has ended or waits for the page's reply. `Reach` says how many answers one response can
//! carry, and `Cut` why a response ends early.

use crane_core::run::view::chat::{Answer, Call, CallState, Part, Status, Text, UserMessage};
use serde_json::{Value, json};

use crate::api::routes::chat::difference::{Change, Stage};
use crate::api::routes::chat::encoder::{Cut, Encoder, Reach, error_text, source, write};

/// Writes a UI message stream. The client builds one message from the response to a POST, and one for each `start` when
/// it resumes.
pub(in crate::api::routes::chat) struct PartEncoder {
    reach: Reach,
    /// The status that the client has.
    status: Status,
}

impl PartEncoder {
    pub(in crate::api::routes::chat) fn new(reach: Reach) -> Self {
        let status = Status::Running;
        Self { reach, status }
    }
}

impl Encoder for PartEncoder {
    fn reach(&self) -> Reach {
        self.reach
    }

    fn begin(&mut self, answer: &Answer, out: &mut String) {
        // Only `finish` reports that an answer has ended or stopped to ask, so that an answer which is cut off does not
        // look complete.
        self.status = match answer.status.is_at_rest() {
            true => Status::Running,
            false => answer.status,
        };
        let metadata = metadata(self.status);
        let start = json!({ "type": "start", "messageId": answer.id, "messageMetadata": metadata });
        write(&start, out);
    }

    fn change(&mut self, change: Change<'_>, out: &mut String) {
        let part = match change {
            Change::TextBegins(text) => {
                if text.begins_step {
                    write(&json!({ "type": "start-step" }), out);
                }
                json!({ "type": format!("{}-start", kind(text)), "id": text.id })
            }
            Change::TextGrows(text, delta) => {
                json!({ "type": format!("{}-delta", kind(text)), "id": text.id, "delta": delta })
            }
            Change::TextEnds(text) => {
                // The sources come before the end of the text, so that a page whose text is done has all of them.
                sources(text).for_each(|part| write(&part, out));
                json!({ "type": format!("{}-end", kind(text)), "id": text.id })
            }
            Change::CallBegins(call) => input_part(call),
            Change::CallMoves(call, from) => {
                // A denied part is valid only with an approval.
                if call.state == CallState::Denied && from == Stage::Running {
                    write(&request_part(call, &call.id), out);
                }
                state_part(call)
            }
            Change::Status(status) if status.is_at_rest() || status == self.status => return,
            Change::Status(status) => {
                self.status = status;
                json!({ "type": "message-metadata", "messageMetadata": metadata(status) })
            }
        };
        write(&part, out);
    }

    fn rest(&mut self, answer: &Answer, out: &mut String) {
        let reason = match answer.status {
            Status::Completed => "stop",
            Status::Asking => "tool-calls",
            Status::Failed => "error",
            _ => "other",
        };
        let metadata = metadata(answer.status);
        let finish =
            json!({ "type": "finish", "finishReason": reason, "messageMetadata": metadata });
        write(&finish, out);
    }

    fn close(&mut self, cut: Option<Cut>, out: &mut String) {
        if let Some(cut) = cut {
            let text = format!("resume: {}", cut.as_str());
            write(&json!({ "type": "error", "errorText": text }), out);
        }
        out.push_str("data: [DONE]\n\n");
    }
}

fn metadata(status: Status) -> Value {
    json!({ "status": status.as_str() })
}

fn kind(text: &Text) -> &'static str {
    if text.is_reasoning {
        "reasoning"
    } else {
        "text"
    }
}

/// The sources of a text, which have the same form in a stream and in a message.
fn sources(text: &Text) -> impl Iterator<Item = Value> {
    text.sources.iter().enumerate().map(move |(place, cited)| {
        let mut part = source(cited);
        part["sourceId"] = format!("{}:{place}", text.id).into();
        if cited.url.is_some() {
            part["type"] = "source-url".into();
        } else {
            part["type"] = "source-document".into();
            part["mediaType"] = "application/octet-stream".into();
        }
        part
    })
}

fn input_part(call: &Call) -> Value {
    let input = call.input.to_value();
    json!({ "type": "tool-input-available", "toolCallId": call.id, "toolName": call.name, "input": input })
}

fn request_part(call: &Call, approval: &str) -> Value {
    json!({ "type": "tool-approval-request", "toolCallId": call.id, "approvalId": approval })
}

/// The part that gives a call its present state.
fn state_part(call: &Call) -> Value {
    let id = &call.id;
    match &call.state {
        CallState::Running => input_part(call),
        CallState::Asking { approval, .. } => request_part(call, approval),
        CallState::Done(output) => {
            json!({ "type": "tool-output-available", "toolCallId": id, "output": output.to_value() })
        }
        CallState::Denied => json!({ "type": "tool-output-denied", "toolCallId": id }),
        other => {
            json!({ "type": "tool-output-error", "toolCallId": id, "errorText": error_text(other) })
        }
    }
}

/// The UI message of the user, whose files have these URLs.
pub(in crate::api::routes::chat) fn user(message: &UserMessage, urls: &[String]) -> Value {
    let files = message.files.iter().zip(urls).map(|(file, url)| {
        json!({ "type": "file", "mediaType": file.media_type, "filename": file.name, "url": url })
    });
    let text = (!message.text.is_empty()).then(|| json!({ "type": "text", "text": message.text }));
    json!({ "id": message.id, "role": "user", "parts": Vec::from_iter(files.chain(text)) })
}

/// The UI message that a client builds from the stream of an answer.
pub(in crate::api::routes::chat) fn answer(answer: &Answer) -> Value {
    let mut parts = Vec::new();
    for part in &answer.parts {
        match part {
            Part::Text(text) => {
                parts.extend(text.begins_step.then(|| json!({ "type": "step-start" })));
                let state = if text.is_done { "done" } else { "streaming" };
                let mut part = json!({ "type": kind(text), "text": text.text, "state": state });
                if text.is_reasoning {
                    part["id"] = text.id.as_str().into();
                }
                parts.push(part);
                parts.extend(sources(text));
            }
            Part::Call(call) => parts.push(whole_call(call)),
            _ => {}
        }
    }
    let mut message =
        json!({ "id": answer.id, "role": "assistant", "metadata": metadata(answer.status) });
    message["parts"] = parts.into();
    message
}

fn whole_call(call: &Call) -> Value {
    let (state, more) = match &call.state {
        CallState::Running => ("input-available", None),
        CallState::Asking { approval, .. } => {
            let approval = json!({ "id": approval });
            ("approval-requested", Some(("approval", approval)))
        }
        CallState::Done(output) => ("output-available", Some(("output", output.to_value()))),
        CallState::Denied => {
            let approval = json!({ "id": call.id, "approved": false });
            ("output-denied", Some(("approval", approval)))
        }
        other => (
            "output-error",
            Some(("errorText", error_text(other).into())),
        ),
    };
    let kind = format!("tool-{}", call.name);
    let mut part = json!({ "type": kind, "toolCallId": call.id, "state": state });
    part["input"] = call.input.to_value();
    if let Some((name, value)) = more {
        part[name] = value;
    }
    part
}
