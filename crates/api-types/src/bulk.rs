//! Bulk actions: the request, and the preview.

use std::collections::BTreeMap;

use crane_core::RunId;
use crane_core::bulk::BulkAction;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

/// An action for all runs that match a filter.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct BulkRequest {
    /// What is done to each run.
    #[schema(value_type = String)]
    pub action: BulkAction,
    /// The filters of `GET /runs`, at least one, such as `{"status": "failed", "label": ["team=red"]}`.
    #[schema(value_type = BTreeMap<String, Value>)]
    pub filter: Value,
    /// How many runs must match, or nothing is done. Only a preview may leave it out.
    pub expect: Option<usize>,
}

/// The runs that a bulk action would change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BulkPreview {
    /// How many match: the value for `expect`.
    pub count: usize,
    /// The newest of them.
    #[schema(value_type = Vec<String>)]
    pub examples: Vec<RunId>,
    /// How many of them wait, by the kind of their wait; left out if none does.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub waiting_for: BTreeMap<String, usize>,
    /// How many of them were not read for `waiting_for` or `possible_effects`, since they are too many or a read failed; left out if all were.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unread: Option<usize>,
}
