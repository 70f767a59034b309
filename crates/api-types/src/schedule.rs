//! Schedules: stored plans that start by the clock.

use std::collections::BTreeMap;

use crane_core::RunId;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

/// The schedule of a stored plan. Its times are RFC 3339 in its zone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Schedule {
    /// The name of the stored plan. Its runs have it as the label `schedule`.
    pub name: String,
    /// Its cron pattern, if it has one.
    pub cron: Option<String>,
    /// Its interval, if it has one.
    pub every: Option<String>,
    /// Its time zone.
    pub timezone: String,
    /// `skip`, `queue`, `allow` or `cancel`.
    pub overlap: String,
    /// `last`, `all` or `none`.
    pub catch_up: String,
    /// Each run starts up to this much later.
    pub jitter: Option<String>,
    /// Whether it is paused.
    pub paused: bool,
    /// The next five ticks. They get no runs while it is paused.
    pub next_ticks: Vec<String>,
    /// The last tick that got a run.
    pub last_tick: Option<String>,
    /// That run.
    #[schema(value_type = Option<String>, format = "uuid")]
    pub last_run_id: Option<RunId>,
    /// The number of ticks that got a run.
    pub started_total: u64,
    /// The number of skipped ticks.
    pub skipped_total: u64,
    /// The latest 20 of them, newest first.
    pub skipped: Vec<SkippedTick>,
}

/// A tick that got no run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SkippedTick {
    /// The tick.
    pub at: String,
    /// `overlap`, `missed` or `refused`.
    pub reason: String,
    /// Why the tick was skipped, in words.
    pub detail: String,
}

/// A request to run a stored plan now.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
// In the document, `PlanRun` is the body of `POST /runs` that has a plan.
#[schema(as = StoredPlanOptions)]
pub struct PlanRun {
    /// Values that replace those of the plan's `input`.
    #[schema(value_type = Option<BTreeMap<String, Value>>)]
    pub input: Option<Value>,
    /// Labels to find the run by.
    pub labels: Option<BTreeMap<String, String>>,
    /// The priority of the run, in place of that of the plan.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<crate::names::PriorityName>)]
    pub priority: Option<crane_core::tenant::Priority>,
    /// The run starts this much later, such as `3d`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delay: Option<String>,
    /// The run starts at this time, or at once if that is over. It excludes `delay`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, format = DateTime)]
    pub at: Option<crane_core::Timestamp>,
}
