//! One expression: checked and compiled once, evaluated for every run.

use std::fmt;

use minijinja::value::{Value, ValueKind};
use minijinja::{Error, ErrorKind};

use super::engine::Program;
use super::error::ExprError;
use super::missing::Missing;
use super::names::{Known, Reference};
use super::path::{Path, StepName};
use super::scope::{Piece, Scope};
use super::syntax::{self, Refused};
use super::write::{WriteError, Writer};
use crate::json::Json;
use crate::limits;

/// A compiled expression.
pub(crate) struct Expression {
    source: Box<str>,
    references: Box<[Reference]>,
    dynamic: bool,
    /// `None` when the expression is nothing but the path of its one reference.
    program: Option<Program>,
}

impl fmt::Debug for Expression {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Expression").field(&self.source).finish()
    }
}

impl Expression {
    /// Checks and compiles `source`; the error lists everything that is wrong with it.
    pub(crate) fn compile(source: &str, known: &dyn Known) -> Result<Self, Vec<String>> {
        // Before the parser sees it: a long flat chain would overflow the parser's stack.
        if source.len() > limits::EXPRESSION_BYTES {
            return Err(vec![too_long()]);
        }
        let source = source.trim();
        if source.is_empty() {
            return Err(vec!["the expression is empty".to_owned()]);
        }
        let syntax = syntax::read(source, known).map_err(|refused| match refused {
            Refused::Syntax(error) => vec![format!(
                "`{source}` is not an expression: {}{}",
                plain_words(&error),
                without_marks(source)
            )],
            Refused::Problems(problems) => problems,
        })?;
        Ok(Self {
            source: source.into(),
            references: syntax.references.into(),
            dynamic: syntax.dynamic,
            program: syntax.program,
        })
    }

    /// The expression as written.
    pub(crate) fn source(&self) -> &str {
        &self.source
    }

    /// What it refers to, as far as that is static.
    pub(crate) fn references(&self) -> &[Reference] {
        &self.references
    }

    /// Whether it refers to steps that are known only when it runs.
    pub(crate) fn is_dynamic(&self) -> bool {
        self.dynamic
    }

    /// The path that the expression is, when it is nothing else.
    fn plain(&self) -> Option<&Path> {
        match (&self.program, &*self.references) {
            (None, [reference]) => Some(&reference.path),
            _ => None,
        }
    }

    /// The document that the expression is, when it is all of one.
    pub(super) fn document<'a>(&self, scope: &Scope<'a>) -> Option<&'a Json> {
        let path = self.plain().filter(|path| path.segments.is_empty())?;
        scope.document(&path.root)
    }

    /// Writes the value, `depth` levels deep in the result.
    pub(super) fn write(
        &self,
        scope: &Scope<'_>,
        visible: &[StepName],
        writer: &mut Writer,
        depth: usize,
    ) -> Result<(), ExprError> {
        let Some(path) = self.plain() else {
            let value = self.eval(scope, visible)?;
            return writer
                .value(&value, depth)
                .map_err(|error| self.unwritable(scope, error));
        };
        let written = match self.find(scope, path)? {
            Piece::Json(text) => writer.document(&text, depth),
            Piece::Plain(text) => writer.string(text),
            Piece::Character(character) => writer.string(character.encode_utf8(&mut [0; 4])),
            Piece::Id(id) => writer.string(&id.to_string()),
            Piece::Text(text) => writer.string(&text),
        };
        written.map_err(|error| self.unwritable(scope, error))
    }

    /// Writes the value into a JSON string: text as it is, anything else as its JSON.
    pub(super) fn write_text(
        &self,
        scope: &Scope<'_>,
        visible: &[StepName],
        writer: &mut Writer,
    ) -> Result<(), ExprError> {
        let written = match self.plain() {
            Some(path) => match self.find(scope, path)? {
                Piece::Json(text) => write_json_text(&text, writer),
                Piece::Plain(text) => writer.escaped(text),
                Piece::Character(character) => writer.escaped(character.encode_utf8(&mut [0; 4])),
                Piece::Id(id) => writer.escaped(&id.to_string()),
                Piece::Text(text) => writer.escaped(&text),
            },
            None => {
                let value = self.eval(scope, visible)?;
                match value.as_str() {
                    Some(text) => writer.escaped(text),
                    None => {
                        let mut inner = Writer::default();
                        inner
                            .value(&value, 0)
                            .and_then(|()| writer.escaped(&inner.into_text()))
                    }
                }
            }
        };
        written.map_err(|error| self.unwritable(scope, error))
    }

    /// The value as a boolean; anything else is an error.
    pub(super) fn test(&self, scope: &Scope<'_>, visible: &[StepName]) -> Result<bool, ExprError> {
        let not_boolean = |got: &str| ExprError::NotBoolean {
            expression: self.source.clone(),
            got: got.into(),
        };
        if let Some(path) = self.plain() {
            return match self.find(scope, path)? {
                Piece::Json(text) => match &*text {
                    "true" => Ok(true),
                    "false" => Ok(false),
                    other => Err(not_boolean(kind_of(other))),
                },
                Piece::Plain(_) | Piece::Character(_) | Piece::Id(_) | Piece::Text(_) => {
                    Err(not_boolean("a string"))
                }
            };
        }
        let value = self.eval(scope, visible)?;
        match value.kind() {
            ValueKind::Bool => Ok(value.is_true()),
            ValueKind::Undefined => Err(self.unwritable(scope, WriteError::Undefined)),
            ValueKind::None => Err(not_boolean("null")),
            ValueKind::Number => Err(not_boolean("a number")),
            ValueKind::String => Err(not_boolean("a string")),
            ValueKind::Seq | ValueKind::Iterable => Err(not_boolean("an array")),
            ValueKind::Map => Err(not_boolean("an object")),
            _ => Err(not_boolean("something else")),
        }
    }

    fn find<'a>(&self, scope: &Scope<'a>, path: &Path) -> Result<Piece<'a>, ExprError> {
        scope.find(path).map_err(|what| self.undefined(Some(what)))
    }

    /// Runs the engine.
    fn eval(&self, scope: &Scope<'_>, visible: &[StepName]) -> Result<Value, ExprError> {
        let Some(program) = &self.program else {
            return Err(self.undefined(None));
        };
        let (variables, bytes) = scope.variables(&self.references, self.dynamic, visible);
        program
            .eval(variables, bytes)
            .map(|(value, has_used_text)| {
                if has_used_text {
                    scope
                        .text_arithmetic
                        .borrow_mut()
                        .insert(self.source.clone());
                }
                value
            })
            .map_err(|error| match error.kind() {
                ErrorKind::UndefinedError => self.undefined(self.missing(scope)),
                // Operators name the types of their operands: "undefined and number".
                ErrorKind::InvalidOperation
                    if plain_words(&error).contains("types undefined")
                        || plain_words(&error).ends_with("and undefined") =>
                {
                    self.undefined(self.missing(scope))
                }
                ErrorKind::OutOfFuel => ExprError::TooCostly {
                    expression: self.source.clone(),
                },
                _ => self.failed(plain_words(&error)),
            })
    }

    fn undefined(&self, missing: Option<Missing>) -> ExprError {
        let Missing { what, hint } = missing.unwrap_or_else(|| Missing {
            what: "a value".to_owned(),
            hint: String::new(),
        });
        ExprError::Undefined {
            expression: self.source.clone(),
            what: what.into(),
            hint: hint.into(),
        }
    }

    fn failed(&self, message: String) -> ExprError {
        ExprError::Failed {
            expression: self.source.clone(),
            message: message.into(),
        }
    }

    /// The references that lead nowhere, any of which may be the undefined one.
    fn missing(&self, scope: &Scope<'_>) -> Option<Missing> {
        let references = self.references.iter();
        let mut missing = references.filter_map(|reference| scope.find(&reference.path).err());
        let mut all = missing.next()?;
        for other in missing {
            if other.what != all.what {
                all.what = format!("{} or {}", all.what, other.what);
                all.hint.clear();
            }
        }
        Some(all)
    }

    fn unwritable(&self, scope: &Scope<'_>, error: WriteError) -> ExprError {
        let expression = self.source.clone();
        match error {
            WriteError::TooLarge => ExprError::TooLarge { expression },
            WriteError::TooDeep => ExprError::TooDeep { expression },
            WriteError::Undefined => self.undefined(self.missing(scope)),
            WriteError::Invalid(message) => self.failed(message),
        }
    }
}

/// Writes a document into a JSON string: the inside of a text, else the JSON in its usual form.
fn write_json_text(text: &str, writer: &mut Writer) -> Result<(), WriteError> {
    let inside = text
        .strip_prefix('"')
        .and_then(|rest| rest.strip_suffix('"'));
    match inside {
        Some(inside) => writer.raw(inside),
        None if text
            .bytes()
            .all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit()) =>
        {
            writer.raw(text)
        }
        None => {
            let value: serde_json::Value = serde_json::from_str(text)
                .map_err(|error| WriteError::Invalid(error.to_string()))?;
            writer.escaped(&value.to_string())
        }
    }
}

/// What kind of value a JSON text is, with an article.
pub(super) fn kind_of(text: &str) -> &'static str {
    match text.as_bytes().first() {
        Some(b'"') => "a string",
        Some(b'{') => "an object",
        Some(b'[') => "an array",
        Some(b'n') => "null",
        Some(b't' | b'f') => "a boolean",
        _ => "a number",
    }
}

/// The error message for an expression past its limit.
pub(super) fn too_long() -> String {
    format!(
        "the expression is longer than {} bytes: split it over several steps",
        limits::EXPRESSION_BYTES
    )
}

/// What to write instead, where an expression contains the marks of a template.
fn without_marks(source: &str) -> String {
    let bare = source.replace("${", "");
    if bare.len() == source.len() {
        return String::new();
    }
    // Other braces belong to the expression.
    let example = match bare.contains('{') {
        true => String::new(),
        false => format!(": {}", bare.replace('}', "")),
    };
    format!("; write it without ${{}}{example}")
}

/// The engine's error without its place and prefix.
fn plain_words(error: &Error) -> String {
    error
        .detail()
        .map_or_else(|| error.kind().to_string(), str::to_owned)
}
