//! Stored plans: plans that are kept under a name, to start runs with them.

use crane_core::{Json, Timestamp};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::schedule::Schedule;

/// A stored plan without its text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct StoredPlanSummary {
    /// The name it is stored under; the plan may have another `name` of its own.
    pub name: String,
    /// Identifies the text of the plan: it changes when the text does.
    pub version: String,
    /// The number of its steps.
    pub steps: usize,
    /// When this text was stored.
    #[schema(value_type = String, format = DateTime)]
    pub stored_at: Timestamp,
    /// Its schedule with the next ticks, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schedule: Option<Schedule>,
}

/// A stored plan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct StoredPlan {
    /// The name it is stored under; the plan may have another `name` of its own.
    pub name: String,
    /// Identifies the text of the plan: it changes when the text does.
    pub version: String,
    /// The number of its steps.
    pub steps: usize,
    /// When this text was stored.
    #[schema(value_type = String, format = DateTime)]
    pub stored_at: Timestamp,
    /// Its schedule with the next ticks, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schedule: Option<Schedule>,
    /// The plan as it was written.
    #[schema(value_type = Object)]
    pub plan: Json,
}
