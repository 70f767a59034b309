//! Builds the submission of a *job*, which is a run that works on other runs: a bulk action, an erasure or an
//! evaluation.

use std::sync::Arc;

use crane_core::event::{Accepted, Labels};
use crane_core::run::Submission;
use crane_core::tenant::Priority;
use crane_core::{Json, Plan};
use serde_json::Value;

/// A job belongs to no tenant, and has one label by which lists find it.
pub(crate) fn submission(
    plan: &Json,
    (name, value): (&str, &str),
    input: &Value,
    request_hash: Option<u128>,
) -> Submission {
    let accepted = Accepted {
        prompt: None,
        plan: Some(plan.clone()),
        labels: Labels::from([(name.to_owned(), value.to_owned())]),
        input: Json::from_value(input),
        request_hash,
        trace_id: None,
        parent_span: None,
        scheduled_at: None,
        claims: Vec::new(),
        worker_group: None,
        tenant: None,
        priority: Priority::Normal,
    };
    Submission {
        accepted,
        plan: Plan::load(plan).ok().map(Arc::new),
        inheritance: None,
    }
}
