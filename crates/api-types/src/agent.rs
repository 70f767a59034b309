//! What runs show of models: conversations, tokens, budgets.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

/// A message of a conversation with a model.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Message {
    /// `system`, `user`, `assistant` or `tool`.
    pub role: String,
    /// Its text; of a tool the output or the error, cut to 64 KiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// Its files: each is a `$file` value, or the `name` and `type` of other content with its `bytes` or `url`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<Value>,
    /// The tools that the model calls.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub calls: Vec<MessageCall>,
    /// The call that it is the result of.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub call_id: Option<String>,
    /// True if that call has failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<bool>,
}

/// A model's call of a tool.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MessageCall {
    /// From its place: `call_3_2` is the second call of the third answer.
    pub id: String,
    /// The tool.
    pub name: String,
    /// An object, or the model's own text if that is not one.
    pub arguments: Value,
}

/// The tokens of a step, as providers have reported them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct StepUsage {
    /// All input, cached or not.
    pub input: u64,
    /// The part of the input that came from the provider's cache.
    pub cached: u64,
    /// All output, reasoning included.
    pub output: u64,
    /// The part of the output that is reasoning.
    pub reasoning: u64,
}

/// What a run or a step may use; it has only the limits that are set.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct BudgetLimits {
    /// Dollars for models.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 0)]
    pub usd: Option<f64>,
    /// Input and output of models.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tokens: Option<u64>,
    /// Requests to models.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub model_calls: Option<u64>,
    /// Calls of all other tools.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tool_calls: Option<u64>,
    /// A duration such as `15m`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time: Option<String>,
    /// `fail`, `finish` or `ask`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on_exhausted: Option<String>,
}

/// What a run or a step has used, up to its last event. A model call that was lost counts with its reservation.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Spent {
    /// Dollars for models; null if one of them has no price.
    pub usd: Option<f64>,
    /// Input and output of models.
    pub tokens: u64,
    /// Requests to models, without those that a provider has refused.
    pub model_calls: u64,
    /// Calls of all other tools; further attempts do not count.
    pub tool_calls: u64,
    /// A duration such as `1250ms`, without the time in which only people were awaited.
    pub time: String,
    /// Whether the amounts include the reservation of a call whose usage is not known.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub estimated: bool,
}
