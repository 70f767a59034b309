//! Finds and removes the signed reasoning blocks in a request, for each provider's format (*wire*). This is needed when
//! a provider refuses earlier reasoning.

use std::collections::HashSet;

use serde_json::Value;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::provider::Wire;
use crate::wire::draft::{list, string};
use crate::wire::gemini::FOREIGN_CALL;
use crate::wire::settings;

/// Gemini takes both spellings.
const SIGNATURES: [&str; 2] = ["thoughtSignature", "thought_signature"];
/// Where OpenRouter and LiteLLM carry the reasoning of other wires on Chat Completions.
const CARRIED: [&str; 2] = ["reasoning_details", "thinking_blocks"];
/// Where Gemini has the signature of a call on that wire.
const CALL_SIGNATURE: &str = "/extra_content/google/thought_signature";
/// The members that may come and go while a message says the same.
const INCIDENTAL: [&str; 4] = ["cache_control", "id", "role", "type"];

/// The member of a body that has its messages.
pub(super) fn messages(wire: Wire) -> &'static str {
    match wire {
        Wire::OpenAi | Wire::Anthropic => "messages",
        Wire::OpenAiResponses => "input",
        Wire::Gemini => "contents",
    }
}

fn is_reasoning(block: &Value) -> bool {
    matches!(
        string(&block["type"]),
        "thinking" | "redacted_thinking" | "reasoning"
    )
}

/// Adds a value's content to a hash. The result does not depend on reasoning blocks or on cache markers.
pub(super) fn hash(before: u64, value: &Value) -> u64 {
    let is_content = |name: &str| {
        !(INCIDENTAL.iter().chain(&SIGNATURES).chain(&CARRIED)).any(|other| *other == name)
    };
    match value {
        Value::Null => before,
        Value::String(text) if text.is_empty() => before,
        Value::Object(_) if is_reasoning(value) => before,
        Value::Object(members) => (members.iter())
            .filter(|(name, _)| is_content(name))
            .fold(before, |before, (_, member)| hash(before, member)),
        Value::Array(items) => items.iter().fold(before, hash),
        Value::String(text) => xxh3_64_with_seed(text.as_bytes(), before),
        Value::Bool(_) | Value::Number(_) => {
            xxh3_64_with_seed(value.to_string().as_bytes(), before)
        }
    }
}

/// The parts of a message that its provider verifies.
pub(super) fn signed(wire: Wire, message: &Value) -> Vec<&Value> {
    let mut signed: Vec<&Value> = match wire {
        Wire::OpenAi => {
            let calls = list(&message["tool_calls"]).iter();
            let of_calls = calls.filter_map(|call| call.pointer(CALL_SIGNATURE));
            of_calls.chain(CARRIED.map(|name| &message[name])).collect()
        }
        Wire::OpenAiResponses if is_reasoning(message) => vec![&message["encrypted_content"]],
        Wire::OpenAiResponses => Vec::new(),
        Wire::Anthropic => {
            let blocks = list(&message["content"]).iter();
            blocks.filter(|block| is_reasoning(block)).collect()
        }
        Wire::Gemini => {
            let parts = list(&message["parts"]).iter();
            (parts.flat_map(|part| SIGNATURES.map(|name| &part[name]))).collect()
        }
    };
    signed.retain(|value| !value.is_null() && **value != FOREIGN_CALL);
    signed
}

/// Removes the reasoning of the messages at these places, and each message that has nothing else.
pub(super) fn remove(wire: Wire, body: &mut Value, places: &HashSet<usize>) {
    let messages = body.get_mut(messages(wire)).and_then(Value::as_array_mut);
    let Some(messages) = messages.filter(|_| !places.is_empty()) else {
        return;
    };
    let (mut place, mut is_behind_removed) = (0, false);
    messages.retain_mut(|message| {
        let is_stale = places.contains(&place);
        place += 1;
        match wire {
            Wire::OpenAiResponses => {
                untie(message, is_stale, &mut is_behind_removed);
                !is_stale
            }
            _ if !is_stale => true,
            Wire::OpenAi => {
                unsign_chat(message);
                true
            }
            Wire::Anthropic => keep(&mut message["content"], |block| !is_reasoning(block)),
            Wire::Gemini => keep(&mut message["parts"], unsign_part),
        }
    });
    if wire == Wire::Anthropic {
        settings::think_from_next_turn(body);
    }
}

/// Keeps some items of a list, and returns whether any are left.
fn keep(items: &mut Value, is_kept: impl FnMut(&mut Value) -> bool) -> bool {
    items.as_array_mut().is_none_or(|items| {
        items.retain_mut(is_kept);
        !items.is_empty()
    })
}

/// Removes the id of an item that follows removed reasoning. The id ties it to that reasoning, so OpenAI would refuse
/// it.
fn untie(item: &mut Value, is_stale: bool, is_behind_removed: &mut bool) {
    let is_answer = item["role"] == "assistant"
        || matches!(string(&item["type"]), "function_call" | "custom_tool_call");
    if is_reasoning(item) || item["role"] == "user" {
        *is_behind_removed = is_stale;
    } else if let Some(members) = item
        .as_object_mut()
        .filter(|_| is_answer && *is_behind_removed)
    {
        members.shift_remove("id");
    }
}

fn unsign_chat(message: &mut Value) {
    let Some(members) = message.as_object_mut() else {
        return;
    };
    members.retain(|name, _| !CARRIED.contains(&name.as_str()));
    let calls = members.get_mut("tool_calls").and_then(Value::as_array_mut);
    let calls = calls.into_iter().flatten();
    for signature in calls.filter_map(|call| call.pointer_mut(CALL_SIGNATURE)) {
        *signature = FOREIGN_CALL.into();
    }
}

/// Removes the signature of a Gemini part. A call needs one, so it gets a placeholder. Returns whether anything is left
/// of the part.
fn unsign_part(part: &mut Value) -> bool {
    let is_call = part["functionCall"].is_object() || part["function_call"].is_object();
    let Some(members) = part.as_object_mut() else {
        return true;
    };
    let count = members.len();
    members.retain(|name, _| !SIGNATURES.contains(&name.as_str()));
    if is_call && members.len() < count {
        members.insert(SIGNATURES[0].to_owned(), FOREIGN_CALL.into());
    }
    members.values().any(|value| *value != "")
}
