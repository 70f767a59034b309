//! The checks that the fake provider's rules apply to a request body, to refuse what real models refuse.

use std::hash::{DefaultHasher, Hash, Hasher};

use serde_json::Value;

use crate::Wire;
use crate::testing::history::signer;
use crate::testing::script::Asked;
use crate::wire::draft::{count, list, string};

/// Claude's models from version 5 on.
pub(super) const CLAUDE_5: &[&str] = &[
    "claude-fable-5",
    "claude-mythos-5",
    "claude-opus-5",
    "claude-sonnet-5",
    "claude-haiku-5",
];

/// Whether a real Claude, or one that `stands_for_one`, begins its answer with thinking.
pub(in crate::testing) fn thinks(asked: &Asked, body: &Value, stands_for_one: bool) -> bool {
    let is = |name: &&str| stands_for_one || asked.model.starts_with(name);
    asked.wire == Wire::Anthropic
        && match thinking(body) {
            "" => CLAUDE_5.iter().any(is),
            "enabled" | "adaptive" => is(&"claude-"),
            _ => false,
        }
}

/// What the reasoning after this many messages is bound to: everything before it at Anthropic, and the API key
/// elsewhere.
pub(in crate::testing) fn binding(asked: &Asked, body: &Value, messages: usize) -> String {
    let mut hash = DefaultHasher::new();
    match asked.wire {
        Wire::OpenAi => return String::new(),
        Wire::OpenAiResponses | Wire::Gemini => asked.key().hash(&mut hash),
        Wire::Anthropic => {
            let before = list(&body["messages"]).iter().take(messages);
            for value in [&body["system"], &body["tools"]].into_iter().chain(before) {
                hash_content(value, &mut hash);
            }
        }
    }
    format!("{:016x}:", hash.finish())
}

/// Neither the marks for the cache nor other thinking are part of what a block is bound to.
fn hash_content(value: &Value, hash: &mut DefaultHasher) {
    match value {
        Value::Object(_) if is_thinking(value) => {}
        Value::Object(members) => (members.iter())
            .filter(|(name, _)| !matches!(name.as_str(), "cache_control" | "type"))
            .for_each(|(_, member)| hash_content(member, hash)),
        Value::Array(items) => items.iter().for_each(|item| hash_content(item, hash)),
        other => other.hash(hash),
    }
}

/// The place of the first message with reasoning that this model has signed under another binding.
pub(super) fn first_stale(asked: &Asked, body: &Value) -> Option<usize> {
    let (messages, field) = match asked.wire {
        Wire::OpenAi => return None,
        Wire::OpenAiResponses => ("input", "encrypted_content"),
        Wire::Anthropic => ("messages", "signature"),
        Wire::Gemini => ("contents", "thoughtSignature"),
    };
    let signer = signer(asked);
    (list(&body[messages]).iter().enumerate()).position(|(place, message)| {
        let parts = list(&message["content"])
            .iter()
            .chain(list(&message["parts"]));
        let signatures = parts.chain([message]).map(|part| string(&part[field]));
        let mut own = signatures.filter_map(|signature| signature.strip_prefix(&signer));
        own.any(|rest| !rest.starts_with(&binding(asked, body, place)))
    })
}

pub(super) fn has_stale_reasoning(asked: &Asked, body: &Value) -> bool {
    body["thinking"]["block_binding"]["prefix_mismatch_behavior"] != "drop_block"
        && first_stale(asked, body).is_some()
}

fn is_thinking(block: &Value) -> bool {
    matches!(string(&block["type"]), "thinking" | "redacted_thinking")
}

/// The type of Anthropic's thinking; empty if the request leaves it to the model.
pub(super) fn thinking(body: &Value) -> &str {
    string(&body["thinking"]["type"])
}

/// The level of reasoning on any wire but Gemini's; empty if the request leaves it to the model.
pub(super) fn effort(body: &Value) -> &str {
    let places = [
        "/reasoning_effort",
        "/reasoning/effort",
        "/output_config/effort",
    ];
    let given = places.into_iter().find_map(|place| body.pointer(place));
    given.map_or("", string)
}

/// A member of Gemini's settings for thinking.
pub(super) fn thinking_config<'v>(body: &'v Value, name: &str) -> &'v Value {
    &body["generationConfig"]["thinkingConfig"][name]
}

pub(super) fn has_any(object: &Value, names: &[&str]) -> bool {
    names.iter().any(|name| !object[name].is_null())
}

pub(super) fn has_tools(body: &Value) -> bool {
    !list(&body["tools"]).is_empty()
}

pub(super) fn has_beta(asked: &Asked, name: &str) -> bool {
    let betas = asked.headers.get("anthropic-beta");
    betas.is_some_and(|betas| betas.contains(name))
}

pub(super) fn samples_while_thinking(_: &Asked, body: &Value) -> bool {
    let is = |name: &str, is_refused: fn(f64) -> bool| body[name].as_f64().is_some_and(is_refused);
    matches!(thinking(body), "enabled" | "adaptive")
        && (is("temperature", |value| value < 1.0)
            || is("top_p", |value| value < 0.95)
            || is("top_k", |_| true))
}

pub(super) fn has_budget_out_of_range(_: &Asked, body: &Value) -> bool {
    let allowed = 1_024..count(&body["max_tokens"]);
    thinking(body) == "enabled" && !allowed.contains(&count(&body["thinking"]["budget_tokens"]))
}

/// Whether the answers since the last question have begun without the thinking that the request has a budget for.
pub(super) fn has_turn_without_thinking(_: &Asked, body: &Value) -> bool {
    let mut first = None;
    for message in list(&body["messages"]) {
        let opening = &message["content"][0];
        if message["role"] == "assistant" {
            first.get_or_insert(opening);
        } else if opening["type"] != "tool_result" {
            first = None;
        }
    }
    thinking(body) == "enabled" && first.is_some_and(|block| !is_thinking(block))
}

pub(super) fn ends_with_role(messages: &Value, role: &str) -> bool {
    list(messages)
        .last()
        .is_some_and(|last| last["role"] == role)
}

/// The sum of `own` over a value and all values in it.
fn total(value: &Value, own: &dyn Fn(&Value) -> usize) -> usize {
    let members = value.as_object().into_iter().flat_map(|all| all.values());
    let inner = members.chain(list(value)).map(|inner| total(inner, own));
    own(value) + inner.sum::<usize>()
}

pub(super) fn has_too_many_optional(_: &Asked, body: &Value) -> bool {
    let optional = |schema: &Value| {
        let all = schema["properties"].as_object().map_or(0, |all| all.len());
        all.saturating_sub(list(&schema["required"]).len())
    };
    total(&body["output_config"]["format"], &optional) > 24
}

pub(super) fn has_too_many_unions(_: &Asked, body: &Value) -> bool {
    let union =
        |schema: &Value| usize::from(schema["anyOf"].is_array() || schema["type"].is_array());
    total(&body["output_config"]["format"], &union) > 16
}

pub(super) fn has_rare_image(asked: &Asked, _: &Value) -> bool {
    ["heic", "avif", "bmp", "tiff"].into_iter().any(|kind| {
        let forms = [
            format!("\"media_type\":\"image/{kind}\""),
            format!("url\":\"data:image/{kind};"),
        ];
        forms.iter().any(|form| asked.body.contains(form))
    })
}

pub(super) fn has_lone_reasoning(_: &Asked, body: &Value) -> bool {
    let items = list(&body["input"]);
    items.iter().enumerate().any(|(place, item)| {
        let is_followed = items
            .get(place + 1)
            .is_some_and(|next| next["id"].is_string());
        item["type"] == "reasoning" && !is_followed
    })
}

pub(super) fn has_item_without_reasoning(_: &Asked, body: &Value) -> bool {
    let items = list(&body["input"]);
    items.iter().enumerate().any(|(place, item)| {
        let mut answer = items[..place]
            .iter()
            .rev()
            .take_while(|item| item["id"].is_string());
        item["type"] == "function_call"
            && item["id"].is_string()
            && !answer.any(|item| item["type"] == "reasoning")
    })
}

pub(super) fn has_bare_signature(_: &Asked, body: &Value) -> bool {
    let parts = list(&body["contents"])
        .iter()
        .flat_map(|turn| list(&turn["parts"]));
    let mut parts = parts.filter_map(Value::as_object);
    parts.any(|part| part.len() == 1 && part.contains_key("thoughtSignature"))
}

pub(super) fn begins_with_call(_: &Asked, body: &Value) -> bool {
    let parts = list(&body["contents"][0]["parts"]);
    parts.iter().any(|part| part["functionCall"].is_object())
}
