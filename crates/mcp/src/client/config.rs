//! The settings of one MCP server, and the resolution of the `secret://` references in them.

use std::collections::BTreeMap;
use std::time::Duration;

use crane_actors::secrets::{GivenSecret, Source};

const SECRET: &str = "secret://";

/// An MCP server whose tools plans can call.
#[derive(Clone, PartialEq, Eq)]
pub struct McpConfig {
    /// The prefix of its tools.
    pub name: String,
    /// How it is reached.
    pub transport: McpTransport,
    /// Environment variables of a command, or headers for a URL. Values may contain `secret://NAME`.
    pub values: Vec<(String, String)>,
    /// The secrets that these values refer to.
    pub secrets: BTreeMap<String, Source>,
    /// Whether its hints decide about retries and approvals.
    pub trust_hints: bool,
    /// Longest time of a call, unless its step sets another.
    pub timeout: Duration,
    /// How long a node that starts waits for its tools.
    pub startup_wait: Duration,
}

/// How a server is reached.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum McpTransport {
    /// Standard input and output of a program with these arguments.
    Command(Vec<String>),
    /// Streamable HTTP.
    Url(url::Url),
}

impl McpTransport {
    /// Streamable HTTP at this address.
    ///
    /// # Errors
    /// An invalid URL; the message does not repeat it, since it may contain a password.
    pub fn url(text: &str) -> Result<Self, String> {
        match url::Url::parse(text) {
            Ok(url) if matches!(url.scheme(), "http" | "https") => Ok(Self::Url(url)),
            Ok(_) | Err(_) => {
                Err("invalid URL; write it like \"https://example.com/mcp\"".to_owned())
            }
        }
    }
}

impl McpConfig {
    /// Returns `values` with their secrets filled in, and adds those secrets to `given`.
    pub(super) async fn fill(
        &self,
        given: &mut Vec<GivenSecret>,
    ) -> Result<Vec<(String, String)>, String> {
        let mut values = Vec::new();
        for (key, text) in &self.values {
            let mut parts = text.split(SECRET);
            let mut filled = parts.next().unwrap_or_default().to_owned();
            for part in parts {
                let (name, rest) = split_name(part);
                let missing = |problem: &str| format!("needs the secret \"{name}\": {problem}");
                let source = self
                    .secrets
                    .get(name)
                    .ok_or_else(|| missing("unknown secret"))?;
                let value = source.read().await.map_err(|problem| missing(&problem))?;
                filled.extend([value.as_str(), rest]);
                given.push(GivenSecret::new(name, value));
            }
            values.push((key.clone(), filled));
        }
        Ok(values)
    }
}

impl std::fmt::Debug for McpConfig {
    /// Without the settings that may contain credentials.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("McpConfig")
            .field("name", &self.name)
            .finish_non_exhaustive()
    }
}

/// The names of the secrets that a value refers to.
pub fn secret_names(text: &str) -> impl Iterator<Item = &str> {
    text.split(SECRET).skip(1).map(|part| split_name(part).0)
}

fn split_name(text: &str) -> (&str, &str) {
    let end = text.find(|c: char| !c.is_ascii_alphanumeric() && !"_-".contains(c));
    text.split_at(end.unwrap_or(text.len()))
}

/// The string with these secrets hidden.
pub(super) fn hide(secrets: &[GivenSecret], text: String) -> String {
    let hidden = secrets
        .iter()
        .fold(text.into(), |text, secret| secret.hide_in(text));
    hidden.as_str().unwrap_or_default().to_owned()
}
