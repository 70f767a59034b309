//! Helpers that read single fields of a plan's JSON objects. Each problem is reported as a `Finding`, with the path of
//! the field.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Map, Value};

use super::duration::parse_duration;
use super::findings::{Findings, Place, nearest};
use crate::budget::Budget;
use crate::json::kind;

/// A member that is there. `null` counts as absent: YAML has it for a field that is left empty, and some
/// generated clients send it for one that is not set.
pub(super) fn given<'f>(fields: &'f Map<String, Value>, key: &str) -> Option<&'f Value> {
    fields.get(key).filter(|value| !value.is_null())
}

/// Reports every member of `fields` that is not known.
pub(super) fn unknown_fields(
    fields: &Map<String, Value>,
    known: &[&str],
    place: &Place<'_>,
    findings: &mut Findings,
) {
    for key in fields.keys().filter(|key| !known.contains(&key.as_str())) {
        if findings.is_full() {
            findings.add_unlisted();
            continue;
        }
        let hint = nearest(key, known.iter().copied());
        let shown: String = key.chars().take(64).collect();
        findings.add(
            &place.key(key),
            format!(
                "unknown field \"{shown}\"{hint} (known are {})",
                known.join(", ")
            ),
        );
    }
}

/// An optional string of bounded length.
pub(super) fn short_text(
    fields: &Map<String, Value>,
    key: &str,
    limit: usize,
    place: &Place<'_>,
    findings: &mut Findings,
) -> Option<Arc<str>> {
    match given(fields, key)? {
        Value::String(text) => {
            let length = text.chars().count();
            if length > limit {
                findings.add(
                    &place.key(key),
                    format!("is {length} characters long: the limit is {limit}"),
                );
            }
            Some(text.as_str().into())
        }
        other => {
            findings.add(&place.key(key), must_be("a string", other));
            None
        }
    }
}

/// An optional object.
pub(super) fn object(
    fields: &Map<String, Value>,
    key: &str,
    place: &Place<'_>,
    findings: &mut Findings,
) -> Value {
    match given(fields, key) {
        None => Value::Object(Map::new()),
        Some(Value::Object(members)) => Value::Object(members.clone()),
        Some(other) => {
            findings.add(&place.key(key), must_be("an object", other));
            Value::Object(Map::new())
        }
    }
}

/// `must be X, not Y`
pub(super) fn must_be(wanted: &str, got: &Value) -> String {
    format!("must be {wanted}, not {}", kind(got))
}

/// An optional duration.
pub(super) fn duration(
    fields: &Map<String, Value>,
    key: &str,
    place: &Place<'_>,
    findings: &mut Findings,
) -> Option<Duration> {
    let problem = match given(fields, key)? {
        Value::String(text) => match parse_duration(text) {
            Ok(duration) => return Some(duration),
            Err(problem) => problem,
        },
        other => must_be("a duration such as \"5s\"", other),
    };
    findings.add(&place.key(key), problem);
    None
}

/// An optional budget.
pub(super) fn budget(
    fields: &Map<String, Value>,
    place: &Place<'_>,
    findings: &mut Findings,
) -> Option<Budget> {
    let place = place.key("budget");
    let read = Budget::read(given(fields, "budget")?);
    for wrong in read.as_ref().err().into_iter().flatten() {
        let field = place.key(&wrong.path);
        findings.add(
            if wrong.path.is_empty() {
                &place
            } else {
                &field
            },
            &wrong.message,
        );
    }
    read.ok()
}
