//! Turns the stored requests and responses of proxied calls into the provider-neutral conversation that users see.

use crane_core::model::{
    CallResult, ContentPart, Conversation, Grounded, Message, Reply, ToolCall,
};
use crane_core::proxy::{Exchange, StoredAnswer};
use serde_json::Value;

use super::answer::Answer;
use super::api::Api;
use super::blocks::{self, Author, Block, OpenCalls, Returned, items, messages_name};
use super::packing;
use super::route::{Kind, Route};
use super::spelling::member;
use crate::wire::grounds::GroundsReader;

/// The conversation of calls of which each continues the one before it.
pub(super) fn of(exchanges: &[Exchange]) -> Conversation {
    let mut transcript = Transcript {
        conversation: Conversation::default(),
        calls: OpenCalls::new(),
    };
    for exchange in exchanges {
        let path = exchange.route.split('?').next().unwrap_or_default();
        let Some(route) = Route::of(path) else {
            continue;
        };
        transcript.instruct(route.api, &exchange.head.to_value());
        for message in &exchange.messages {
            let message = message.to_value();
            match route.kind {
                Kind::Answer | Kind::Compaction => transcript.message(route.api, &message),
                Kind::Embeddings | Kind::TokenCount => transcript.inputs(&message),
            }
        }
        let answer = exchange.answer.as_ref();
        transcript.conversation.has_ended = answer.is_some();
        if let Some(reply) = answer.and_then(|answer| reply(&route, answer)) {
            transcript.text_of_model(&reply.text);
            reply
                .calls
                .into_iter()
                .for_each(|call| transcript.call(call));
        }
    }
    transcript.conversation
}

/// What the model has said in a stored response.
pub(super) fn reply(route: &Route<'_>, stored: &StoredAnswer) -> Option<Reply> {
    Some(read(route, stored, None)?.finish().ok()?.reply)
}

/// What the model has said in a stored response, with its reasoning and its sources.
pub(super) fn grounded_reply(route: &Route<'_>, stored: &StoredAnswer) -> Option<Grounded<Reply>> {
    let answer = read(route, stored, Some(GroundsReader::default()))?;
    let finished = answer.finish_with_grounds().ok()?;
    Some(Grounded {
        answer: finished.answer.reply,
        grounds: finished.grounds,
    })
}

/// Reads the whole body of a stored response; `None` unless it is a model's successful answer.
fn read(
    route: &Route<'_>,
    stored: &StoredAnswer,
    grounds: Option<GroundsReader>,
) -> Option<Answer> {
    if route.kind != Kind::Answer || !(200..300).contains(&stored.status) {
        return None;
    }
    let mut answer = Answer::new(route);
    answer.grounds = grounds;
    answer.push(&packing::unpack(stored)?);
    answer.rest();
    Some(answer)
}

struct Transcript {
    conversation: Conversation,
    /// The position of each call in its answer, from 1, and its tool.
    calls: OpenCalls<(usize, String)>,
}

impl Transcript {
    fn instruct(&mut self, api: Api, head: &Value) {
        let own = member(head, "systemInstruction");
        let contents = [
            &head["system"],
            &head["instructions"],
            own.get("parts").unwrap_or(own),
        ];
        let leading = items(&head[messages_name(api)]).iter();
        let blocks = (contents.into_iter().flat_map(blocks::of_content))
            .chain(leading.flat_map(|message| blocks::of(api, message)));
        let text = joined(&Vec::from_iter(blocks), "\n\n");
        if !text.is_empty() {
            self.conversation.instructions = Some(text);
        }
    }

    /// Adds the texts to embed.
    fn inputs(&mut self, input: &Value) {
        let is_tokens = input[0].is_number();
        let inputs = if is_tokens {
            std::slice::from_ref(input)
        } else {
            items(input)
        };
        let messages = inputs.iter().map(|one| Message::User(written(one)));
        self.conversation.messages.extend(messages);
    }

    fn message(&mut self, api: Api, message: &Value) {
        let is_of_model = blocks::author(message) == Author::Model;
        let mut parts = Vec::new();
        for block in blocks::of(api, message) {
            match block {
                Block::Text("") => {}
                Block::Text(text) if is_of_model => self.text_of_model(text),
                Block::File(_) if is_of_model => {}
                Block::Text(text) => parts.push(ContentPart::Text(text.to_owned())),
                Block::File(file) => parts.push(ContentPart::File(file.attachment())),
                Block::Call(call) => self.call(ToolCall {
                    id: call.id.to_owned(),
                    name: call.name.to_owned(),
                    arguments: written(call.arguments),
                }),
                Block::Result(result) => self.result(&result),
            }
        }
        if parts
            .iter()
            .any(|part| matches!(part, ContentPart::File(_)))
        {
            self.conversation.messages.push(Message::Parts(parts));
        } else if !parts.is_empty() {
            let text = ContentPart::text_of(&parts);
            self.conversation.messages.push(Message::User(text));
        }
    }

    /// Changes the answer at the end of the conversation, or begins one.
    fn answer<T>(&mut self, change: impl FnOnce(&mut Reply) -> T) -> T {
        let messages = &mut self.conversation.messages;
        let mut reply = match messages.pop_if(|last| matches!(last, Message::Assistant(_))) {
            Some(Message::Assistant(reply)) => reply,
            _ => Reply::default(),
        };
        let changed = change(&mut reply);
        messages.push(Message::Assistant(reply));
        changed
    }

    fn text_of_model(&mut self, text: &str) {
        self.answer(|reply| reply.text.push_str(text));
    }

    fn call(&mut self, mut call: ToolCall) {
        let (id, name) = (std::mem::take(&mut call.id), call.name.clone());
        let position = self.answer(|reply| {
            reply.calls.push(call);
            reply.calls.len()
        });
        self.calls.open(&id, &name, (position, name.clone()));
    }

    fn result(&mut self, result: &Returned<'_>) {
        let call = self.calls.close(result);
        let (position, name) = call.unwrap_or_else(|| (0, result.name.to_owned()));
        let blocks = [result.content, result.files]
            .map(blocks::of_content)
            .concat();
        let files = blocks.iter().filter_map(|block| match block {
            Block::File(file) => Some(file.attachment()),
            Block::Text(_) | Block::Call(_) | Block::Result(_) => None,
        });
        let files = Vec::from_iter(files);
        let is_data = blocks.is_empty() || (result.content.is_object() && !result.name.is_empty());
        self.conversation.messages.push(Message::Tool(CallResult {
            id: position.to_string(),
            name,
            text: if is_data {
                written(result.content)
            } else {
                joined(&blocks, "\n")
            },
            is_error: result.is_error,
            files,
        }));
    }
}

/// A string as it is, and other JSON as its text.
fn written(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

fn joined(blocks: &[Block<'_>], gap: &str) -> String {
    let texts = blocks.iter().filter_map(|block| match block {
        Block::Text(text) => Some(*text),
        Block::File(_) | Block::Call(_) | Block::Result(_) => None,
    });
    Vec::from_iter(texts).join(gap)
}
