//! Resolves the secrets that a model request is sent with, such as its API key, and masks secrets and answer links in
//! the model's answer.

use std::mem::take;
use std::sync::{Arc, RwLock};

use crane_core::Timestamp;
use crane_core::model::{Grounds, Receipt, Reply};
use crane_core::tool::{ErrorKind, ToolError};
use crane_core::trace::TraceContext;
use serde_json::{Value, json};

use super::{Secrets, Source};
use crate::ports::model::{ModelContext, ModelSettings};

/// What the requests of a model are sent with.
pub(crate) struct Credentials {
    key: Option<String>,
    headers: Vec<(String, String)>,
}

impl Credentials {
    /// The context of a request that starts `now`.
    pub(crate) fn context(&self, trace: Option<TraceContext>, now: Timestamp) -> ModelContext<'_> {
        ModelContext {
            key: self.key.as_deref(),
            headers: &self.headers,
            trace,
            now,
        }
    }
}

impl Secrets {
    /// Returns secrets for one request that also hide these values; `None` if there are no values. The node's own
    /// secrets stay unchanged, or one caller's values would change the answers of all others.
    pub(crate) fn including(&self, values: Vec<String>) -> Option<Self> {
        (!values.is_empty()).then(|| Self {
            masker: Arc::new(RwLock::new(Arc::new(self.masker().including(values)))),
            ..Self::default()
        })
    }

    /// The key and the headers of a model, with the current values of their secrets.
    pub(crate) async fn credentials(
        &self,
        settings: &ModelSettings,
    ) -> Result<Credentials, ToolError> {
        let key = match &settings.key {
            Some(name) => Some(self.key(name).await?),
            None => None,
        };
        let mut headers = Vec::new();
        for (header, text) in &settings.headers.0 {
            let mut parts = text.split("secret://");
            let mut filled = parts.next().unwrap_or_default().to_owned();
            for part in parts {
                let end = part.find(|c: char| !c.is_ascii_alphanumeric() && !"_-".contains(c));
                let (name, rest) = part.split_at(end.unwrap_or(part.len()));
                filled.push_str(&self.key(name).await?);
                filled.push_str(rest);
            }
            headers.push((header.clone(), filled));
        }
        Ok(Credentials { key, headers })
    }

    /// The value of a secret that the configuration gives to a model.
    async fn key(&self, name: &str) -> Result<String, ToolError> {
        let unknown =
            || ToolError::permanent(format!("unknown secret \"{name}\"; add [secrets.{name}]"));
        let source = &self.configured.get(name).ok_or_else(unknown)?.source;
        let value = source.read().await.map_err(|problem| {
            let kind = match source {
                Source::Value(_) => ErrorKind::Permanent,
                Source::File(_) | Source::Command(_) => ErrorKind::Transient,
            };
            ToolError::new(kind, format!("secret \"{name}\" has no value: {problem}"))
        })?;
        // HTTP drops the blanks around a header, so a provider would repeat the key without them.
        let value = value.trim();
        self.remember(value);
        Ok(value.to_owned())
    }

    /// Masks every secret and link in the response id and the model name that a provider reports.
    pub(crate) fn mask_receipt(&self, receipt: &mut Receipt) {
        for name in receipt.id.iter_mut().chain(&mut receipt.model) {
            *name = self.mask_text(take(name));
        }
    }

    /// Hides every secret and link in an answer.
    pub(crate) fn mask_reply(&self, reply: &mut Reply) {
        let calls = reply
            .calls
            .iter_mut()
            .flat_map(|call| [&mut call.name, &mut call.arguments]);
        for text in calls.chain([&mut reply.text]) {
            *text = self.mask_text(take(text));
        }
        if let Some(opaque) = &mut reply.opaque {
            opaque.parts = self.mask_value(opaque.parts.take());
            // Blocks of reasoning go back to their provider as they came, so a secret may span several.
            for name in ["text", "summary", "thinking"] {
                self.mask_across(strings_named(&mut opaque.parts, name));
            }
        }
    }

    /// Hides every secret and link in the reasoning and the sources of an answer.
    pub(crate) fn mask_grounds(&self, grounds: &mut Option<Grounds>) {
        if let Some(plain) = grounds.take() {
            *grounds = serde_json::from_value(self.mask_value(json!(plain))).ok();
        }
    }

    /// Hides secrets that span these strings when they are joined. Without a secret, the strings stay as they are.
    fn mask_across(&self, mut pieces: Vec<&mut String>) {
        let whole = String::from_iter(pieces.iter().map(|piece| piece.as_str()));
        if pieces.len() > 1
            && let Some(mut hidden) = self.masked(&whole).filter(|hidden| *hidden != whole)
        {
            for piece in &mut pieces {
                **piece = take(&mut hidden);
            }
        }
    }
}

/// The strings of all members with this name, at any depth and in their order.
fn strings_named<'a>(value: &'a mut Value, name: &str) -> Vec<&'a mut String> {
    match value {
        Value::Array(items) => {
            Vec::from_iter(items.iter_mut().flat_map(|item| strings_named(item, name)))
        }
        Value::Object(members) => {
            Vec::from_iter(members.iter_mut().flat_map(|(key, member)| match member {
                Value::String(text) => Vec::from_iter((key == name).then_some(text)),
                other => strings_named(other, name),
            }))
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => Vec::new(),
    }
}
