//! Explains a failed model request to the user: its cause, and which setting in the model's *entry* (its section of the
//! configuration) to change. The advice comes from the first of these that applies:
//!
//! ```text
//!   error ──> a known cause in its words ──> a field or header of the entry in its words ──> its kind
//! ```
//!
//! This only explains. What Crane changes by itself is in `differences` and `stale`.

mod causes;

use crane_actors::models::Advice;
use crane_core::tool::{ErrorKind, ToolError};
use serde_json::{Map, Value};

use crate::failure::Words;
use crate::stale::StaleReasoning;
use causes::{CAUSES, Cause, STALE};

/// The advice for an error of a model whose entry has this `body` and these `headers`.
pub(crate) fn about(error: &ToolError, body: &Map<String, Value>, headers: &[&str]) -> Advice {
    let (words, fields) = (Words::of(&error.message), paths(body));
    let known = match error.kind {
        ErrorKind::Permanent if StaleReasoning::is_cause_of(&words) => Some(&STALE),
        // Local servers report some refusals with the status 500.
        ErrorKind::Permanent | ErrorKind::Transient => {
            CAUSES.iter().find(|cause| words.have(cause.signs))
        }
        _ => None,
    };
    let is_refusal = error.kind == ErrorKind::Permanent;
    let named = || is_refusal.then(|| named_addition(&error.message, &fields, headers))?;
    (known.map(|cause| cause.advice(&fields)))
        .or_else(named)
        .unwrap_or_else(|| of_kind(error.kind, !body.is_empty()))
}

impl Cause {
    /// Its advice for an entry with these `fields` in its body.
    fn advice(&self, fields: &[String]) -> Advice {
        let is_set = |field: &&&str| fields.iter().any(|own| own == **field);
        match self.fields.iter().find(is_set) {
            Some(field) => advice(self.cause, Some(&format!("body.{field}")), self.change),
            None => advice(self.cause, self.otherwise.0, self.otherwise.1),
        }
    }
}

fn advice(cause: &str, setting: Option<&str>, change: &str) -> Advice {
    Advice {
        cause: cause.to_owned(),
        setting: setting.map(str::to_owned),
        change: change.to_owned(),
    }
}

/// The dotted paths of all members of a body. An object's members come before the object itself.
fn paths(body: &Map<String, Value>) -> Vec<String> {
    let mut all = Vec::new();
    for (name, value) in body {
        let inner = value.as_object().map(paths).unwrap_or_default();
        all.extend(inner.into_iter().map(|path| format!("{name}.{path}")));
        all.push(name.clone());
    }
    all
}

/// The advice to remove a field or a header of the entry that a refusal names.
fn named_addition(message: &str, fields: &[String], headers: &[&str]) -> Option<Advice> {
    // Google names a field in either spelling, whichever it got.
    let plain = |name: &str| name.to_lowercase().replace('_', "");
    let message = plain(message);
    let words = Vec::from_iter(message.split(|next: char| !next.is_alphanumeric() && next != '-'));
    let is_named = |name: &str| words.contains(&&*plain(name));
    // A word such as "type" or "text" alone says nothing about an inner field.
    let is_field_named = |path: &&String| path.rsplit('.').take(2).all(is_named);
    let is_inner_named = |path: &&String| {
        let inner = path.strip_prefix("generationConfig.");
        inner.is_some_and(is_named)
    };
    let mut fields = fields.iter();
    let field = fields.find(|path| is_field_named(path) || is_inner_named(path));
    let header = headers.iter().find(|name| is_named(name));
    let setting = (field.map(|path| format!("body.{path}")))
        .or_else(|| header.map(|name| format!("headers.{name}")))?;
    Some(advice(
        "the provider does not take something that the entry adds to each request",
        Some(&setting),
        "remove it, or give it a value that the provider takes",
    ))
}

fn of_kind(kind: ErrorKind, has_body: bool) -> Advice {
    const UNKNOWN: &str = "Crane does not know this refusal";
    let (cause, setting, change) = match kind {
        ErrorKind::OutOfMoney => (
            "the account has no credit left",
            Some("key"),
            "add credit at the provider, or use the key of another account",
        ),
        ErrorKind::RateLimited => (
            "the account's rate limit is reached",
            Some("requests_per_minute"),
            "set it and tokens_per_minute to the account's limits, so that calls wait",
        ),
        ErrorKind::ContextFull => (
            "the request and the longest answer do not fit into the model's context",
            Some("context"),
            "set it to the size that the server has, or lower max_output",
        ),
        ErrorKind::Timeout => (
            "the model needs longer than its entry allows",
            Some("timeout"),
            "raise it, and silence as well",
        ),
        ErrorKind::Disconnected => (
            "the response broke off, or is not in the format of this wire",
            Some("wire"),
            "check that it is the protocol of the server at url",
        ),
        ErrorKind::Unavailable => (
            "the node holds back the model's calls because of its breaker, a pause or a rate",
            None,
            "try again later, or end a pause and close the breaker with `crane models reset NAME`",
        ),
        ErrorKind::Permanent if has_body => (
            UNKNOWN,
            Some("body"),
            "try without it, and then add its fields one at a time",
        ),
        ErrorKind::Permanent => (
            UNKNOWN,
            Some("wire"),
            "check that it is the protocol that the provider recommends for this model",
        ),
        _ => (
            "the provider is overloaded or failing",
            None,
            "try again later; steps retry by themselves, and can fail over to another model",
        ),
    };
    advice(cause, setting, change)
}
