//! What has happened in a cluster: statistics and the audit log.

use crane_core::{RunId, Timestamp};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Figures over time.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Stats {
    /// The length of all points together.
    pub window_seconds: u64,
    /// The length of one point.
    pub step_seconds: u64,
    /// The nodes whose figures are included.
    pub nodes: Vec<String>,
    /// When the last of them started, if that is within the window: its earlier figures are missing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, format = DateTime)]
    pub since: Option<Timestamp>,
    /// Oldest first, without gaps; the last is in progress.
    pub points: Vec<StatsPoint>,
    /// The tools that were called in the window, by name.
    pub tools: Vec<ToolStats>,
    /// With a filter or `by`: the figures of the stored runs that match, whatever the window is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub selection: Option<crate::Selection>,
}

/// What has happened in one period.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct StatsPoint {
    /// When it begins.
    #[schema(value_type = String, format = DateTime)]
    pub at: Timestamp,
    /// Runs that were accepted.
    pub accepted: u64,
    /// Runs that completed.
    pub completed: u64,
    /// Runs that failed.
    pub failed: u64,
    /// Runs that were cancelled.
    pub cancelled: u64,
    /// Attempts that ended with an output or an error.
    pub tool_calls: u64,
    /// Attempts that ended with an error.
    pub tool_failures: u64,
    /// Input and output of models in steps.
    pub tokens: u64,
    /// Their price, as far as the models have one.
    pub cost_usd: f64,
}

/// The calls of one tool; those of models count as `llm`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ToolStats {
    /// The tool.
    pub name: String,
    /// Attempts that ended with an output or an error.
    pub calls: u64,
    /// Attempts that ended with an error.
    pub failures: u64,
    /// Their median duration, within 7 %.
    pub p50_ms: f64,
    /// The 99th percentile.
    pub p99_ms: f64,
}

/// An entry of the audit log.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct AuditEntry {
    /// When it happened.
    #[schema(value_type = String, format = DateTime)]
    pub at: Timestamp,
    /// The node that recorded it.
    pub node: String,
    /// `restart`, `takeover`, `breaker` or `order`.
    pub kind: String,
    /// One word, such as `cancel`, `drain` or `open`.
    pub action: String,
    /// What it concerns, such as `tool http`.
    pub subject: String,
    /// What happened, in words.
    pub detail: String,
    /// The name of the token that ordered it, or `link`.
    pub by: Option<String>,
    /// The run that it concerns.
    #[schema(value_type = Option<String>, format = "uuid")]
    pub run_id: Option<RunId>,
}
