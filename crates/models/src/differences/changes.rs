//! The functions that rewrite a request for a provider's known deviation from its wire format. The table in `known.rs`
//! says which refusal calls for which function.

use crane_core::model::{Message, ModelRequest, Reasoning, Reply};
use serde_json::{Value, json};

use crate::schema;
use crate::wire::files;
use crate::wire::gemini::FOREIGN_CALL;

/// The lowest limit of an answer that Responses takes, in tokens.
const LEAST_OUTPUT: u64 = 16;

pub(super) fn schema_into_prompt(request: &mut ModelRequest) {
    request.instructions = schema::instructions(request, false);
    request.schema = None;
}

/// Inserts an assistant message wherever a user message directly follows a tool result.
pub(super) fn answer_results(request: &mut ModelRequest) {
    files::move_behind_results(request);
    for message in std::mem::take(&mut request.messages) {
        if let (Some(Message::Tool(_)), Message::User(_) | Message::Parts(_)) =
            (request.messages.last(), &message)
        {
            request.messages.push(Message::Assistant(Reply {
                text: "I have the results.".to_owned(),
                ..Reply::default()
            }));
        }
        request.messages.push(message);
    }
}

pub(super) fn drop_include(body: &mut Value) {
    remove(body, "include");
}

pub(super) fn drop_stream_options(body: &mut Value) {
    remove(body, "stream_options");
}

pub(super) fn rename(body: &mut Value, from: &str, to: &str) {
    if let Some(value) = remove(body, from) {
        body[to] = value;
    }
}

pub(super) fn add_reasoning(body: &mut Value) {
    for turn in turns_with_calls(body).filter(|turn| turn["reasoning_content"].is_null()) {
        turn["reasoning_content"] = "".into();
    }
}

/// Adds a placeholder signature to the first call of each turn. Among parallel calls, only the first has a signature.
pub(super) fn add_signatures(body: &mut Value) {
    let first_calls = turns_with_calls(body).filter_map(|turn| items(turn, "tool_calls").next());
    for call in first_calls.filter(|call| call["extra_content"].is_null()) {
        call["extra_content"] = json!({"google": {"thought_signature": FOREIGN_CALL}});
    }
}

pub(super) fn drop_call_ids(body: &mut Value) {
    for part in items(body, "contents").flat_map(|turn| items(turn, "parts")) {
        for kind in ["functionCall", "functionResponse"] {
            if let Some(inner) = part.get_mut(kind) {
                remove(inner, "id");
            }
        }
    }
}

/// Where reasoning is switched off, asks for as little as all models of the wire take.
pub(super) fn reason_least(body: &mut Value, _: &ModelRequest) {
    for pointer in ["/reasoning_effort", "/reasoning/effort"] {
        if let Some(effort) = body
            .pointer_mut(pointer)
            .filter(|effort| **effort == "none")
        {
            *effort = "low".into();
        }
    }
    let budget = body.pointer_mut("/generationConfig/thinkingConfig/thinkingBudget");
    if let Some(budget) = budget.filter(|budget| **budget == 0) {
        *budget = 128.into();
    }
    if body["thinking"]["type"] == "disabled" {
        set_effort(body, Reasoning::Low);
    }
}

pub(super) fn think_adaptively(body: &mut Value, request: &ModelRequest) {
    if let Some(level) = request.reasoning.filter(|level| *level != Reasoning::Off) {
        set_effort(body, level);
    }
}

/// Asks for one of the two levels that Gemma has.
pub(super) fn think_by_level(body: &mut Value, request: &ModelRequest) {
    let level = match request.reasoning {
        None => return,
        Some(Reasoning::Off) => "MINIMAL",
        Some(_) => "HIGH",
    };
    body["generationConfig"]["thinkingConfig"] = json!({"thinkingLevel": level});
}

pub(super) fn allow_least_output(body: &mut Value) {
    if let Some(limit) = body["max_output_tokens"].as_u64() {
        body["max_output_tokens"] = limit.max(LEAST_OUTPUT).into();
    }
}

fn set_effort(body: &mut Value, level: Reasoning) {
    body["thinking"] = json!({"type": "adaptive"});
    body["output_config"]["effort"] = level.as_str().into();
    remove(body, "temperature");
}

fn turns_with_calls(body: &mut Value) -> impl Iterator<Item = &mut Value> {
    items(body, "messages").filter(|turn| turn["tool_calls"].is_array())
}

fn items<'v>(object: &'v mut Value, key: &'static str) -> impl Iterator<Item = &'v mut Value> {
    object
        .get_mut(key)
        .and_then(Value::as_array_mut)
        .into_iter()
        .flatten()
}

fn remove(object: &mut Value, key: &str) -> Option<Value> {
    object.as_object_mut()?.shift_remove(key)
}
