//! Converts between a model's answer as an ordered list of provider-specific parts and the provider-neutral `Reply`.
//! The order and extras such as signatures are kept in the reply's opaque data, so that they can be sent back. Text and
//! arguments are stored only once: the opaque data has just *slots* that mark their positions.

use crane_core::model::{Opaque, Reply, ToolCall};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// The members of a text or a call that only its provider understands: signatures, ids.
pub(crate) type Extra = Map<String, Value>;

/// A part of an answer.
#[derive(Debug)]
pub(crate) enum Part {
    Text(String, Extra),
    Call(ToolCall, Extra),
    /// Reasoning, or something unknown.
    Other(Value),
}

/// A part as it is stored in runs.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Slot {
    /// This many bytes of the reply's text.
    Text(usize, Extra),
    /// The next call.
    Call(Extra),
    Other(Value),
}

impl Part {
    /// A call whose arguments are a string, as it was written, or any other JSON.
    pub(crate) fn call(name: &Value, arguments: &Value, extra: Extra) -> Self {
        let arguments = match arguments {
            Value::String(text) if !matches!(text.trim(), "" | "null") => text.clone(),
            Value::String(_) | Value::Null => "{}".to_owned(),
            other => other.to_string(),
        };
        let name = name.as_str().unwrap_or_default().to_owned();
        Self::Call(
            ToolCall {
                id: String::new(),
                name,
                arguments,
            },
            extra,
        )
    }
}

/// The neutral form of an answer from `source`.
pub(crate) fn join(parts: Vec<Part>, source: String) -> Reply {
    let mut reply = Reply::default();
    let slots = parts.into_iter().map(|part| match part {
        Part::Text(text, extra) => {
            reply.text.push_str(&text);
            Slot::Text(text.len(), extra)
        }
        Part::Call(call, extra) => {
            reply.calls.push(call);
            Slot::Call(extra)
        }
        Part::Other(value) => Slot::Other(value),
    });
    let slots: Vec<Slot> = slots.collect();
    let is_plain =
        |slot: &Slot| matches!(slot, Slot::Text(_, extra) | Slot::Call(extra) if extra.is_empty());
    if !slots.iter().all(is_plain) {
        reply.opaque = serde_json::to_value(slots)
            .ok()
            .map(|parts| Opaque { source, parts });
    }
    reply
}

/// The parts of an earlier answer as they are sent to `source`. Providers refuse an answer without
/// content, also one that has only reasoning.
pub(crate) fn split(reply: &Reply, source: &str) -> Vec<Part> {
    let is_blank = reply.text.trim().is_empty();
    if is_blank && reply.calls.is_empty() {
        return vec![Part::Text(EMPTY.to_owned(), Extra::new())];
    }
    let own = reply
        .opaque
        .as_ref()
        .filter(|opaque| opaque.source == source);
    let slots = own
        .and_then(|opaque| Vec::<Slot>::deserialize(&opaque.parts).ok())
        .unwrap_or_default();
    // Secrets are masked after the slots were computed, so the text may have another length now.
    let last_text = slots
        .iter()
        .rposition(|slot| matches!(slot, Slot::Text(..)));
    let (mut rest, mut calls) = (reply.text.as_str(), reply.calls.iter().map(acceptable));
    let mut parts = Vec::new();
    for (place, slot) in slots.into_iter().enumerate() {
        match slot {
            Slot::Text(bytes, extra) => {
                let bytes = if Some(place) == last_text {
                    rest.len()
                } else {
                    rest.floor_char_boundary(bytes)
                };
                parts.push(Part::Text(rest[..bytes].to_owned(), extra));
                rest = &rest[bytes..];
            }
            Slot::Call(extra) => parts.extend(calls.next().map(|call| Part::Call(call, extra))),
            Slot::Other(value) => parts.push(Part::Other(value)),
        }
    }
    if !is_blank && !rest.is_empty() {
        parts.push(Part::Text(rest.to_owned(), Extra::new()));
    }
    parts.extend(calls.map(|call| Part::Call(call, Extra::new())));
    parts
}

/// A copy of the call with repaired arguments, since malformed ones in a history make providers refuse every further
/// request.
fn acceptable(call: &ToolCall) -> ToolCall {
    let mut call = call.clone();
    if let Some(repaired) = crane_core::json::without_lone_surrogates(&call.arguments) {
        call.arguments = repaired;
    }
    if serde_json::from_str::<Extra>(&call.arguments).is_err() {
        call.arguments = "{}".to_owned();
    }
    call
}

/// The arguments of a call as an object.
pub(crate) fn arguments(call: &ToolCall) -> Value {
    Value::Object(crane_core::json::parse(&call.arguments).unwrap_or_default())
}

const EMPTY: &str = "(empty)";

/// The text, or a placeholder for providers that refuse blank ones.
pub(crate) fn filled(text: &str) -> &str {
    if text.trim().is_empty() { EMPTY } else { text }
}

/// These members of an object, as far as it has them.
pub(crate) fn pick(value: &Value, keys: &[&str]) -> Extra {
    let present = keys.iter().filter(|key| !value[key].is_null());
    present
        .map(|key| ((*key).to_owned(), value[key].clone()))
        .collect()
}

/// The object with these members added.
pub(crate) fn with(mut value: Value, extra: Extra) -> Value {
    if let Value::Object(members) = &mut value {
        members.extend(extra);
    }
    value
}
