//! The conversation of an `llm` or `agent` step: estimates its size, shortens it, and converts it for providers and for
//! display.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::grant::wire_name;
use super::{Attachment, ContentPart, EarlierStep, FileContent, Message, ModelRequest};
use crate::tenant::Tenant;

/// The overhead that a provider's format adds to each message, call and tool, in bytes.
const FRAME_BYTES: usize = 48;
/// A deliberately low estimate of the bytes of text per token, used for budget reservations.
pub const SMALL_TOKEN_BYTES: u64 = 2;

/// The conversation of an `llm` or `agent` step.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Conversation {
    /// The system prompt.
    pub instructions: Option<String>,
    /// The step whose messages come before these.
    pub earlier: Option<EarlierStep>,
    /// The messages; calls have no ids yet.
    pub messages: Vec<Message>,
    /// Whether the step has ended.
    pub has_ended: bool,
    /// Whether messages before these are missing, and `earlier` does not lead to them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub history_lost: bool,
    /// The tenant of its run, which the node that reads the run fills in.
    #[serde(default, skip_serializing_if = "Tenant::is_default")]
    pub tenant: Tenant,
}

/// The messages that an agent continues.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct History {
    /// The messages that are still available.
    pub messages: Vec<Message>,
    /// Whether earlier ones are missing.
    pub is_lost: bool,
}

impl Conversation {
    /// About how many bytes a model reads of its messages.
    pub fn bytes(&self) -> usize {
        bytes(&self.messages)
    }

    /// Keeps the newest inline files that fit into `room` bytes, and subtracts their sizes from `room`. The other
    /// inline files are replaced by notes.
    pub fn limit_contents(&mut self, room: &mut usize) {
        for message in self.messages.iter_mut().rev() {
            message.retain_files(|file| match &file.content {
                FileContent::Base64(data) => room
                    .checked_sub(data.len())
                    .map(|left| *room = left)
                    .is_some(),
                FileContent::Stored(_) | FileContent::Url(_) => true,
            });
        }
    }

    /// Puts the conversation that this one continues in front of it.
    pub fn prepend(&mut self, earlier: Self) {
        self.earlier = earlier.earlier;
        self.history_lost |= earlier.history_lost;
        self.messages.splice(..0, earlier.messages);
    }

    /// Leaves out a last answer whose calls do not all have their results yet.
    pub fn drop_open_calls(&mut self) {
        let is_result = |message: &&Message| matches!(message, Message::Tool(_));
        let results = self.messages.iter().rev().take_while(is_result).count();
        if let Some(place) = self.messages.len().checked_sub(results + 1)
            && matches!(&self.messages[place], Message::Assistant(reply) if reply.calls.len() > results)
        {
            self.messages.truncate(place);
        }
    }

    /// The list that users see: `[{role, text?, files?, calls?, call_id?, error?}]`.
    pub fn into_json(mut self) -> Value {
        number_calls(&mut self.messages);
        let system = self
            .instructions
            .map(|text| json!({ "role": "system", "text": text }));
        system
            .into_iter()
            .chain(self.messages.iter().map(shown))
            .collect()
    }
}

fn shown(message: &Message) -> Value {
    let mut shown = shown_without_files(message);
    if message.files().next().is_some() {
        shown["files"] = message.files().map(Attachment::shown).collect();
    }
    shown
}

fn shown_without_files(message: &Message) -> Value {
    match message {
        Message::User(text) => json!({ "role": "user", "text": text }),
        Message::Parts(parts) => {
            let texts = parts.iter().filter_map(|part| match part {
                ContentPart::Text(text) => Some(text.as_str()),
                ContentPart::File(_) => None,
            });
            json!({ "role": "user", "text": texts.collect::<Vec<_>>().join("\n") })
        }
        Message::Assistant(reply) => {
            let mut shown = json!({ "role": "assistant" });
            if !reply.text.is_empty() || reply.calls.is_empty() {
                shown["text"] = json!(reply.text);
            }
            if !reply.calls.is_empty() {
                let calls = reply.calls.iter().map(|call| {
                    let arguments =
                        arguments(&call.arguments).unwrap_or_else(|_| json!(call.arguments));
                    json!({ "id": call.id, "name": call.name, "arguments": arguments })
                });
                shown["calls"] = calls.collect();
            }
            shown
        }
        Message::Tool(result) => {
            let mut shown = json!({ "role": "tool", "call_id": result.id, "text": result.text });
            if result.is_error {
                shown["error"] = json!(true);
            }
            shown
        }
    }
}

/// The arguments that a model has written; none at all count as an empty object.
///
/// # Errors
/// Why they are not a JSON object.
pub fn arguments(written: &str) -> Result<Value, String> {
    let written = Some(written.trim()).filter(|text| !text.is_empty());
    crate::json::parse::<Map<String, Value>>(written.unwrap_or("{}"))
        .map(Value::Object)
        .map_err(|error| {
            format!(
                "the arguments are not a valid JSON object: {:.200}",
                error.to_string()
            )
        })
}

/// Gives each call and its result an id from their place: the second call of the third answer is `call_3_2`. A result
/// comes with the position of its call as its id.
fn number_calls(messages: &mut [Message]) {
    let mut answer = 0;
    for message in messages {
        match message {
            Message::User(_) | Message::Parts(_) => {}
            Message::Assistant(reply) => {
                answer += 1;
                for (call, position) in reply.calls.iter_mut().zip(1..) {
                    call.id = format!("call_{answer}_{position}");
                }
            }
            Message::Tool(result) => result.id = format!("call_{answer}_{}", result.id),
        }
    }
}

/// The messages with ids, names and arguments that every provider accepts.
pub fn for_wire(mut messages: Vec<Message>) -> Vec<Message> {
    number_calls(&mut messages);
    for message in &mut messages {
        match message {
            Message::User(_) | Message::Parts(_) => {}
            Message::Assistant(reply) => {
                for call in &mut reply.calls {
                    call.name = wire_name(&call.name);
                    if call.arguments.trim().is_empty() || arguments(&call.arguments).is_err() {
                        "{}".clone_into(&mut call.arguments);
                    }
                }
            }
            Message::Tool(result) => result.name = wire_name(&result.name),
        }
    }
    messages
}

/// A text of about `most` bytes at most: its beginning and its end, and how much is missing.
pub(crate) fn excerpt(text: &str, most: usize) -> String {
    if text.len() <= most {
        return text.to_owned();
    }
    let head = text.floor_char_boundary(most - most / 4);
    let tail = text.ceil_char_boundary(text.len() - most / 4);
    format!(
        "{}\n[{} bytes are left out]\n{}",
        &text[..head],
        tail - head,
        &text[tail..]
    )
}

/// What stands in place of an old result of so many bytes; `None` if that saves nothing.
pub fn stub(bytes: usize) -> Option<String> {
    (bytes > 200).then(|| format!("[This result of {bytes} bytes is left out to save room.]"))
}

/// About how many bytes of these messages a model reads. A file counts by its kind.
pub(crate) fn bytes(messages: &[Message]) -> usize {
    let content = |message: &Message| match message {
        Message::User(text) => text.len(),
        Message::Parts(parts) => ContentPart::text_of(parts).len(),
        Message::Assistant(reply) => {
            let calls = reply
                .calls
                .iter()
                .map(|call| FRAME_BYTES + call.name.len() + call.arguments.len());
            let opaque = reply
                .opaque
                .as_ref()
                .map_or(0, |opaque| opaque.parts.to_string().len());
            reply.text.len() + calls.sum::<usize>() + opaque
        }
        Message::Tool(result) => result.text.len(),
    };
    let files = |message: &Message| message.files().map(Attachment::weight).sum::<usize>();
    messages
        .iter()
        .map(|message| FRAME_BYTES + content(message) + files(message))
        .sum()
}

impl ModelRequest {
    /// About how many bytes the model reads.
    pub fn bytes(&self) -> usize {
        let tools = self.tools.iter();
        let tools = tools.map(|tool| {
            FRAME_BYTES + tool.name.len() + tool.description.len() + tool.schema.to_string().len()
        });
        let instructions = self.instructions.as_ref().map_or(0, String::len);
        let schema = self
            .schema
            .as_ref()
            .map_or(0, |schema| schema.to_string().len());
        FRAME_BYTES + instructions + schema + tools.sum::<usize>() + bytes(&self.messages)
    }

    /// Asks for a summary of these messages, of which it has about `room` bytes. The longest are cut first.
    pub(crate) fn for_summary(mut messages: Vec<Message>, room: usize) -> Self {
        number_calls(&mut messages);
        let lines: Vec<String> = messages
            .iter()
            .map(|message| shown(message).to_string())
            .collect();
        let fits = |each: &usize| {
            lines
                .iter()
                .map(|line| line.len().min(*each))
                .sum::<usize>()
                <= room
        };
        let mut lengths =
            std::iter::successors(Some(room), |each| (*each > 200).then(|| each / 4 * 3));
        let each = lengths.find(fits).unwrap_or(200);
        let lines: Vec<String> = lines.iter().map(|line| excerpt(line, each)).collect();
        let instructions = "Summarize this conversation of an agent, so that it can continue from your summary alone. \
            Keep every fact, id and number that it may need, which calls were made and must not be repeated, and what is left to do.";
        Self {
            instructions: Some(instructions.to_owned()),
            messages: vec![Message::User(excerpt(&lines.join("\n"), room))],
            ..Self::default()
        }
    }
}
