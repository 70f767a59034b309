//! Validates a tool's input against its JSON Schema, and turns each validation error (a *finding*) into a readable
//! sentence.
//!
//! A finding of a schema speaks the language of schemas: `null is not of type "string"`. People
//! read `todo_id is required`. Every finding becomes such a sentence here and nowhere else, whether
//! a plan is checked, a step starts or a tool is tried.

mod effort;
mod nulls;

use std::collections::HashSet;
use std::fmt;

use crane_core::limits;
use jsonschema::ValidationError;
use jsonschema::error::{TypeKind, ValidationErrorKind as Kind};
use serde_json::Value;

use effort::Effort;
use nulls::{Nulls, is_refused_null};

/// Longest value that a sentence quotes, in characters.
const QUOTED_CHARS: usize = 80;
/// The only finding about a value that takes too long to check.
const TOO_DEEP: &str =
    "the value does not fit its schema, or nests too deeply to be checked against it";

/// A compiled JSON Schema.
pub(crate) struct Schema {
    validator: jsonschema::Validator,
    effort: Effort,
    /// The schema as declared, for the names of its fields.
    source: Value,
}

impl Schema {
    /// Compiles a schema.
    ///
    /// # Errors
    /// What is wrong with it.
    pub(crate) fn compile(source: &Value) -> Result<Self, String> {
        let validator = jsonschema::draft202012::new(source).map_err(|error| error.to_string())?;
        Ok(Self {
            validator,
            effort: Effort::of(source),
            source: source.clone(),
        })
    }

    /// Whether the input is valid.
    pub(crate) fn accepts(&self, input: &Value) -> bool {
        self.effort
            .allows(input, limits::SCHEMA_FUEL, |copy| _ = copy.is_valid(input))
            && self.validator.is_valid(input)
    }

    /// Everything that is wrong with the input: a JSON pointer and a whole sentence.
    pub(crate) fn findings(&self, input: &Value) -> Vec<(String, String)> {
        let Some(errors) = self.errors(input) else {
            return vec![(String::new(), TOO_DEEP.to_owned())];
        };
        self.sentences(input, &errors)
    }

    fn sentences(&self, input: &Value, errors: &[ValidationError<'_>]) -> Vec<(String, String)> {
        let nulls = Nulls::of(self, input, errors);
        // A null can violate both the type and the enum of its field. Report it only once.
        let mut seen = HashSet::new();
        errors
            .iter()
            .filter(|error| !is_refused_null(error) || seen.insert(error.instance_path().as_str()))
            .map(|error| {
                (
                    error.instance_path().to_string(),
                    self.sentence(error, &nulls),
                )
            })
            .collect()
    }

    /// The error message for a call with this input: all findings, and how to pass a number as a string.
    pub(crate) fn explain(&self, input: &Value) -> String {
        let Some(errors) = self.errors(input) else {
            return TOO_DEEP.to_owned();
        };
        let sentences = self
            .sentences(input, &errors)
            .into_iter()
            .map(|(_, sentence)| sentence);
        let hint = errors.iter().find_map(string_hint);
        sentences.chain(hint).collect::<Vec<_>>().join("; ")
    }

    /// The first thing that is wrong with the input, if any. The sentence names the field and quotes no value, which
    /// may be a secret.
    pub(crate) fn misfit(&self, input: &Value) -> Option<String> {
        let Some(errors) = self.errors(input) else {
            return Some(TOO_DEEP.to_owned());
        };
        let error = errors.first()?;
        Some(match error.kind() {
            Kind::Required { .. } | Kind::Type { .. } | Kind::AdditionalProperties { .. } => {
                self.sentence(error, &Nulls::of(self, input, &errors))
            }
            _ => format!("invalid {}", name(error.instance_path().as_str())),
        })
    }

    /// What the validator finds; `None` if that would take too long.
    fn errors<'a>(&'a self, input: &'a Value) -> Option<Vec<ValidationError<'a>>> {
        if self.accepts(input) {
            return Some(Vec::new());
        }
        let is_allowed = self.effort.allows(input, limits::FINDINGS, |copy| {
            copy.iter_errors(input).for_each(drop)
        });
        is_allowed.then(|| self.validator.iter_errors(input).collect())
    }

    fn sentence(&self, error: &ValidationError<'_>, nulls: &Nulls) -> String {
        let name = name(error.instance_path().as_str());
        let value = &**error.instance();
        match error.kind() {
            _ if is_refused_null(error) => nulls.sentence(&name, error),
            Kind::Required { property } => {
                let field = property.as_str().unwrap_or_default();
                match &*name {
                    "input" => format!("{field} is required"),
                    parent => format!("{parent}.{field} is required"),
                }
            }
            Kind::Type { kind } => {
                let kind = kinds(kind);
                format!(
                    "{name} must be {kind}, not {}",
                    crane_core::json::kind(value)
                )
            }
            Kind::Enum { options } => {
                let options = options.as_array().map(Vec::as_slice).unwrap_or_default();
                let options: Vec<String> = options.iter().map(plain).collect();
                format!("unknown {name} {}; use {}", quoted(value), any_of(&options))
            }
            Kind::Constant { expected_value } => {
                format!("{name} must be {}", quoted(expected_value))
            }
            Kind::FalseSchema => format!("unexpected value {}", quoted(value)),
            Kind::AdditionalProperties { unexpected }
            | Kind::UnevaluatedProperties { unexpected } => self.unknown(error, unexpected),
            Kind::AnyOf { context } | Kind::OneOfNotValid { context } => {
                let first = context.iter().filter_map(|errors| errors.first());
                let ways: Vec<String> = first.map(|error| self.sentence(error, nulls)).collect();
                format!("invalid {name}: {}", ways.join(", or "))
            }
            kind => {
                let limit = limit(&name, value, kind);
                limit.unwrap_or_else(|| format!("invalid {name}: {error}"))
            }
        }
    }

    /// The sentence for fields that the schema does not have, with those that it has.
    fn unknown(&self, error: &ValidationError<'_>, unexpected: &[String]) -> String {
        let fields: Vec<String> = unexpected.iter().map(|name| format!("{name:?}")).collect();
        let fields = fields.join(", ");
        let keyword = error.schema_path().as_str();
        let known = keyword
            .rsplit_once('/')
            .and_then(|(parent, _)| self.source.pointer(parent)?.get("properties")?.as_object());
        match known {
            Some(known) if !known.is_empty() => {
                let known: Vec<String> = known.keys().cloned().collect();
                format!("unknown field {fields}; use {}", any_of(&known))
            }
            _ => format!("unknown field {fields}"),
        }
    }
}

impl fmt::Debug for Schema {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Schema")
    }
}

/// What to do about a number or boolean in place of a string. `--input id=123` is the usual cause.
fn string_hint(error: &ValidationError<'_>) -> Option<String> {
    let value = &**error.instance();
    ((value.is_number() || value.is_boolean()) && needs_string(error)).then(|| {
        format!(
            "if it comes from the run's input, quote it: --input NAME='\"{value}\"', or convert it \
             in the plan: ${{input.NAME | string}}"
        )
    })
}

/// Whether the value has the wrong type, and a string is allowed.
fn needs_string(error: &ValidationError<'_>) -> bool {
    match error.kind() {
        Kind::Type { kind } => kinds(kind).contains("string"),
        Kind::AnyOf { context } | Kind::OneOfNotValid { context } => {
            context.iter().flatten().any(needs_string)
        }
        _ => false,
    }
}

/// The sentence for a value that violates a length, range, pattern or format constraint.
fn limit(name: &str, value: &Value, kind: &Kind) -> Option<String> {
    let count = |items: Option<usize>| items.unwrap_or_default();
    Some(match kind {
        Kind::MinLength { limit: 1 }
        | Kind::MinItems { limit: 1 }
        | Kind::MinProperties { limit: 1 } => format!("{name} cannot be empty"),
        Kind::MinLength { limit } => {
            format!("{name} too short; use {limit} characters or more")
        }
        Kind::MaxLength { limit } => {
            let length = value.as_str().map_or(0, |text| text.chars().count());
            format!("{name} too long: {length} characters, the limit is {limit}")
        }
        Kind::MinItems { limit } => format!("{name} needs {limit} items or more"),
        Kind::MaxItems { limit } => {
            let items = count(value.as_array().map(Vec::len));
            format!("too many items in {name}: {items}, the limit is {limit}")
        }
        Kind::MinProperties { limit } => format!("{name} needs {limit} fields or more"),
        Kind::MaxProperties { limit } => {
            let fields = count(value.as_object().map(serde_json::Map::len));
            format!("too many fields in {name}: {fields}, the limit is {limit}")
        }
        Kind::Minimum { limit } => format!("{name} must be {limit} or more, not {value}"),
        Kind::Maximum { limit } => format!("{name} must be {limit} or less, not {value}"),
        Kind::ExclusiveMinimum { limit } => {
            format!("{name} must be more than {limit}, not {value}")
        }
        Kind::ExclusiveMaximum { limit } => {
            format!("{name} must be less than {limit}, not {value}")
        }
        Kind::MultipleOf { multiple_of } => {
            format!("{name} must be a multiple of {multiple_of}, not {value}")
        }
        Kind::Pattern { pattern } => {
            format!("invalid {name} {}; it must match {pattern}", quoted(value))
        }
        Kind::Format { format } => format!("invalid {name} {}; use a {format}", quoted(value)),
        Kind::UniqueItems => format!("{name} contains an item twice"),
        _ => return None,
    })
}

/// The name of what a JSON pointer leads to: `headers.accept`, `items[2]`.
fn name(pointer: &str) -> String {
    let mut name = String::new();
    for token in pointer.split('/').skip(1) {
        let token = token.replace("~1", "/").replace("~0", "~");
        if token.bytes().all(|byte| byte.is_ascii_digit()) {
            name.push_str(&format!("[{token}]"));
        } else {
            let dot = if name.is_empty() { "" } else { "." };
            name.push_str(dot);
            name.push_str(&token);
        }
    }
    if name.is_empty() {
        return "input".to_owned();
    }
    name
}

/// "a string", "an array or null"
fn kinds(kind: &TypeKind) -> String {
    let article = |name: &str| match name {
        "null" => name.to_owned(),
        "array" | "integer" | "object" => format!("an {name}"),
        name => format!("a {name}"),
    };
    match kind {
        TypeKind::Single(kind) => article(&kind.to_string()),
        TypeKind::Multiple(kinds) => {
            let kinds: Vec<String> = kinds
                .iter()
                .map(|kind| article(&kind.to_string()))
                .collect();
            any_of(&kinds)
        }
    }
}

/// "a, b or c"
fn any_of(options: &[String]) -> String {
    match options {
        [] => String::new(),
        [one] => one.clone(),
        [rest @ .., last] => format!("{} or {last}", rest.join(", ")),
    }
}

/// A string without its quotes, any other value as JSON.
fn plain(value: &Value) -> String {
    value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_owned)
}

/// The value as JSON, or its beginning when it is long.
fn quoted(value: &Value) -> String {
    let text = value.to_string();
    match text.char_indices().nth(QUOTED_CHARS) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text,
    }
}

#[cfg(test)]
mod tests;
