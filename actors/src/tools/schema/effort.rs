//! Limits the work of validating a value against a JSON Schema that has references.
//!
//! With `anyOf` and `$ref`, each level of a value can double the work, so that a hundred bytes keep a thread busy for
//! hours. The library has no limit. The value is therefore first checked against an instrumented copy of the schema, in
//! which each reference that is followed uses up one unit of *fuel*.

use std::cell::Cell;

use crane_core::limits;
use jsonschema::{Keyword, ValidationError, Validator};
use serde_json::{Value, json};

const KEYWORD: &str = "x-crane-fuel";

thread_local! {
    /// References that the check on this thread may still follow.
    static FUEL: Cell<usize> = const { Cell::new(0) };
}

struct HasFuel;

impl<'i> Keyword<'i> for HasFuel {
    fn validate(&self, value: &'i Value) -> Result<(), ValidationError<'i>> {
        self.is_valid(value)
            .then_some(())
            .ok_or_else(|| ValidationError::custom("out of fuel"))
    }

    fn is_valid(&self, _: &'i Value) -> bool {
        FUEL.replace(FUEL.get().saturating_sub(1)) > 0
    }
}

/// The instrumented copy of a schema; `None` if the schema has no references.
pub(super) struct Effort(Option<Validator>);

impl Effort {
    pub(super) fn of(schema: &Value) -> Self {
        let mut copy = schema.clone();
        let build = |copy| {
            jsonschema::draft202012::options()
                .with_keyword(KEYWORD, |_, _, _| Ok(Box::new(HasFuel)))
                .build(copy)
                .ok()
        };
        Self(guard(&mut copy).then_some(&copy).and_then(build))
    }

    /// Whether `check` of this value follows no more than `fuel` references, and a few for each of its parts.
    pub(super) fn allows(
        &self,
        value: &Value,
        fuel: usize,
        check: impl FnOnce(&Validator),
    ) -> bool {
        self.0.as_ref().is_none_or(|copy| {
            FUEL.set(fuel + limits::SCHEMA_FUEL_PER_VALUE * parts(value));
            check(copy);
            FUEL.get() > 0
        })
    }
}

/// Wraps each reference in a check of the remaining fuel. Returns whether there were any references.
fn guard(schema: &mut Value) -> bool {
    let mut found = false;
    if let Value::Array(schemas) = schema {
        schemas.iter_mut().for_each(|inner| found |= guard(inner));
    } else if let Value::Object(members) = schema {
        members.values_mut().for_each(|inner| found |= guard(inner));
        for word in ["$ref", "$dynamicRef"] {
            if members.get(word).is_some_and(Value::is_string)
                && let Some(target) = members.shift_remove(word)
                && let Value::Array(all) = members.entry("allOf").or_insert_with(|| json!([]))
            {
                all.push(json!({ "if": { KEYWORD: true }, "then": { word: target } }));
                found = true;
            }
        }
    }
    found
}

fn parts(value: &Value) -> usize {
    1 + match value {
        Value::Array(items) => items.iter().map(parts).sum(),
        Value::Object(members) => members.values().map(parts).sum(),
        _ => 0,
    }
}
