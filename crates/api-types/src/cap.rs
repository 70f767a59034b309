//! Caps: limits on calls that hold for the whole cluster, or for each tenant.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The limits of a cap. It needs at least one of `parallel`, `rate` and `tokens`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CapSettings {
    /// What it applies to: tools, `model:NAME`, `http:HOST`, or `runs` for the starts of runs. A `*` stands for any
    /// characters. All of them count together.
    #[schema(min_items = 1, max_items = 100, example = json!(["model:smart"]))]
    pub on: Vec<String>,
    /// `cluster` (the default) for one limit in all, or `tenant` for one limit for each tenant.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(pattern = "^(cluster|tenant)$")]
    pub per: Option<String>,
    /// How many calls may run at once.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 1)]
    pub parallel: Option<u64>,
    /// How many calls may start in a period.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(example = "500/1m")]
    pub rate: Option<String>,
    /// How many calls may start at once; by default a second's worth of `rate`, and at least 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 1)]
    pub burst: Option<u64>,
    /// How many tokens models may use in a period.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(example = "400000/1m")]
    pub tokens: Option<String>,
    /// How many tokens may be used at once; by default a second's worth of `tokens`. One call may exceed it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 1)]
    pub token_burst: Option<u64>,
}

/// A cap, with its present use in the whole cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Cap {
    /// Its name.
    pub name: String,
    /// What it applies to.
    pub on: Vec<String>,
    /// `cluster` or `tenant`.
    pub per: String,
    /// How many calls may run at once.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub parallel: Option<u64>,
    /// How many calls may start in a period.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rate: Option<String>,
    /// How many calls may start at once, if that was set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub burst: Option<u64>,
    /// How many tokens models may use in a period.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tokens: Option<String>,
    /// How many tokens may be used at once, if that was set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token_burst: Option<u64>,
    /// When it was created.
    #[schema(format = DateTime)]
    pub created_at: String,
    /// When it was last changed.
    #[schema(format = DateTime)]
    pub updated_at: String,
    /// The node that counts for all caps. It is missing, like the next two members, while that node does not respond.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// The calls that run under it, of all tenants together.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub running: Option<u64>,
    /// The number of tenants with a call that waits for it. Without tenants, that is 0 or 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub waiting_tenants: Option<u64>,
}
