//! The content of a run's first event: the request that created the run.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::ser::SerializeStruct as _;
use serde::{Deserialize, Serialize, Serializer};

use crate::concurrency::Claim;
use crate::json::Json;
use crate::tenant::Priority;
use crate::time::Timestamp;
use crate::trace::SpanId;

/// Labels of a run, sorted by key.
pub type Labels = BTreeMap<String, String>;

/// What a run was asked to do.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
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
    /// Only workers of this group get the tasks of the run.
    #[serde(default)]
    pub worker_group: Option<Arc<str>>,
    /// The value of `${run.tenant}`. Everything else finds the tenant in the labels, as older runs have it only there.
    #[serde(default)]
    pub tenant: Option<Arc<str>>,
    /// Its priority among the runs of its tenant.
    #[serde(default)]
    pub priority: Priority,
}

impl Serialize for Accepted {
    /// Leaves out the last three fields while they have their default values. On disk a field is known by its
    /// position, so there only those at the end can go.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let is_positional = !serializer.is_human_readable();
        let has_priority = !self.priority.is_normal();
        let has_tenant = self.tenant.is_some() || (is_positional && has_priority);
        let has_group = self.worker_group.is_some() || (is_positional && has_tenant);
        let optional = [has_group, has_tenant, has_priority].map(usize::from);
        let mut fields =
            serializer.serialize_struct("Accepted", 9 + optional.iter().sum::<usize>())?;
        fields.serialize_field("prompt", &self.prompt)?;
        fields.serialize_field("plan", &self.plan)?;
        fields.serialize_field("input", &self.input)?;
        fields.serialize_field("labels", &self.labels)?;
        fields.serialize_field("_request_hash", &self.request_hash)?;
        fields.serialize_field("trace_id", &self.trace_id)?;
        fields.serialize_field("_parent_span", &self.parent_span)?;
        fields.serialize_field("scheduled_at", &self.scheduled_at)?;
        fields.serialize_field("claims", &self.claims)?;
        if has_group {
            fields.serialize_field("worker_group", &self.worker_group)?;
        }
        if has_tenant {
            fields.serialize_field("tenant", &self.tenant)?;
        }
        if has_priority {
            fields.serialize_field("priority", &self.priority)?;
        }
        fields.end()
    }
}
