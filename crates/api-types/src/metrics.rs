//! A summary of the metrics, as JSON.

use std::collections::BTreeMap;

use crane_core::Timestamp;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A few figures for people and dashboards.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct MetricsSummary {
    /// When they were taken.
    #[schema(value_type = String, format = DateTime)]
    pub timestamp: Timestamp,
    /// All stored runs, also those from before the node's last start.
    pub runs: RunsSummary,
    /// Since the node started.
    pub execution: ExecutionSummary,
    /// Since the node started.
    pub tools: ToolsSummary,
    /// Since the node started.
    pub planner: PlannerSummary,
}

/// Runs by status.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct RunsSummary {
    /// All runs.
    pub total: usize,
    /// Each status with the number of its runs.
    pub by_status: BTreeMap<String, usize>,
    /// Share of the ended runs that completed, from 0 to 1; 0 while none has ended.
    #[schema(minimum = 0.0, maximum = 1.0)]
    pub success_rate: f64,
}

/// Runs and steps that ended.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ExecutionSummary {
    /// Mean time from acceptance to the end of a run; 0 while none has ended.
    #[schema(minimum = 0.0)]
    pub avg_duration_seconds: f64,
    /// Steps that completed or failed.
    pub total_steps_executed: u64,
}

/// Calls of tools.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ToolsSummary {
    /// Calls that ended, dry runs included.
    pub total_executions: u64,
    /// Each tool with the number of its calls.
    pub by_tool: BTreeMap<String, u64>,
}

/// Prompts and the plans made for them.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PlannerSummary {
    /// The preferred planner: `rules` or `model`.
    pub kind: String,
    /// Prompts that got a plan.
    pub prompts_planned: u64,
    /// Prompts that the planner could not parse.
    pub prompts_not_understood: u64,
    /// Prompts whose plan was invalid.
    pub plans_refused: u64,
    /// Mean time to make a plan; 0 before the first prompt.
    #[schema(minimum = 0.0)]
    pub avg_duration_seconds: f64,
    /// All plans: those of models, of the rules and from the cache.
    #[serde(default)]
    pub total_plans_generated: u64,
    /// Plans that a model was asked for.
    #[serde(default)]
    pub llm_plans: u64,
    /// Plans of the rules.
    #[serde(default)]
    pub pattern_plans: u64,
    /// Plans that a model had made for the same prompt before.
    #[serde(default)]
    pub cached_plans: u64,
    /// Share of all plans that came from the cache, from 0 to 1.
    #[serde(default)]
    pub cache_hit_rate: f64,
    /// Share of all plans that were not made by the preferred planner, from 0 to 1.
    #[serde(default)]
    pub fallback_rate: f64,
    /// Tokens of all of the planner's calls for each plan that a model was asked for.
    #[serde(default)]
    pub avg_tokens_per_plan: f64,
    /// `avg_duration_seconds` in milliseconds.
    #[serde(default)]
    pub avg_latency_ms: f64,
}
