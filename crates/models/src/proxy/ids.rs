//! Reads and replaces the ids of tool calls in a request's messages, so that a replay can match a recorded request
//! although a framework invented other ids.
//!
//! A `Piece` is one message as normalized text with its hashes.

use std::collections::{BTreeMap, HashMap};

use crane_core::json::Json;
use crane_core::proxy::Piece;
use serde_json::Value;

use super::api::Api;
use super::blocks::{self, Author, Block};
use super::canonical;

/// The members that hold the id in tool calls and results.
const MEMBERS: [&str; 4] = ["id", "call_id", "tool_call_id", "tool_use_id"];

pub(super) fn of_calls(api: Api, message: &Json) -> Vec<String> {
    let message = message.to_value();
    let ids = blocks::of(api, &message)
        .into_iter()
        .filter_map(|block| match block {
            Block::Call(call) => Some(call.id.to_owned()),
            Block::Text(_) | Block::File(_) | Block::Result(_) => None,
        });
    ids.collect()
}

/// These messages with their ids replaced according to `others`. Results are sorted by id, so their order may change.
pub(super) fn exchanged(
    api: Api,
    pieces: &[Piece],
    others: &BTreeMap<String, String>,
) -> Vec<Piece> {
    let mut messages = Vec::from_iter(pieces.iter().map(|piece| piece.json.to_value()));
    messages
        .iter_mut()
        .for_each(|message| exchange(message, others));
    canonical::arrange(&mut messages);
    // Reuse the original piece for an unchanged message. Its hashes were computed before its secrets were masked, so
    // they cannot be computed again from its text.
    let unchanged: HashMap<_, _> = pieces.iter().map(|it| (it.json.as_str(), it)).collect();
    let mut numbers = HashMap::new();
    let read = |mut message: Value| {
        canonical::sort_parts(api, &mut message, &mut numbers);
        let is_prompt = matches!(blocks::author(&message), Author::System | Author::User);
        let piece = canonical::piece(&message, is_prompt);
        unchanged
            .get(piece.json.as_str())
            .copied()
            .cloned()
            .unwrap_or(piece)
    };
    messages.into_iter().map(read).collect()
}

fn exchange(value: &mut Value, others: &BTreeMap<String, String>) {
    for (name, member) in value.as_object_mut().into_iter().flatten() {
        if let Value::Array(parts) = member {
            parts.iter_mut().for_each(|part| exchange(part, others));
        } else if MEMBERS.contains(&name.as_str())
            && let Some(other) = member.as_str().and_then(|id| others.get(id))
        {
            *member = other.as_str().into();
        }
    }
}
