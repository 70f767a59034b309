//! The content of a run's first event: the request that created the run.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::concurrency::Claim;
use crate::json::Json;
use crate::time::Timestamp;
use crate::trace::SpanId;

/// Labels of a run, sorted by key.
pub type Labels = BTreeMap<String, String>;

/// What a run was asked to do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Accepted {
    /// The goal in words, when the run was submitted as a prompt.
    pub prompt: Option<Arc<str>>,
    /// The plan as written (JSON text), when the run was submitted as a plan.
    pub plan: Option<Json>,
    /// The run's input: the plan's defaults overlaid with the request's input. For a prompt, the
    /// request's input.
    pub input: Json,
    /// Labels given by the caller.
    #[serde(default)]
    pub labels: Labels,
    /// Hash of the canonical request, when it came with an idempotency key.
    #[serde(default, rename = "_request_hash")]
    pub request_hash: Option<u128>,
    /// W3C trace id that the lines and calls of this run carry.
    pub trace_id: Option<Arc<str>>,
    /// The caller's span in that trace.
    #[serde(default, rename = "_parent_span")]
    pub parent_span: Option<SpanId>,
    /// The tick of the schedule that has started the run.
    #[serde(default)]
    pub scheduled_at: Option<Timestamp>,
    /// The places that the run needs before it starts, in the order in which it gets them.
    #[serde(default)]
    pub claims: Vec<Claim>,
    /// Only workers of this group get the tasks of the run. Without one nothing is stored, so a further field has to
    /// store this one in any case.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub worker_group: Option<Arc<str>>,
}
