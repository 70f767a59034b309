//! Incoming webhooks.

use std::collections::BTreeMap;

use crane_core::{RunId, Timestamp};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// What has come of a webhook that was accepted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct HookResponse {
    /// Its run, which is saved.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, format = "uuid")]
    pub run_id: Option<RunId>,
    /// True if an earlier copy of the webhook has started that run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub duplicate: Option<bool>,
    /// True if the hook's `when` is false, so that no run was started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ignored: Option<bool>,
    /// The challenge with which Slack checks the address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub challenge: Option<String>,
}

/// A sample webhook, which the node signs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct HookSample {
    /// Its body; empty by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub body: Option<String>,
    /// Its headers, without the signature. The content-type is `application/json` by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub headers: Option<BTreeMap<String, String>>,
}

/// A webhook that was refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RefusedHook {
    /// When it was refused.
    #[schema(value_type = String, format = DateTime)]
    pub at: Timestamp,
    /// The node that has received it.
    pub node: String,
    /// The name in its path.
    pub hook: String,
    /// `unknown_hook`, `no_secret`, `too_large`, `no_signature`, `bad_signature`, `old_timestamp`, `bad_body`,
    /// `invalid` or `not_accepted`.
    pub reason: String,
    /// The reason in words.
    pub detail: String,
}
