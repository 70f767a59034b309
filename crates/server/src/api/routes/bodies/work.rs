//! The bodies of the responses to workers.

use std::sync::Arc;

use crane_api_types::TaskNotice;
use crane_core::Json;
use serde::Serialize;
use utoipa::ToSchema;

/// The answer to a worker.
#[derive(Serialize, ToSchema)]
#[schema(as = WorkResponse)]
pub(in crate::api) struct SentResponse {
    /// Its new tasks.
    pub(in crate::api) tasks: Vec<SentTask>,
    /// Tasks to stop, with the reason `run_cancelled`, `timeout` or `stale`. They need no result.
    pub(in crate::api) stop: Vec<TaskNotice>,
    /// Tasks whose results do not count, with the reason `stale`.
    pub(in crate::api) refused: Vec<TaskNotice>,
    /// How often it has to send a request while it holds tasks.
    pub(in crate::api) heartbeat_ms: u64,
    /// The URLs of the nodes of the cluster, any of which takes any request; empty for a node alone.
    pub(in crate::api) nodes: Vec<String>,
    /// Tasks of functions whose record has changed; send an entry for each.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(value_type = Vec<String>)]
    pub(in crate::api) news: Vec<Arc<str>>,
}

/// An attempt of a step for a worker to carry out.
#[derive(Serialize, ToSchema)]
#[schema(as = Task)]
pub(in crate::api) struct SentTask {
    #[serde(flatten)]
    #[schema(inline)]
    pub(in crate::api) task: crane_api_types::Task,
    /// The `reference` by which services know the call, and its `approval` if it has one.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Object)]
    pub(in crate::api) call: Option<Json>,
}
