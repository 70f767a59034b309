//! Reads what a release has reported of its store, and compares today's answers with that.

use serde_json::Value;

use crate::program::repository;

/// The content of `tests/stores/NAME.json`.
pub(super) fn report(name: &str) -> Value {
    let bytes = std::fs::read(repository(&format!("tests/stores/{name}.json"))).unwrap();
    serde_json::from_slice(&bytes).unwrap()
}

pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}

/// Whether `found` has all that `expected` has. Objects may have gained members.
pub(super) fn contains(found: &Value, expected: &Value) -> bool {
    match (found, expected) {
        (Value::Object(_), Value::Object(members)) => members
            .iter()
            .all(|(name, member)| contains(&found[name], member)),
        (Value::Array(found), Value::Array(items)) => {
            found.len() == items.len() && found.iter().zip(items).all(|(a, b)| contains(a, b))
        }
        (Value::Number(found), Value::Number(number)) => found.as_f64() == number.as_f64(),
        _ => found == expected,
    }
}
