//! Chat passes: expiring tokens with which a browser page may chat with one thread.

use std::collections::BTreeMap;

use crane_core::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use utoipa::ToSchema;

/// What a chat pass is to allow.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct NewChatPass {
    /// The workflow that gets the messages. It needs a thread and a parameter `text`, and may have one named `files`.
    pub workflow: String,
    /// Its other parameters, from which the key of the thread follows. The page can neither read nor change them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<BTreeMap<String, Value>>)]
    pub input: Option<Map<String, Value>>,
    /// The labels of the runs, which name the tenant on a node with `[tenants]`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub labels: Option<BTreeMap<String, String>>,
    /// How long it is valid: `15m` by default, and at most `24h`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ttl: Option<String>,
    /// The steps whose text is shown; by default the model calls that stream outside of every step.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub steps: Option<Vec<String>>,
    /// The steps and tools whose calls are shown; none by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tools: Option<Vec<String>>,
    /// The approvals that the page may answer; none by default. The `confirm` of the workflow's thread must list them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub confirm: Option<Vec<String>>,
    /// Whether the page may edit its latest message, or have it answered anew; false by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub regenerate: Option<bool>,
    /// The person who chats. An approval with `not_submitter` excludes a caller with this name or subject.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on_behalf_of: Option<String>,
    /// Whether the answers of models that have not streamed are shown too; false by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unstreamed: Option<bool>,
    /// Whether the sources that are no web pages are shown too; false by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sources: Option<bool>,
    /// Whether the reasoning of shown answers is shown; false by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reasoning: Option<bool>,
}

impl NewChatPass {
    /// A pass for this workflow with all defaults.
    pub fn new(workflow: impl Into<String>) -> Self {
        Self {
            workflow: workflow.into(),
            ..Self::default()
        }
    }
}

/// A pass with which a page talks to one thread.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ChatPass {
    /// The page sends it as `Authorization: Bearer TOKEN`.
    pub token: String,
    /// The public address of the node, to which the page adds a path such as `/chat/ai-sdk`.
    pub url: String,
    /// When it stops working.
    #[schema(value_type = String, format = DateTime)]
    pub expires_at: Timestamp,
}

impl ChatPass {
    /// One with this token, for the node at `url`.
    pub fn new(token: String, url: String, expires_at: Timestamp) -> Self {
        Self {
            token,
            url,
            expires_at,
        }
    }
}
