//! Steps that wait, and what people and programs send to them.

use crane_core::Timestamp;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::names::WaitKindName;

/// What a step or a run waits for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Waiting {
    /// The kind, such as `approval`. Later versions may add kinds.
    #[schema(value_type = WaitKindName)]
    pub kind: String,
    /// Since when.
    #[schema(value_type = String, format = DateTime)]
    pub since: Timestamp,
    /// When it ends at the latest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = String, format = DateTime)]
    pub until: Option<Timestamp>,
    /// When a step that waits for its tool fails if the tool still refuses it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = String, format = DateTime)]
    pub gives_up_at: Option<Timestamp>,
    /// The question, the name of the signal, the key of a line, or why no worker or slot is there for the call.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = String)]
    pub text: Option<String>,
    /// The tool that is to be called.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = String)]
    pub tool: Option<String>,
    /// The model of the step's last attempt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = String)]
    pub model: Option<String>,
    /// Scheme, host and port of an `http` call.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = String)]
    pub origin: Option<String>,
    /// When the rate that the call waits for allows the next call. Calls that have waited longer go first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = String, format = DateTime)]
    pub next_call_at: Option<Timestamp>,
    /// Who may decide an approval, unless every token with the role `operate` may.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub approvers: Option<crate::Approvers>,
    /// For a message that waits in its thread, the run that holds the line. Only reads of a run have it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = String, format = "uuid")]
    pub turn: Option<crane_core::RunId>,
    /// What that run waits for, while it waits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(no_recursion)]
    pub turn_waits_for: Option<Box<Waiting>>,
}

/// What goes with a person's yes or no.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct DecisionComment {
    /// Why.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub comment: Option<String>,
    /// For an approval: other arguments for the call of an agent, or what is added to a budget.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub input: Option<std::collections::BTreeMap<String, serde_json::Value>>,
}
