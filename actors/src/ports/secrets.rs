//! Secrets of the configuration: where they enter a call, and where they are hidden again.
//!
//! ```text
//!   step_started    {"headers":{"authorization":"Bearer secret://KEY"}}    recorded
//!        │ fill: what the plan's author refers to, for the tools that may have it
//!        v
//!   call            {"headers":{"authorization":"Bearer s3cret"}}          in memory, for one call
//!        │ mask: every secret in all that the tool returns
//!        v
//!   step_completed  {"json":{"you_sent":"Bearer ***"}}                     recorded
//! ```

mod command;
pub(crate) mod filter;
mod hooks;
mod masker;
mod models;

use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::{Arc, PoisonError, RwLock};

use crane_core::expr::SecretRef;
use crane_core::tool::ToolError;
use crane_core::{Json, ToolName};
use serde_json::Value;

use crate::ports::links::{self, GivenLink};
use crate::ports::tool::Outcome;
pub use command::{RunCommand, SecretCommand};
pub use hooks::SecretHooks;
use masker::Masker;
pub(crate) use models::Credentials;

/// Shorter values are refused: to hide them would hide half of every output.
pub const SECRET_CHARS: usize = 4;

/// Where the value of a secret comes from.
#[derive(Clone, PartialEq, Eq)]
pub enum Source {
    /// The value, or why it is missing.
    Value(Result<String, String>),
    /// A file, read at each call, so that the value can be replaced without a restart.
    File(PathBuf),
    /// A command, which is run again when its value is too old.
    Command(SecretCommand),
}

impl Source {
    /// The value.
    ///
    /// # Errors
    /// Why it is missing, as the rest of a sentence that begins with the name of the secret.
    pub async fn read(&self) -> Result<String, String> {
        match self {
            Self::Value(value) => value.clone(),
            Self::File(path) => {
                let value = tokio::fs::read(path).await.and_then(value_of_file);
                valid(&value.map_err(|e| format!("cannot read {}: {e}", path.display()))?)
            }
            Self::Command(command) => Box::pin(command.read()).await,
        }
    }
}

/// The value in the bytes of a file, without what editors and shells add: a byte order mark, and white space around
/// a value of one line. A value of several lines, such as a key in PEM, loses only its last line break.
///
/// # Errors
/// When the bytes are not text.
pub fn value_of_file(bytes: Vec<u8>) -> io::Result<String> {
    let text = crane_core::text::decode(bytes)?;
    if !text.trim().contains('\n') {
        return Ok(text.trim().to_owned());
    }
    let text = text.strip_suffix('\n').unwrap_or(&text);
    Ok(text.strip_suffix('\r').unwrap_or(text).to_owned())
}

/// The value, if it can be hidden.
///
/// # Errors
/// When it is too short.
pub fn valid(value: &str) -> Result<String, String> {
    if value.chars().nth(SECRET_CHARS - 1).is_none() {
        return Err(format!(
            "the value is shorter than {SECRET_CHARS} characters"
        ));
    }
    Ok(value.to_owned())
}

impl fmt::Debug for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Value(_) => f.write_str(masker::MASK),
            Self::File(path) => path.fmt(f),
            Self::Command(command) => command.fmt(f),
        }
    }
}

/// A secret as configured.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Secret {
    /// Where its value comes from.
    pub source: Source,
    /// The tools that may have it.
    pub tools: Vec<ToolName>,
}

/// The secrets of a node, by name.
#[derive(Default)]
pub struct Secrets {
    configured: BTreeMap<String, Secret>,
    hooks: SecretHooks,
    /// Finds secret values in text: the configured ones, and all that files and commands have supplied since the start.
    masker: Arc<RwLock<Arc<Masker>>>,
}

impl fmt::Debug for Secrets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.configured.keys()).finish()
    }
}

/// A secret in the input of a call.
#[derive(Clone)]
pub struct GivenSecret {
    /// Its name.
    pub name: Arc<str>,
    masker: Arc<Masker>,
}

impl GivenSecret {
    /// The secret `name` with its value.
    pub fn new(name: &str, value: String) -> Self {
        Self {
            name: name.into(),
            masker: Arc::new(Masker::new(vec![value])),
        }
    }

    /// Whether the text contains the value.
    pub fn is_in(&self, text: &str) -> bool {
        self.masker.finds(text)
    }

    /// The value with the secret hidden.
    pub fn hide_in(&self, value: Value) -> Value {
        self.masker.value(value)
    }
}

impl fmt::Debug for GivenSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.name.fmt(f)
    }
}

/// The input of a call, and the secrets that were put into it.
pub(crate) struct Filled {
    pub(crate) value: Value,
    pub(crate) secrets: Vec<GivenSecret>,
}

impl fmt::Debug for Filled {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Filled")
            .field("secrets", &self.secrets)
            .finish_non_exhaustive()
    }
}

impl From<Value> for Filled {
    /// An input without secrets.
    fn from(value: Value) -> Self {
        Self {
            value,
            secrets: Vec::new(),
        }
    }
}

impl Secrets {
    /// These secrets.
    pub fn new(configured: BTreeMap<String, Secret>) -> Self {
        let values = configured
            .values()
            .filter_map(|secret| match &secret.source {
                Source::Value(value) => value.clone().ok(),
                // The first call that gets it reads it again.
                Source::File(path) => std::fs::read(path).and_then(value_of_file).ok(),
                Source::Command(_) => None,
            });
        let masker = Masker::lasting(values.collect());
        Self {
            masker: Arc::new(RwLock::new(Arc::new(masker))),
            configured,
            hooks: SecretHooks::new(),
        }
    }

    /// Whether a plan may refer to the secret `name` in the input of `tool`.
    ///
    /// # Errors
    /// Why not.
    pub fn check(&self, name: &str, tool: &ToolName) -> Result<(), String> {
        self.find(name, tool).map(drop)
    }

    fn find(&self, name: &str, tool: &ToolName) -> Result<&Secret, String> {
        let Some(secret) = self.configured.get(name) else {
            let known: Vec<&str> = self.configured.keys().map(String::as_str).collect();
            let known = match known.as_slice() {
                [] => "the configuration has no [secrets]".to_owned(),
                known => format!("the configuration has {}", known.join(", ")),
            };
            return Err(format!("unknown secret \"{name}\"; {known}"));
        };
        if !secret.tools.contains(tool) {
            return Err(format!(
                "secret \"{name}\" is not for the tool {tool}; an operator can allow it in \
                 secrets.{name}.tools"
            ));
        }
        Ok(secret)
    }

    /// The input of a call: that of the step with the secrets that it refers to, and with these links.
    pub(crate) async fn fill(
        &self,
        tool: &ToolName,
        input: &Json,
        references: &[SecretRef],
        links: &[GivenLink],
    ) -> Result<Filled, ToolError> {
        let mut given: Vec<GivenSecret> = Vec::new();
        let links = links.iter().map(|link| (link.at.clone(), link.url.clone()));
        let mut places: Vec<(Range<usize>, String)> = links.collect();
        for reference in references {
            let name = reference.name(input);
            let secret = self.find(name, tool).map_err(ToolError::invalid_input)?;
            let value = secret.source.read().await.map_err(|problem| {
                ToolError::transient(format!("secret \"{name}\" has no value: {problem}"))
            })?;
            self.remember(&value);
            if !given.iter().any(|given| &*given.name == name) {
                given.push(GivenSecret::new(name, value.clone()));
            }
            places.push((reference.0.clone(), value));
        }
        places.sort_unstable_by_key(|(at, _)| at.start);
        let text = input.as_str();
        let mut filled = String::with_capacity(text.len());
        let mut copied = 0;
        for (at, value) in &places {
            filled.push_str(&text[copied..at.start]);
            filled.push_str(&masker::escaped(value));
            copied = at.end;
        }
        filled.push_str(&text[copied..]);
        Ok(Filled {
            value: Json::from_trusted(filled).to_value(),
            secrets: given,
        })
    }

    /// From now on the value is hidden as well.
    fn remember(&self, value: &str) {
        let mut known = self.masker();
        while value.len() >= SECRET_CHARS && !known.knows(value) {
            let next = Arc::new(known.with(value));
            let mut current = self.masker.write().unwrap_or_else(PoisonError::into_inner);
            // Another call may have added a value meanwhile, which must not get lost.
            if Arc::ptr_eq(&current, &known) {
                *current = next;
            }
            known = Arc::clone(&current);
        }
    }

    fn masker(&self) -> Arc<Masker> {
        let masker = self.masker.read().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(&masker)
    }

    /// A hash that changes whenever the set of hidden values changes.
    pub(crate) fn fingerprint(&self) -> u128 {
        self.masker().fingerprint()
    }

    /// What a tool returned, with every secret and link hidden.
    pub(crate) fn mask(&self, result: Result<Value, ToolError>) -> Result<Value, ToolError> {
        match result {
            Ok(output) => Ok(self.mask_value(output)),
            Err(error) => Err(self.mask_error(error)),
        }
    }

    /// Hides every secret and link in the result of a call whose work may continue elsewhere.
    pub(crate) fn mask_outcome(
        &self,
        result: Result<Outcome, ToolError>,
    ) -> Result<Outcome, ToolError> {
        match result {
            Ok(Outcome::Done { output, usage }) => Ok(Outcome::Done {
                output: self.mask_value(output),
                usage,
            }),
            Ok(Outcome::Later) => Ok(Outcome::Later),
            Err(error) => Err(self.mask_error(error)),
        }
    }

    /// A large output with every secret and link hidden, and the links of its call in every encoding. It is not parsed.
    pub(crate) fn mask_json(&self, output: Json, given: &[GivenSecret]) -> Json {
        let (masker, whole) = (self.masker(), output.as_str());
        // One search of the whole text clears all of its tokens that have no escapes.
        let is_suspect = masker.may_find_plain(whole)
            || links::may_have_link(whole)
            || given.iter().any(|link| link.masker.may_find_plain(whole));
        if !is_suspect && !masker::is_encoded(whole) {
            return output;
        }
        let hide = |token: &str| {
            if !is_suspect && !masker::is_encoded(token) {
                return None;
            }
            let Some(text) = crane_core::json::content(token) else {
                let is_number =
                    token.starts_with(|first: char| first == '-' || first.is_ascii_digit());
                return (is_number && masker.knows(token))
                    .then(|| Value::from(masker::MASK).to_string());
            };
            let mut hidden = masker.text(&text);
            hidden = links::hidden(hidden.as_deref().unwrap_or(&text)).or(hidden);
            for link in given {
                hidden = link
                    .masker
                    .text(hidden.as_deref().unwrap_or(&text))
                    .or(hidden);
            }
            hidden.map(|hidden| Value::from(hidden).to_string())
        };
        crane_core::json::replace_tokens(output.as_str(), hide).map_or(output, Json::from_string)
    }

    fn mask_value(&self, value: Value) -> Value {
        let mut value = self.masker().value(value);
        links::hide(&mut value);
        value
    }

    /// The error with every secret and link hidden.
    pub(crate) fn mask_error(&self, error: ToolError) -> ToolError {
        match self.masked(&error.message) {
            Some(message) => ToolError {
                message: message.into(),
                ..error
            },
            None => error,
        }
    }

    /// The text with every secret and link hidden.
    pub(crate) fn mask_text(&self, text: String) -> String {
        self.masked(&text).unwrap_or(text)
    }

    /// Hides every secret and link in a text that arrives in pieces.
    pub(crate) fn text_filter(&self) -> filter::TextFilter {
        filter::TextFilter::new(self.masker.clone())
    }

    /// As [`Secrets::mask_text`]; `None` when the text has none of them.
    fn masked(&self, text: &str) -> Option<String> {
        let masked = self.masker().text(text);
        links::hidden(masked.as_deref().unwrap_or(text)).or(masked)
    }
}

#[cfg(test)]
mod tests;
