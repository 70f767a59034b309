//! What a run needs to know of a request: its pieces for matching, its results of tools, and what to reserve.

use crane_actors::proxy::ProxyRequest;
use crane_core::json::Json;
use crane_core::limits;
use crane_core::proxy::{Prompts, RequestDigest, ToolResult};
use serde_json::Value;

use super::ProviderWires;
use super::blocks::{self, Author, Block, Call, OpenCalls, messages_name};
use super::canonical::{Canonical, piece};
use super::edits;
use super::route::{Kind, Route, passing_query};
use super::spelling::member;
use crate::provider::Wire;

/// Bytes of text for each token, on the safe side.
const TOKEN_BYTES: usize = 2;
/// Where a request names a conversation, a prompt or a cache that only the provider has.
const KEPT_ELSEWHERE: [&str; 3] = ["conversation", "prompt", "cachedContent"];

pub(super) fn of(
    route: &Route<'_>,
    request: &ProxyRequest,
    model: &str,
    body: &Value,
) -> Result<RequestDigest, String> {
    let (wire, is_answer) = (route.wire, route.kind == Kind::Answer);
    let name = if is_answer {
        messages_name(wire)
    } else {
        "input"
    };
    check(wire, is_answer, name, &body[name])?;
    let mut canonical = Canonical::of(wire, body, name);
    let (tool_results, files) = match is_answer {
        true => read_blocks(wire, &canonical.messages),
        false => Default::default(),
    };
    canonical.sort_parts(wire);
    let head = piece(&canonical.head, is_answer);
    // The texts to embed are data, whatever time is in them.
    let messages = Vec::from_iter(canonical.messages.iter().map(|message| {
        let is_prompt = matches!(blocks::author(message), Author::System | Author::User);
        piece(message, is_answer && is_prompt)
    }));
    let bytes: usize = messages
        .iter()
        .chain([&head])
        .map(|piece| piece.json.as_str().len())
        .sum();
    let is_given = |name: &&'static str| !member(body, name).is_null();
    let unseen = KEPT_ELSEWHERE.into_iter().filter(is_given).count() * limits::UNSEEN_INPUT_TOKENS;
    let input = bytes.saturating_sub(files.bytes).div_ceil(TOKEN_BYTES) + files.tokens + unseen;
    let max_output = edits::own_limit(wire, body).filter(|_| is_answer);
    let previous = body["previous_response_id"].as_str();
    Ok(RequestDigest {
        route: match passing_query(&request.query).as_str() {
            "" => request.path.as_str().into(),
            query => format!("{}?{query}", request.path).into(),
        },
        model: model.into(),
        previous_response: previous
            .or(body["thread"]["previous_message_id"].as_str())
            .map(Into::into),
        head,
        messages,
        tool_results,
        input_tokens: input as u64,
        max_output,
        least_output: match edits::thinking(wire, body) {
            0 => 0,
            budget => budget.saturating_add(1).min(max_output.unwrap_or(u64::MAX)),
        },
        answers: if is_answer {
            edits::answers(wire, body)
        } else {
            0
        },
        prompts: is_answer.then_some::<&dyn Prompts>(&ProviderWires),
    })
}

/// Refuses messages in a form that no provider takes.
fn check(wire: Wire, is_answer: bool, name: &str, messages: &Value) -> Result<(), String> {
    let is_usable = match messages {
        Value::Array(_) => true,
        Value::String(_) => !is_answer || wire == Wire::OpenAiResponses,
        Value::Object(_) => is_answer && wire == Wire::Gemini,
        Value::Null => wire == Wire::OpenAiResponses,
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
#[derive(Default)]
struct Files {
    /// Of their base64.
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

fn read_blocks(wire: Wire, messages: &[Value]) -> (Vec<ToolResult>, Files) {
    let (mut results, mut files) = (Vec::new(), Files::default());
    let mut calls: OpenCalls<Call<'_>> = OpenCalls::new();
    for (position, message) in messages.iter().enumerate() {
        if message["type"] == "item_reference" {
            files.tokens += limits::UNSEEN_ITEM_TOKENS;
        }
        for block in blocks::of(wire, message) {
            files.add(&block);
            match block {
                Block::Call(call) => calls.open(call.id, call.name, call),
                Block::Result(result) => {
                    let call = calls.close(&result);
                    results.push(ToolResult {
                        message: position,
                        call_id: (!result.id.is_empty()).then(|| result.id.into()),
                        name: call.map_or(result.name, |call| call.name).into(),
                        arguments: call.map_or_else(Json::null, |call| arguments(call.arguments)),
                        is_error: result.is_error,
                    });
                }
                Block::Text(_) | Block::File(_) => {}
            }
        }
    }
    (results, files)
}

/// The arguments of a call as JSON, also where the wire has them in a string.
fn arguments(written: &Value) -> Json {
    let parsed = written.as_str().and_then(|text| match text.trim() {
        "" => Some(Value::Object(serde_json::Map::new())),
        text => crane_core::json::parse(text).ok(),
    });
    Json::from_value(parsed.as_ref().unwrap_or(written))
}
