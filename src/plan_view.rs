//! How users see a plan outside of a run: the same JSON on the command line and in the API.

use std::sync::Arc;

use crane_actors::stored_plans::{self, PlanHead};
use crane_api_types::{StoredPlan, StoredPlanSummary};
use crane_core::run::view::{run_view, without_credentials};
use crane_core::{Plan, Run, RunId};
use serde_json::{Value, json};

/// A plan as its run would show it; it can be submitted in this form.
pub fn as_in_run(plan: Arc<Plan>) -> Value {
    let mut run = Run::empty(RunId::from_bytes([0; 16]));
    run.plan = Some(plan);
    json!(run_view(&run, ""))["plan"].take()
}

/// A stored plan without its text.
pub fn summary(head: PlanHead) -> StoredPlanSummary {
    StoredPlanSummary {
        name: head.name,
        version: head.version,
        steps: head.steps,
        stored_at: head.stored_at,
    }
}

/// A stored plan.
pub fn plan(stored: stored_plans::StoredPlan) -> StoredPlan {
    let StoredPlanSummary {
        name,
        version,
        steps,
        stored_at,
    } = summary(stored.head);
    StoredPlan {
        name,
        version,
        steps,
        stored_at,
        plan: without_credentials(&stored.text).into_owned(),
    }
}
