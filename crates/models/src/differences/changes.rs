//! The changes to a request that the known differences ask for.

use crane_core::model::{Message, ModelRequest, Reply};
use serde_json::{Value, json};

use crate::schema;
use crate::wire::gemini::FOREIGN_CALL;

pub(super) fn schema_into_prompt(request: &mut ModelRequest) {
    request.instructions = schema::instructions(request, false);
    request.schema = None;
}

/// Puts an answer wherever a message of the user follows a result.
pub(super) fn answer_results(request: &mut ModelRequest) {
    for message in std::mem::take(&mut request.messages) {
        if let (Some(Message::Tool(_)), Message::User(_)) = (request.messages.last(), &message) {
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

/// Of parallel calls only the first has a signature.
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
