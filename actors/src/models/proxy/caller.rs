//! Handles the headers with which a client of the model proxy identifies its account, such as an API key. A model's
//! *entry* in the configuration decides which of them are forwarded, and dropping the others causes warnings.
//!
//! Architecture Invariant: their values are in memory only. They are added to a request after its digest is computed,
//! so no run stores them, and a caller with a new key still gets its recorded answers.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use crane_core::limits;
use crane_core::warning::{Warning, WarningKind};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::messages::Refusal;
use crate::ports::model::Model;
use crate::ports::wires::{Headers, ProxyRequest};

/// The headers in which clients send keys.
const KEYS: [&str; 4] = ["authorization", "api-key", "x-api-key", "x-goog-api-key"];
/// The headers that decide to whom a request is attributed, each with what the provider may do without it.
const ATTRIBUTIONS: [(&str, &str); 7] = [
    (
        "anthropic-user-profile-id",
        "attribute the request to another user",
    ),
    ("anthropic-workspace-id", "bill another account"),
    ("openai-organization", "bill another account"),
    ("openai-project", "bill another account"),
    ("x-goog-user-project", "bill another account"),
    ("x-vertex-ai-llm-request-type", "bill other capacity"),
    ("x-vertex-ai-llm-shared-request-type", "bill other capacity"),
];
/// What SDKs give to a client that insists on a key.
const PLACEHOLDER: &str = "crane-adds-the-key";
/// Hexadecimal digits of the fingerprint of a key.
const KEY_DIGITS: usize = 16;

/// The client's headers that the node which owns the run needs. It has no `Debug`, since it contains credentials.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct CallerHeaders {
    /// The id of the request that the run must match first.
    pub(crate) after: Option<String>,
    /// The tools that work only on the function's own state, and so need no step; with commas between.
    pub(crate) state_tools: Option<String>,
    /// How long the client waits for an answer; zero if it does not say.
    pub(crate) timeout: Duration,
    /// The fingerprint of its key, unless that is the placeholder.
    key: Option<String>,
    /// The headers that some entry forwards, and the [`ATTRIBUTIONS`].
    values: Headers,
}

fn fingerprint(value: &str) -> String {
    hex::encode(&Sha256::digest(value)[..KEY_DIGITS / 2])
}

impl CallerHeaders {
    pub(crate) fn read(
        header: impl Fn(&str) -> Option<String>,
        forwarded: &[String],
    ) -> Result<Self, Refusal> {
        // An SDK that passes a client's key on sends its fingerprint, too. Older ones send their token for Crane here.
        let has_key = header("x-crane-request").is_none() || header("x-crane-key").is_some();
        let header = |name: &str| header(name).filter(|_| has_key || name != "authorization");
        let limited = |name: &str, most: usize| match header(name) {
            Some(value) if value.len() > most => Err(Refusal::invalid(format!(
                "header {name} has more than {most} bytes"
            ))),
            value => Ok(value),
        };
        let mut values = Headers::new();
        let attributions = ATTRIBUTIONS.map(|(name, _)| name);
        for name in forwarded.iter().map(String::as_str).chain(attributions) {
            if let Some(value) = limited(name, limits::PROXY_HEADER_BYTES)?
                && !value.contains(PLACEHOLDER)
                && values.iter().all(|(known, _)| known != name)
            {
                values.push((name.to_owned(), value));
            }
        }
        let own = || Some(fingerprint(&KEYS.into_iter().find_map(&header)?));
        let placeholders = [PLACEHOLDER, &format!("Bearer {PLACEHOLDER}")].map(fingerprint);
        let key = limited("x-crane-key", KEY_DIGITS)?.or_else(own);
        Ok(Self {
            after: limited("x-crane-after", limits::CALL_ID_BYTES)?,
            state_tools: limited("x-crane-state-tools", limits::PROXY_HEADER_BYTES)?,
            timeout: super::patience::of_client(header),
            key: key.filter(|key| !placeholders.contains(key)),
            values,
        })
    }

    /// The caller's headers that are forwarded to the provider of `model`.
    pub(crate) fn forwarded(&self, model: &dyn Model) -> impl Iterator<Item = &(String, String)> {
        let names = model.forward_headers();
        self.values
            .iter()
            .filter(move |(name, _)| names.contains(name))
    }
}

/// The secret values among the headers that a caller forwarded to this model, which must be hidden; empty if there are
/// none.
pub(crate) fn own_secrets(model: &dyn Model, request: &ProxyRequest) -> Vec<String> {
    let own = request.headers.iter();
    let own = own.filter(|(name, _)| model.forward_headers().contains(name));
    let secret = |(name, value): &(String, String)| match value.split_once(' ') {
        // A provider repeats a key without its scheme.
        Some((_, key)) if name.ends_with("authorization") => key.trim().to_owned(),
        _ => value.clone(),
    };
    own.map(secret).collect()
}

/// For each entry of `[models]`, the fingerprint of the last key that it has replaced.
#[derive(Debug, Default)]
pub(crate) struct ReplacedKeys(Mutex<HashMap<Arc<str>, String>>);

impl ReplacedKeys {
    /// Notes a request that the entry `name` sends, and returns warnings about the caller's headers and key that the
    /// entry drops. `own` has the entry's configured headers.
    pub(crate) fn follow(
        &self,
        name: &Arc<str>,
        model: &dyn Model,
        own: &[(String, String)],
        caller: &CallerHeaders,
    ) -> Vec<Warning> {
        let is_kept = |(header, value): &(String, String)| {
            let is_own = |(own, text): &(String, String)| {
                own == header && (text == value || text.contains("secret://"))
            };
            model.forward_headers().contains(header) || own.iter().any(is_own)
        };
        let dropped = caller.values.iter().filter(|header| !is_kept(header));
        let dropped = dropped.filter_map(|(header, _)| {
            let (_, risk) = ATTRIBUTIONS.iter().find(|(known, _)| known == header)?;
            Some(format!(
                "the model proxy dropped the header {header} of a client, so the provider may {risk}; to pass it on, \
                 add it to forward_headers of [models.{name}] in crane.toml (which also needs wire, url and model), \
                 or else remove it from the client"
            ))
        });
        let replaced = self.is_other_key(name, model, caller).then(|| {
            format!(
                "clients sent different keys to the model {name}, but the model proxy replaced all with that of \
                 [models.{name}] in crane.toml, whose account is billed. If you meant that, do nothing. To pass the \
                 keys on, add their header, such as authorization, to forward_headers there"
            )
        });
        let messages = dropped.chain(replaced);
        let warnings = messages.map(|message| Warning::new(WarningKind::DroppedHeader, &message));
        warnings.collect()
    }

    fn is_other_key(&self, name: &Arc<str>, model: &dyn Model, caller: &CallerHeaders) -> bool {
        let mut forwarded = caller.forwarded(model);
        let is_replaced = !forwarded.any(|(header, _)| KEYS.contains(&header.as_str()));
        let Some(key) = caller.key.as_ref().filter(|_| is_replaced) else {
            return false;
        };
        let mut last = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        last.insert(name.clone(), key.clone())
            .is_some_and(|last| last != *key)
    }
}
