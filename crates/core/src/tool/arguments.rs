//! Truncates the arguments of a call for lists and approval questions. Each is truncated separately, so that a long one
//! hides no other.

use std::io;

use serde_json::{Map, Value};

use crate::file::FileRef;
use crate::limits::{LISTED_ARGUMENTS, LISTED_ARGUMENTS_BYTES, SHOWN_INPUT_BYTES};

/// The end of the note that marks a truncated value.
const NOTE_END: &str = " bytes in all)";
/// The key of the entry that stands for all arguments beyond the listed ones.
const REST: &str = "…";
/// The least room for a value or a name: that for the note, and for a few words.
const LEAST_BYTES: usize = 96;
/// Lists and objects keep their form down to this depth.
const DEPTH: usize = 3;

/// The arguments as a list shows them, and the names of those that are cut now or were `cut_before`.
pub(crate) fn listed(
    arguments: &Map<String, Value>,
    cut_before: &[String],
) -> (Map<String, Value>, Vec<String>) {
    let shown = cut_each(arguments);
    let mut cut = cut_names(&shown);
    cut.retain(|name| cut_before.contains(name) || arguments.get(name) != shown.get(name));
    (shown, cut)
}

/// The arguments, each within its share of the room in a list.
pub(crate) fn cut_each(arguments: &Map<String, Value>) -> Map<String, Value> {
    let sizes = Vec::from_iter(arguments.values().map(size));
    let names: usize = arguments.keys().map(|name| name.len() + 4).sum();
    let fits = names + sizes.iter().sum::<usize>() <= LISTED_ARGUMENTS_BYTES;
    let count = if fits { usize::MAX } else { LISTED_ARGUMENTS };
    let (listed, rest) = sizes.split_at(count.min(sizes.len()));
    let room = share(listed, LISTED_ARGUMENTS_BYTES).clamp(LEAST_BYTES, SHOWN_INPUT_BYTES);
    let each = arguments.iter().take(count).map(|(name, value)| {
        let name = match fits || name.len() <= LEAST_BYTES {
            true => name.clone(),
            false => beginning(name, LEAST_BYTES),
        };
        (name, cut(value, room, DEPTH))
    });
    let mut shown = Map::from_iter(each);
    if !rest.is_empty() {
        let (count, bytes) = (rest.len(), rest.iter().sum::<usize>());
        let note = format!("{count} more arguments ({bytes}{NOTE_END}");
        shown.insert(REST.to_owned(), note.into());
    }
    shown
}

/// The names of the arguments that contain a truncation note. A recorded question has no other sign of truncation.
pub(crate) fn cut_names(arguments: &Map<String, Value>) -> Vec<String> {
    let is_cut = |(name, value): &(&String, &Value)| name.ends_with(NOTE_END) || has_note(value);
    Vec::from_iter(arguments.iter().filter(is_cut).map(|it| it.0.clone()))
}

fn has_note(value: &Value) -> bool {
    match value {
        Value::String(text) => text.ends_with(NOTE_END),
        Value::Array(items) => items.iter().any(has_note),
        Value::Object(members) => members.values().any(has_note),
        Value::Null | Value::Bool(_) | Value::Number(_) => false,
    }
}

/// A value that takes at most `room` bytes as JSON, unless it is a file.
fn cut(value: &Value, room: usize, depth: usize) -> Value {
    let is_file = || matches!(FileRef::of_value(value), Some(Ok(it)) if it.to_value() == *value);
    if size(value) <= room || is_file() {
        return value.clone();
    }
    let room_of_each = |sizes: Vec<usize>, around: usize| {
        let each = share(&sizes, room.checked_sub(around + sizes.len() + 1)?);
        (depth > 0 && each >= LEAST_BYTES).then_some(each)
    };
    let kept = match value {
        Value::String(text) => Some(beginning(text, room).into()),
        Value::Array(items) => room_of_each(items.iter().map(size).collect(), 0)
            .map(|each| Value::from_iter(items.iter().map(|item| cut(item, each, depth - 1)))),
        Value::Object(members) => {
            let names = members.keys().map(|name| size(name.as_str()) + 1).sum();
            room_of_each(members.values().map(size).collect(), names).map(|each| {
                let members = members.iter();
                Value::from_iter(members.map(|(name, it)| (name.clone(), cut(it, each, depth - 1))))
            })
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => None,
    };
    kept.unwrap_or_else(|| beginning(&value.to_string(), room).into())
}

/// The most bytes that each of several values may keep, if together they have `room`. Short ones leave theirs to the rest.
fn share(sizes: &[usize], mut room: usize) -> usize {
    let mut sizes = sizes.to_vec();
    sizes.sort_unstable();
    for (done, size) in sizes.iter().enumerate() {
        let even = room / (sizes.len() - done);
        if *size > even {
            return even;
        }
        room -= size;
    }
    usize::MAX
}

/// The beginning of a text with a note, which together take at most `room` bytes as JSON.
fn beginning(text: &str, room: usize) -> String {
    let note = format!("… ({}{NOTE_END}", text.len());
    let mut used = size(note.as_str());
    let fitting = text.chars().take_while(|character| {
        used += size(character) - 2;
        used <= room
    });
    String::from_iter(fitting) + &note
}

/// The bytes of a value as JSON.
fn size<T: serde::Serialize + ?Sized>(value: &T) -> usize {
    let mut counter = Counter(0);
    serde_json::to_writer(&mut counter, value).map_or(usize::MAX, |()| counter.0)
}

struct Counter(usize);

impl io::Write for Counter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0 += bytes.len();
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
