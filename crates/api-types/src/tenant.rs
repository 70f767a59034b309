//! Tenants, and the approvers of an approval.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The runs that have one value of the tenant label, over all nodes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Tenant {
    /// The value of the label; null for the runs without it.
    pub name: Option<String>,
    /// Its share beside other tenants while they all wait.
    pub weight: u32,
    /// Its runs that have a slot.
    pub active_runs: usize,
    /// Its runs that wait for a slot.
    pub pending_runs: usize,
    /// Its calls and tasks in progress.
    pub running_calls: usize,
    /// Its calls and tasks that wait for their turn.
    pub waiting_calls: usize,
    /// For how long the oldest of its pending runs and waiting calls has waited; null if none waits.
    pub oldest_wait_ms: Option<u64>,
    /// The known price of its calls of models since 00:00 UTC.
    pub cost_today_usd: f64,
    /// Their input and output.
    pub tokens_today: u64,
}

/// What is set for a tenant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TenantSettings {
    /// Its share beside other tenants while they all wait. Every tenant has 1 until it is set.
    #[schema(minimum = 1, maximum = 1000)]
    pub weight: u32,
}

/// Who may decide an approval.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Approvers {
    /// Only tokens with one of these groups; if there are none, those with the role `operate`.
    pub groups: Vec<String>,
    /// Whether the token that has submitted the run may not.
    pub not_submitter: bool,
}
