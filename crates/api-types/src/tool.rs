//! Tools and their circuit breakers.

use crane_core::Timestamp;
use crane_core::breaker::{Mode, State};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use crate::names::{BreakerMode, BreakerState};

/// A tool with its declaration and the state of its breaker.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Tool {
    /// The name that plans use.
    pub name: String,
    /// One sentence about it.
    pub description: String,
    /// JSON Schema (2020-12) of its input.
    #[schema(value_type = Object)]
    pub input_schema: Value,
    /// Whether calls read or change state that outlives them.
    pub stateful: bool,
    /// Whether repeating a call with the same key has no further effect.
    pub idempotent: bool,
    /// Whether repeating a call changes nothing and costs nothing.
    #[serde(default)]
    pub pure: bool,
    /// Longest duration of one call, unless a step sets another.
    pub timeout_ms: f64,
    /// Calls that may run at once.
    pub concurrency: usize,
    /// Calls that may start in a second; null for no limit.
    pub rate_limit: Option<u32>,
    /// Its circuit breaker; of a tool with several hosts, the one that is in the worst state.
    pub breaker: Breaker,
    /// The end of the pause that it has asked for (429); of a tool with several hosts, the latest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, format = DateTime)]
    pub paused_until: Option<Timestamp>,
    /// Calls in progress.
    #[serde(default)]
    pub running: usize,
    /// Calls that wait for a free place, the rate or the breaker.
    #[serde(default)]
    pub waiting: usize,
    /// Its last failure.
    pub last_error: Option<LastError>,
    /// The hosts that its calls have reached, each with a breaker, places and a rate of its own.
    #[serde(default)]
    pub origins: Vec<Origin>,
    /// Of a declared tool, the opaque value that stands for its input schema in the requests of workers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schema: Option<String>,
    /// JSON Schema of its output, if it declares one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Object>)]
    pub output_schema: Option<Value>,
    /// Of a declared tool, how long a worker may be silent before its tasks are lost.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease_ms: Option<f64>,
    /// Of a declared tool, the sessions that serve it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub workers: Option<usize>,
    /// Their free slots.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub slots: Option<usize>,
    /// Its settings, if it is a workflow. `quiet` and `thread` stand beside them, since earlier clients refuse them here.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub workflow: Option<crate::WorkflowSettings>,
    /// The kinds of warnings that the runs of this workflow do not get.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub quiet: Vec<String>,
    /// The `thread` that this workflow has declared.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<std::collections::BTreeMap<String, serde_json::Value>>)]
    pub thread: Option<serde_json::Value>,
}

/// A host (scheme, name and port) that calls of a tool have reached.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Origin {
    /// Such as `https://api.example.com`.
    pub origin: String,
    /// Its circuit breaker.
    pub breaker: Breaker,
    /// The end of the pause that it has asked for (429).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, format = DateTime)]
    pub paused_until: Option<Timestamp>,
    /// Calls in progress.
    pub running: usize,
    /// Calls that wait for a free place, the rate or the breaker.
    pub waiting: usize,
    /// Its last failure.
    pub last_error: Option<LastError>,
}

/// The last failure of a tool.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LastError {
    /// When the call failed.
    #[schema(value_type = String, format = DateTime)]
    pub at: Timestamp,
    /// What the call failed with.
    pub message: String,
    /// The host that it was to reach, where the tool has several.
    pub origin: Option<String>,
}

/// The state of a tool's circuit breaker.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Breaker {
    /// Whether calls go through.
    #[schema(value_type = BreakerState)]
    pub state: State,
    /// Whether an operator has forced it.
    #[schema(value_type = BreakerMode)]
    pub mode: Mode,
    /// When it lets calls through again, if it has opened by its own rules.
    #[schema(value_type = Option<String>, format = DateTime)]
    pub open_until: Option<Timestamp>,
    /// Failures since the last success.
    pub failures_in_a_row: u32,
    /// Its last changes, oldest first.
    pub transitions: Vec<Transition>,
}

/// A change of a breaker's state.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Transition {
    /// When it changed.
    #[schema(value_type = String, format = DateTime)]
    pub at: Timestamp,
    /// The state before.
    #[schema(value_type = BreakerState)]
    pub from: State,
    /// The state after.
    #[schema(value_type = BreakerState)]
    pub to: State,
    /// Why, for people.
    pub reason: String,
}

/// Forces a breaker, or ends that.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct BreakerOrder {
    /// What the breaker has to do.
    pub state: OrderedState,
}

/// `open`: no calls are allowed. `closed`: calls always go through. `auto`: the breaker follows its own
/// rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum OrderedState {
    /// No calls are allowed.
    Open,
    /// Calls always go through.
    Closed,
    /// The breaker follows its own rules.
    Auto,
}

/// The outcome of a dry run of a tool.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ToolTrial {
    /// Whether the call succeeded.
    pub success: bool,
    /// The output.
    pub output: Option<Value>,
    /// Why it failed.
    pub error: Option<String>,
    /// Time inside the tool.
    pub duration_ms: f64,
}
