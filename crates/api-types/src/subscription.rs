//! Subscriptions: who is notified of what happens in runs.

use std::collections::BTreeMap;

use crane_core::Timestamp;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A subscription that is to be stored. It has either `url` or `plan`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewSubscription {
    /// Where messages are posted, signed as Standard Webhooks.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// The stored plan or the workflow that is started with each message as its input.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub plan: Option<String>,
    /// One or more of `run.completed`, `run.failed`, `run.cancelled`, `run.outcome_unknown`, `wait.opened`,
    /// `wait.closed`, `outcome.asked` and `outcome.settled`.
    pub events: Vec<String>,
    /// Only runs with all of these labels are reported.
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
    /// Whether `wait.opened` has the link that answers the question.
    #[serde(default)]
    pub links: bool,
}

/// A subscription. Its deliveries are runs with its name as the label `subscription`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Subscription {
    /// Its name.
    pub name: String,
    /// Where its messages are posted, unless it has a plan.
    pub url: Option<String>,
    /// The stored plan or the workflow that they start, unless it has a URL.
    pub plan: Option<String>,
    /// The types of its messages.
    pub events: Vec<String>,
    /// Only runs with all of these labels are reported.
    pub labels: BTreeMap<String, String>,
    /// Whether `wait.opened` has the link that answers the question.
    pub links: bool,
    /// Whether it gets no messages until it is put again.
    pub paused: bool,
    /// Why it is paused.
    pub paused_reason: Option<String>,
    /// When it was created.
    #[schema(value_type = String, format = DateTime)]
    pub created_at: Timestamp,
    /// When it was last changed.
    #[schema(value_type = String, format = DateTime)]
    pub updated_at: Timestamp,
    /// Until when the secret from before a rotation signs as well.
    #[schema(value_type = Option<String>, format = DateTime)]
    pub old_secret_expires_at: Option<Timestamp>,
    /// The secret that signs its messages, `whsec_...`. Only the response that creates a secret has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret: Option<String>,
}
