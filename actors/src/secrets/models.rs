//! Secrets and models: the key of a request, and what is hidden in its answer.

use std::mem::take;

use crane_core::model::{Receipt, Reply};
use crane_core::tool::{ErrorKind, ToolError};

use super::{Secrets, Source};

impl Secrets {
    /// The value of a secret that the configuration names as the key of a model.
    pub(crate) async fn key(&self, name: &str) -> Result<String, ToolError> {
        let unknown =
            || ToolError::permanent(format!("unknown secret \"{name}\"; add [secrets.{name}]"));
        let source = &self.configured.get(name).ok_or_else(unknown)?.source;
        let value = source.read().await.map_err(|problem| {
            let kind = match source {
                Source::Value(_) => ErrorKind::Permanent,
                Source::File(_) => ErrorKind::Transient,
            };
            ToolError::new(kind, format!("secret \"{name}\" has no value: {problem}"))
        })?;
        // HTTP drops the blanks around a header, so a provider would repeat the key without them.
        let value = value.trim();
        self.remember(value);
        Ok(value.to_owned())
    }

    /// Hides every secret and link in the names that a provider gives to an answer.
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
        }
    }
}
