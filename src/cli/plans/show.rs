//! Stored plans as text for people.

use crane_api_types::{StoredPlan, StoredPlanSummary};

use crate::output::{self, Table};

/// Several plans, a line each.
pub(super) fn list(plans: &[StoredPlanSummary]) -> String {
    let mut table = Table::new(["PLAN", "STEPS", "STORED", "VERSION"]);
    for plan in plans {
        table.row([
            plan.name.clone(),
            plan.steps.to_string(),
            output::seconds(plan.stored_at),
            plan.version.clone(),
        ]);
    }
    table.render()
}

/// One plan with its text.
pub(super) fn describe(plan: &StoredPlan) -> String {
    let mut lines = vec![
        format!("plan     {}", plan.name),
        format!("steps    {}", plan.steps),
        format!("stored   {}", plan.stored_at),
        format!("version  {}", plan.version),
        "text".to_owned(),
    ];
    let text = output::indented(plan.plan.as_str());
    lines.extend(text.lines().map(|line| format!("  {line}")));
    lines.join("\n")
}
