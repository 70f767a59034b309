//! Computes the *digest* of a proxied request, which is what the run machine needs of its content: its hashed pieces
//! for matching against recorded calls, its tool results, and the tokens to reserve from budgets.
//!
//! A *piece* is one message, or the request's *head* (its other members and its leading system messages), as normalized
//! text with its hashes.

use std::collections::HashMap;
use std::sync::Arc;

use crane_actors::proxy::ProxyRequest;
use crane_core::json::{Json, parsed_bytes};
use crane_core::limits;
use crane_core::proxy::{Piece, Prompts, RequestDigest, ToolResult};
use serde_json::Value;

use super::ProviderWires;
use super::api::Api;
use super::blocks::{self, Author, Block, OpenCalls, messages_name};
use super::canonical::{self, piece};
use super::edits;
use super::route::{Kind, Route, passing_query};
use super::spelling::member;

/// Bytes of text per token. The value is low, so that estimates err on the high side.
const TOKEN_BYTES: usize = 2;
/// Where a request names a conversation, a prompt or a cache that only the provider has.
const KEPT_ELSEWHERE: [&str; 3] = ["conversation", "prompt", "cachedContent"];
/// The approximate memory overhead of a message, a time, a call or a result, without its text.
const ITEM_BYTES: usize = 200;

/// The digest of a request whose messages are those that were `read`, followed by those in `body`.
pub(super) fn of(
    route: &Route<'_>,
    request: &ProxyRequest,
    model: &str,
    body: &Value,
    mut read: Messages,
) -> Result<RequestDigest, String> {
    let (api, has_conversation) = (route.api, route.kind.has_conversation());
    let name = if has_conversation {
        messages_name(api)
    } else {
        "input"
    };
    check(api, has_conversation, name, &body[name])?;
    match has_conversation {
        true => read.add(api, blocks::items(&body[name]).to_vec()),
        // The texts to embed are data, whatever time is in them.
        false => read.pieces.push(piece(&body[name], false)),
    }
    let head = piece(
        &canonical::head(api, body, name, read.leading),
        has_conversation,
    );
    let (messages, tool_results, files) = (read.pieces, read.results, read.files);
    let bytes: usize = messages
        .iter()
        .chain([&head])
        .map(|piece| piece.json.as_str().len())
        .sum();
    let is_given = |name: &&'static str| !member(body, name).is_null();
    let unseen = KEPT_ELSEWHERE.into_iter().filter(is_given).count() * limits::UNSEEN_INPUT_TOKENS;
    let input = bytes.saturating_sub(files.bytes).div_ceil(TOKEN_BYTES) + files.tokens + unseen;
    let (max_output, least_output) = output_range(route, body);
    let previous = [
        &body["previous_response_id"],
        &body["previous_interaction_id"],
        &body["thread"]["previous_message_id"],
    ];
    Ok(RequestDigest {
        route: match passing_query(&request.query).as_str() {
            "" => request.path.as_str().into(),
            query => format!("{}?{query}", request.path).into(),
        },
        model: model.into(),
        previous_response: previous.into_iter().find_map(Value::as_str).map(Into::into),
        head,
        messages,
        tool_results,
        input_tokens: input as u64,
        max_output,
        least_output,
        answers: if has_conversation {
            edits::answers(api, body)
        } else {
            0
        },
        prompts: has_conversation.then_some::<&dyn Prompts>(&ProviderWires),
    })
}

/// The caller's limit of each answer, and the lowest limit that Crane may put in its place, in tokens.
fn output_range(route: &Route<'_>, body: &Value) -> (Option<u64>, u64) {
    let most = match route.kind {
        Kind::Answer => edits::own_limit(route.api, body),
        // No limit can be sent, so the budget must have room for a usual answer.
        Kind::Compaction => {
            return (
                Some(limits::PROXY_ANSWER_TOKENS),
                limits::PROXY_ANSWER_TOKENS,
            );
        }
        Kind::Embeddings | Kind::TokenCount => None,
    };
    let least = match edits::thinking(route.api, body) {
        0 => 0,
        budget => budget.saturating_add(1).min(most.unwrap_or(u64::MAX)),
    };
    (most, least)
}

/// Refuses messages in a form that no provider takes.
fn check(api: Api, has_conversation: bool, name: &str, messages: &Value) -> Result<(), String> {
    let is_usable = match messages {
        Value::Array(_) => true,
        Value::String(_) => !has_conversation || matches!(api, Api::Responses | Api::Interactions),
        Value::Object(_) => matches!(api, Api::GenerateContent | Api::Interactions),
        Value::Null => matches!(api, Api::Responses | Api::Interactions),
        Value::Bool(_) | Value::Number(_) => false,
    };
    let kind = crane_core::json::kind(messages);
    match is_usable {
        true => Ok(()),
        false if messages.is_null() => Err(format!("missing {name}; add it as a list")),
        false => Err(format!("{name} must be a list, got {kind}")),
    }
}

/// What the model reads beside the text of a request.
#[derive(Clone, Default)]
struct Files {
    /// The size of their base64 text.
    bytes: usize,
    tokens: usize,
}

impl Files {
    fn add(&mut self, block: &Block<'_>) {
        match block {
            Block::File(file) => {
                self.bytes += file.data.len();
                self.tokens += file.tokens();
            }
            Block::Result(result) => {
                let inner = [result.content, result.files].map(blocks::of_content);
                inner.iter().flatten().for_each(|block| self.add(block));
            }
            Block::Text(_) | Block::Call(_) => {}
        }
    }
}

/// What has been read of the messages of a request so far.
#[derive(Clone, Default)]
pub(super) struct Messages {
    /// The system messages at the start of the request. They belong to its head.
    leading: Vec<Value>,
    pieces: Vec<Piece>,
    results: Vec<ToolResult>,
    files: Files,
    /// The names and arguments of the calls without a result.
    calls: OpenCalls<(Arc<str>, Json)>,
    ids: HashMap<String, usize>,
    /// The approximate size of all calls' arguments and of the leading messages.
    other_bytes: usize,
}

impl Messages {
    /// Reads further messages. The last of the earlier ones must [end a row](canonical::ends_row).
    pub(super) fn add(&mut self, api: Api, mut messages: Vec<Value>) {
        canonical::arrange(&mut messages);
        for mut message in messages {
            let author = blocks::author(&message);
            if self.pieces.is_empty() && author == Author::System {
                self.other_bytes += parsed_bytes(&message.to_string());
                self.leading.push(message);
                continue;
            }
            self.read_blocks(api, &message);
            canonical::sort_parts(api, &mut message, &mut self.ids);
            let is_prompt = matches!(author, Author::System | Author::User);
            self.pieces.push(piece(&message, is_prompt));
        }
    }

    /// About how much memory it takes.
    pub(super) fn bytes(&self) -> usize {
        let texts = self.pieces.iter().map(|piece| piece.json.size());
        let times: usize = self.pieces.iter().map(|piece| piece.times.len()).sum();
        let items = self.pieces.len() + times + self.results.len() + self.ids.len();
        texts.sum::<usize>() + items * ITEM_BYTES + self.other_bytes
    }

    fn read_blocks(&mut self, api: Api, message: &Value) {
        if message["type"] == "item_reference" {
            self.files.tokens += limits::UNSEEN_ITEM_TOKENS;
        }
        for block in blocks::of(api, message) {
            self.files.add(&block);
            match block {
                Block::Call(call) => {
                    let arguments = arguments(call.arguments);
                    self.other_bytes += ITEM_BYTES + call.id.len() + arguments.size();
                    (self.calls).open(call.id, call.name, (call.name.into(), arguments));
                }
                Block::Result(result) => {
                    let call = self.calls.close(&result);
                    let (name, arguments) =
                        call.unwrap_or_else(|| (result.name.into(), Json::null()));
                    self.results.push(ToolResult {
                        message: self.pieces.len(),
                        call_id: (!result.id.is_empty()).then(|| result.id.into()),
                        name,
                        arguments,
                        is_error: result.is_error,
                    });
                }
                Block::Text(_) | Block::File(_) => {}
            }
        }
    }
}

/// The arguments of a call as JSON, also where the wire has them in a string.
fn arguments(written: &Value) -> Json {
    let parsed = written.as_str().and_then(|text| match text.trim() {
        "" => Some(Value::Object(serde_json::Map::new())),
        text => crane_core::json::parse(text).ok(),
    });
    Json::from_value(parsed.as_ref().unwrap_or(written))
}
