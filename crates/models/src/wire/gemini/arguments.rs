//! The arguments of a call that Vertex AI streams in pieces, each with a JSON path such as `$.items[0].name`.

use serde_json::{Value, json};

use crate::wire::draft::string;

/// The most segments that a path may have.
const DEPTH: usize = 64;

/// Adds a piece to the arguments; `None` if its path leads nowhere.
pub(super) fn add(arguments: &mut Value, piece: &Value) -> Option<()> {
    let place = place(arguments, string(&piece["jsonPath"]))?;
    match (place, piece["stringValue"].as_str()) {
        (Value::String(text), Some(more)) => text.push_str(more),
        (place, _) => {
            let kinds = ["stringValue", "numberValue", "boolValue"];
            let value = kinds.into_iter().find_map(|kind| piece.get(kind));
            *place = value.cloned().unwrap_or_default();
        }
    }
    Some(())
}

/// The value at a path, which is made if it is missing. A list only grows by one item at a time.
fn place<'v>(mut value: &'v mut Value, path: &str) -> Option<&'v mut Value> {
    let mut rest = path.strip_prefix('$')?;
    for _ in 0..DEPTH {
        if rest.is_empty() {
            return Some(value);
        }
        let (step, later) = next_step(rest)?;
        rest = later;
        value = match step {
            Step::Member(name) => {
                let members = or_new(value, json!({})).as_object_mut()?;
                members.entry(name).or_insert(Value::Null)
            }
            Step::Item(index) => {
                let items = or_new(value, json!([])).as_array_mut()?;
                if index == items.len() {
                    items.push(Value::Null);
                }
                items.get_mut(index)?
            }
        };
    }
    None
}

fn or_new(value: &mut Value, new: Value) -> &mut Value {
    if value.is_null() {
        *value = new;
    }
    value
}

enum Step<'p> {
    Member(&'p str),
    Item(usize),
}

/// The first step of a path, and the rest.
fn next_step(path: &str) -> Option<(Step<'_>, &str)> {
    if let Some(rest) = path.strip_prefix('.') {
        let (name, rest) = rest.split_at(rest.find(['.', '[']).unwrap_or(rest.len()));
        return Some((Step::Member(name), rest));
    }
    for (open, close) in [("['", "']"), ("[\"", "\"]")] {
        if let Some(rest) = path.strip_prefix(open) {
            let (name, rest) = rest.split_once(close)?;
            return Some((Step::Member(name), rest));
        }
    }
    let (index, rest) = path.strip_prefix('[')?.split_once(']')?;
    Some((Step::Item(index.parse().ok()?), rest))
}
