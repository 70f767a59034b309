//! Normalizes a proxied request, so that two requests that ask the same thing get the same text and hashes. It drops
//! members that the model never reads and cache markers, sorts keys and adjacent tool results, and finds the dates and
//! times to mask.

use std::collections::HashMap;
use std::ops::Range;

use crane_core::json::Json;
use crane_core::proxy::{Piece, WrittenTime, fingerprint};
use serde_json::{Map, Value};

use super::api::Api;
use super::blocks::{self, Block, parts_name};
use super::spelling::name_in;
use super::times;

/// The members of a request that the model never reads.
const IGNORED: [&str; 4] = ["metadata", "user", "safety_identifier", "prompt_cache_key"];
/// The members that name an earlier response, either to continue it or for cache statistics. They differ in each turn.
const EARLIER: [(&str, &str); 5] = [
    ("", "previous_response_id"),
    ("", "previous_interaction_id"),
    ("/thread", "previous_message_id"),
    ("/diagnostics", "previous_message_id"),
    ("/prompt_cache_options", "comparison_response_id"),
];
/// The marks for the provider's cache, which clients move to the newest message in each turn.
const MARKS: [&str; 2] = ["cache_control", "prompt_cache_breakpoint"];
/// The members whose parts may have such marks.
const MARKED: [&str; 4] = ["system", "tools", "content", "output"];

/// The *head* of a request: everything but its messages, which are in the member `name`. The `leading` system messages
/// stay in it.
pub(super) fn head(api: Api, body: &Value, name: &str, leading: Vec<Value>) -> Value {
    // The hashes that are stored for `generateContent` include its labels.
    let is_ignored =
        |key: &str| IGNORED.contains(&key) || (api == Api::Interactions && key == "labels");
    let is_kept = |(key, _): &(&String, &Value)| *key != name && !is_ignored(key);
    let members = body.as_object().into_iter().flatten().filter(is_kept);
    let mut head: Value = members
        .map(|(key, value)| (key.clone(), value.clone()))
        .collect();
    for (holder, key) in EARLIER {
        if let Some(Value::Object(members)) = head.pointer_mut(holder) {
            members.shift_remove(key);
        }
    }
    unmark(&mut head);
    if !leading.is_empty() {
        head[name] = leading.into();
    }
    head
}

/// Removes the cache markers from messages, and sorts adjacent tool results.
pub(super) fn arrange(messages: &mut [Value]) {
    messages.iter_mut().for_each(unmark);
    sort_results(messages, blocks::whole);
}

/// Whether [`arrange`] treats the messages up to this one the same, whatever follows.
pub(super) fn ends_row(message: &Value) -> bool {
    result_id(blocks::whole(message)).is_none()
}

/// Sorts the adjacent results inside of a message. `ids` has the numbers of the ids in earlier messages.
pub(super) fn sort_parts(api: Api, message: &mut Value, ids: &mut HashMap<String, usize>) {
    if let Some(Value::Array(parts)) = message.get_mut(parts_name(api)) {
        if api == Api::GenerateContent {
            parts.iter_mut().for_each(|part| renumber(part, ids));
        }
        sort_results(parts, blocks::part);
    }
}

/// Removes the marks for the cache, but no member of that name in arguments, results or schemas. A single text
/// becomes a string, since clients turn a string into a part to mark it.
fn unmark(value: &mut Value) {
    let Value::Object(members) = value else {
        return;
    };
    members.retain(|key, _| !MARKS.contains(&key.as_str()));
    for key in MARKED {
        let Some(Value::Array(parts)) = members.get_mut(key) else {
            continue;
        };
        parts.iter_mut().for_each(unmark);
        if let [only] = parts.as_mut_slice()
            && only.as_object().map(Map::len) == Some(2)
            && (only["type"] == "text" || only["type"] == "input_text")
            && only["text"].is_string()
        {
            let text = only["text"].take();
            members.insert(key.to_owned(), text);
        }
    }
}

/// Sorts each run of adjacent results by their ids, since parallel tools end in any order. Without ids, the order
/// matters and stays.
fn sort_results(values: &mut [Value], read: fn(&Value) -> Option<Block<'_>>) {
    let id = |value: &Value| result_id(read(value)).map(str::to_owned);
    for row in values.chunk_by_mut(|first, next| id(first).is_some() && id(next).is_some()) {
        row.sort_by_cached_key(id);
    }
}

fn result_id(block: Option<Block<'_>>) -> Option<&str> {
    match block {
        Some(Block::Result(result)) if !result.id.is_empty() => Some(result.id),
        _ => None,
    }
}

/// Numbers the ids of calls and results in their order. Gemini often gives none, and clients then draw random ones.
fn renumber(part: &mut Value, ids: &mut HashMap<String, usize>) {
    for kind in ["functionCall", "functionResponse"] {
        let name = name_in(part, kind);
        if let Some(Value::String(id)) = part.get_mut(name).and_then(|inner| inner.get_mut("id"))
            && !id.is_empty()
        {
            let next = ids.len() + 1;
            *id = format!("call_{:06}", ids.entry(std::mem::take(id)).or_insert(next));
        }
    }
}

/// The text of a value with sorted keys, and its hashes. With `has_clock`, dates and times outside of tool results are
/// noted, and masked in one of the hashes.
pub(super) fn piece(value: &Value, has_clock: bool) -> Piece {
    let mut writer = Writer::default();
    writer.value(value, has_clock);
    let (text, mut masked, mut copied) = (writer.text, Vec::new(), 0);
    for (place, _) in &writer.times {
        masked.extend_from_slice(&text[copied..place.start]);
        // No JSON has this byte.
        masked.push(0);
        copied = place.end;
    }
    let exact = fingerprint(&text);
    Piece {
        exact,
        masked: match writer.times.is_empty() {
            true => exact,
            false => fingerprint(&[&masked, &text[copied..]].concat()),
        },
        times: writer.times.into_iter().map(|(_, time)| time).collect(),
        json: String::from_utf8(text).map_or_else(|_| Json::null(), Json::from_string),
    }
}

#[derive(Default)]
struct Writer {
    text: Vec<u8>,
    /// The times that were found, with their positions in `text`.
    times: Vec<(Range<usize>, WrittenTime)>,
}

impl Writer {
    fn value(&mut self, value: &Value, has_clock: bool) {
        match value {
            Value::String(text) => self.string(text, has_clock),
            Value::Array(items) => {
                self.text.push(b'[');
                for (place, item) in items.iter().enumerate() {
                    self.text.extend((place > 0).then_some(b','));
                    self.value(item, has_clock);
                }
                self.text.push(b']');
            }
            Value::Object(members) => {
                let has_clock = has_clock && !matches!(blocks::part(value), Some(Block::Result(_)));
                let mut sorted = Vec::from_iter(members);
                sorted.sort_unstable_by_key(|(key, _)| *key);
                self.text.push(b'{');
                for (place, (key, member)) in sorted.into_iter().enumerate() {
                    self.text.extend((place > 0).then_some(b','));
                    self.string(key, false);
                    self.text.push(b':');
                    self.value(member, has_clock);
                }
                self.text.push(b'}');
            }
            Value::Null | Value::Bool(_) | Value::Number(_) => {
                self.text.extend_from_slice(value.to_string().as_bytes());
            }
        }
    }

    fn string(&mut self, text: &str, has_clock: bool) {
        self.text.push(b'"');
        let mut written = 0;
        for (place, time) in has_clock.then(|| times::find(text)).into_iter().flatten() {
            self.escaped(&text[written..place.start]);
            let start = self.text.len();
            self.text.extend_from_slice(time.text.as_bytes());
            self.times.push((start..self.text.len(), time));
            written = place.end;
        }
        self.escaped(&text[written..]);
        self.text.push(b'"');
    }

    /// Writes the inside of a string.
    fn escaped(&mut self, text: &str) {
        let start = self.text.len();
        // Nothing fails in writing a string to memory.
        let _ = serde_json::to_writer(&mut self.text, text);
        self.text.pop();
        self.text.remove(start);
    }
}
