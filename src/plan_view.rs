//! How users see a stored plan: the same JSON on the command line and in the API.

use crane_actors::stored_plans::{self, PlanHead};
use crane_api_types::{StoredPlan, StoredPlanSummary};
use crane_core::run::view::without_credentials;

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
