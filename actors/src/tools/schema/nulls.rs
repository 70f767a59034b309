//! Words the error message for a `null` that a schema rejects. In a required field, the null is reported as a missing
//! value. For an optional field, the message advises leaving it out.
//!
//! References and conditions decide whether a field is required, so the validator is asked: it checks the input once
//! more, without these fields.

use std::collections::HashSet;

use jsonschema::ValidationError;
use jsonschema::error::ValidationErrorKind as Kind;
use serde_json::Value;

use super::{Schema, any_of, kinds, quoted};

/// The places of the refused nulls of an input, as JSON pointers.
#[derive(Default)]
pub(super) struct Nulls {
    /// The pointers of the refused nulls that are members of objects.
    members: HashSet<String>,
    /// The members that the input must have.
    required: HashSet<String>,
}

impl Nulls {
    pub(super) fn of(schema: &Schema, input: &Value, errors: &[ValidationError<'_>]) -> Self {
        let mut nulls = Self::default();
        let mut stripped = None;
        walk(errors, &mut |error| {
            let pointer = error.instance_path().as_str();
            if is_refused_null(error)
                && remove(stripped.get_or_insert_with(|| input.clone()), pointer)
            {
                nulls.members.insert(pointer.to_owned());
            }
        });
        let errors = stripped.as_ref().and_then(|input| schema.errors(input));
        walk(&errors.unwrap_or_default(), &mut |error| {
            if let Kind::Required { property } = error.kind() {
                let name = property.as_str().unwrap_or_default();
                let name = name.replace('~', "~0").replace('/', "~1");
                nulls
                    .required
                    .insert(format!("{}/{name}", error.instance_path()));
            }
        });
        nulls
    }

    pub(super) fn sentence(&self, name: &str, error: &ValidationError<'_>) -> String {
        let pointer = error.instance_path().as_str();
        if pointer.is_empty() || self.required.contains(pointer) {
            return format!("{name} is required");
        }
        let advice = match self.members.contains(pointer) {
            true => "; leave it out",
            false => "",
        };
        match wanted(error).as_slice() {
            [] => format!("{name} cannot be null{advice}"),
            wanted => format!("{name} must be {}, not null{advice}", any_of(wanted)),
        }
    }
}

/// Whether the error is about a null where the schema wants something else.
pub(super) fn is_refused_null(error: &ValidationError<'_>) -> bool {
    error.instance().is_null()
        && matches!(
            error.kind(),
            Kind::Type { .. }
                | Kind::Enum { .. }
                | Kind::Constant { .. }
                | Kind::AnyOf { .. }
                | Kind::OneOfNotValid { .. }
        )
}

/// Descriptions of the types or values that the schema would accept instead.
fn wanted(error: &ValidationError<'_>) -> Vec<String> {
    let mut all = match error.kind() {
        Kind::Type { kind } => vec![kinds(kind)],
        Kind::Enum { options } => options
            .as_array()
            .into_iter()
            .flatten()
            .map(quoted)
            .collect(),
        Kind::Constant { expected_value } => vec![quoted(expected_value)],
        Kind::AnyOf { context } | Kind::OneOfNotValid { context } => {
            let first = context.iter().filter_map(|errors| errors.first());
            first.flat_map(wanted).collect()
        }
        _ => Vec::new(),
    };
    all.dedup();
    all
}

/// Visits errors, and those of the alternatives inside of them.
fn walk(errors: &[ValidationError<'_>], visit: &mut impl FnMut(&ValidationError<'_>)) {
    for error in errors {
        visit(error);
        if let Kind::AnyOf { context } | Kind::OneOfNotValid { context } = error.kind() {
            for errors in context {
                walk(errors, visit);
            }
        }
    }
}

/// Removes the member at a pointer; whether there was one.
fn remove(value: &mut Value, pointer: &str) -> bool {
    let removed = pointer.rsplit_once('/').and_then(|(parent, name)| {
        let name = name.replace("~1", "/").replace("~0", "~");
        value
            .pointer_mut(parent)?
            .as_object_mut()?
            .swap_remove(&name)
    });
    removed.is_some()
}
