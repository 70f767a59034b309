//! `Draft` accumulates a model's answer while its events arrive. The helpers here read JSON of any shape without
//! failing.

use std::collections::BTreeMap;

use crane_core::limits;
use crane_core::model::{ModelFailure, Receipt, StopReason, TokenUsage};
use serde_json::{Value, json};

use super::think::ThinkBlock;
use crate::failure;

/// What has arrived of an answer.
#[derive(Debug, Default)]
pub(crate) struct Draft {
    /// The text that was streamed.
    pub(crate) text: String,
    /// The `<think>` block before the text, in the format `openai`.
    pub(crate) think: ThinkBlock,
    /// The blocks, items, parts or calls in the provider's own format, by their index.
    pub(crate) items: BTreeMap<u64, Value>,
    /// What else the wire remembers between events: an object, or null.
    pub(crate) notes: Value,
    pub(crate) usage: Option<TokenUsage>,
    pub(crate) receipt: Receipt,
    /// Set once the answer is whole; its usage may still follow.
    pub(crate) stop: Option<StopReason>,
    /// Whether the last event has arrived.
    pub(crate) is_over: bool,
}

impl Draft {
    pub(crate) fn check_size(&self) -> Result<(), ModelFailure> {
        failure::check_size(self.items.len(), limits::MODEL_ANSWER_PARTS, "parts")?;
        failure::check_size(self.text.len(), limits::MODEL_EVENT_BYTES, "bytes of text")
    }

    /// Notes how the provider names the response and its model. What is too long for a name is left out.
    pub(crate) fn identify(&mut self, id: &Value, model: &Value) {
        for (known, given) in [(&mut self.receipt.id, id), (&mut self.receipt.model, model)] {
            if known.is_none() && (1..=limits::MODEL_NAME_BYTES).contains(&string(given).len()) {
                *known = Some(string(given).to_owned());
            }
        }
    }

    /// The item at this place; the last one if the event does not name a place.
    pub(crate) fn item(&mut self, place: &Value) -> &mut Value {
        let last = self.items.keys().next_back().copied();
        self.items
            .entry(place.as_u64().or(last).unwrap_or(0))
            .or_default()
    }

    /// Puts an item at this place, or at the end.
    pub(crate) fn put(&mut self, place: &Value, item: Value) {
        self.items
            .insert(place.as_u64().unwrap_or(self.items.len() as u64), item);
    }
}

pub(crate) fn string(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

pub(crate) fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

pub(crate) fn count(value: &Value) -> u64 {
    value.as_u64().unwrap_or(0)
}

/// The output tokens of an answer, including those that its provider counts only in the total, as some do with
/// reasoning.
pub(crate) fn output_within(total: &Value, input: u64, output: u64) -> u64 {
    output.max(count(total).saturating_sub(input))
}

/// The text of content that is a string or a list of parts.
pub(crate) fn text_of(content: &Value) -> String {
    let parts = list(content)
        .iter()
        .flat_map(|part| [&part["text"], &part["refusal"]]);
    parts.chain([content]).map(string).collect()
}

/// Appends a piece to a string in an object.
pub(crate) fn grow(object: &mut Value, key: &str, piece: &str) {
    if !object.is_object() {
        *object = json!({});
    }
    match &mut object[key] {
        Value::String(text) => text.push_str(piece),
        other => *other = piece.into(),
    }
}

/// Adds parts to a conversation whose roles must alternate.
pub(crate) fn add_turn(turns: &mut Vec<Value>, role: &str, key: &str, parts: Vec<Value>) {
    if turns.last().is_none_or(|last| last["role"] != role) {
        turns.push(json!({"role": role, key: []}));
    }
    if let Some(Value::Array(known)) = turns.last_mut().map(|last| &mut last[key]) {
        known.extend(parts);
    }
}
