//! Tools as their workers declare them.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

/// A tool as its worker describes it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ToolDeclaration {
    /// What it does, for people and planners.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// JSON Schema (2020-12) of its input; any input by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Object>)]
    pub input_schema: Option<Value>,
    /// JSON Schema of its output, for people and planners. Outputs are not checked against it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Object>)]
    pub output_schema: Option<Value>,
    /// Longest time of a task from when a worker takes it, such as `10m`; 30s by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeout: Option<String>,
    /// Whether a repeat changes nothing and costs nothing; false by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pure: Option<bool>,
    /// Whether a repeat with the same key has no further effect; true by default. Otherwise steps are `at_most_once`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub idempotent: Option<bool>,
    /// How long a worker may be silent before its tasks are lost; 15s by default, at least 3s.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease: Option<String>,
    /// Tasks of one node that workers may hold at once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_parallel: Option<usize>,
    /// Tasks that one node gives out in a second.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rate_limit: Option<u32>,
    /// When its circuit breaker opens.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub breaker: Option<BreakerSettings>,
    /// Makes it a workflow: a function whose calls become steps.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub workflow: Option<crate::WorkflowSettings>,
}

/// When the circuit breaker of a declared tool opens, and for how long.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct BreakerSettings {
    /// It opens after so many failures in a row; 10 by default, 0 for never.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failures_in_a_row: Option<u32>,
    /// It opens when so many percent of the calls in the window have failed; 50 by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure_percent: Option<u32>,
    /// Calls in the window before percentages count; 20 by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub minimum_calls: Option<u32>,
    /// The length of the window; 1m by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub window: Option<String>,
    /// It opens when so many percent of the calls are slow; 0, the default, for never.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub slow_percent: Option<u32>,
    /// A call that takes longer is slow; 30s by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub slow_call: Option<String>,
    /// How long it stays open at first; 5s by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub open_for: Option<String>,
    /// How long it stays open at most; 2m by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub open_max: Option<String>,
}
