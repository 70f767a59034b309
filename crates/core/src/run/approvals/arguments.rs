//! Converts the input of a call to the named arguments that an approval question shows, with credentials hidden and
//! long values cut.

use std::sync::Arc;

use serde_json::{Map, Value};

use crate::json::Json;
use crate::limits::QUESTION_BYTES;
use crate::payload::PayloadHash;
use crate::run::values::hide;

/// Lists the arguments of an input by name, with credentials hidden. Positional arguments become `argument 1`,
/// `argument 2` and so on.
pub(in crate::run) fn by_name(input: &Json) -> Map<String, Value> {
    match hide::json(input).to_value() {
        Value::Object(members) => members,
        Value::Array(items) => (1..).map(|n| format!("argument {n}")).zip(items).collect(),
        other => Map::from_iter([("input".to_owned(), other)]),
    }
}

/// The arguments of a call as they are recorded with its approval question. If they are too large for a question, long
/// ones are cut.
pub(super) fn recorded_arguments(input: &Json) -> Map<String, Value> {
    let mut arguments = by_name(input);
    if input.size() > QUESTION_BYTES {
        for value in arguments.values_mut() {
            *value = excerpt(value);
        }
    }
    arguments
}

/// An argument, cut if it is long.
pub(super) fn excerpt(value: &Value) -> Value {
    hide::excerpt(&Json::from_value(value)).to_value()
}

/// The hash that identifies an input in [`ApprovalTerms::validated_from`](crate::tool::ApprovalTerms::validated_from).
pub(super) fn hash_of(input: &Json) -> Arc<str> {
    PayloadHash::of(input.as_str().as_bytes())
        .to_string()
        .into()
}
