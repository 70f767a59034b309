//! `[budgets.default]` and `[budgets.max]`: the budget of a run whose plan sets none, and the most that it may set.

use crane_core::Limits;
use crane_core::budget::{Budget, BudgetKind};
use serde_json::{Value as Json, json};

use super::reader::{Reader, Section};
use super::value::Value;

/// The limits with these two budgets.
pub(super) fn read(reader: &mut Reader, limits: &Limits) -> Limits {
    let kinds = BudgetKind::ALL.map(BudgetKind::as_str);
    let default_budget = budget(
        reader.section("budgets.default"),
        kinds.into_iter().chain(["on_exhausted"]),
    );
    let max_budget = budget(reader.section("budgets.max"), kinds.into_iter());
    if let Some(finding) = default_budget.above(&max_budget) {
        reader.complain(
            &finding.path.replace("budget", "budgets.default"),
            finding.message,
        );
    }
    Limits {
        default_budget,
        max_budget,
        ..*limits
    }
}

fn budget(mut section: Section<'_>, fields: impl Iterator<Item = &'static str>) -> Budget {
    let mut budget = Budget::default();
    for field in fields {
        let parse = |value: &Value| {
            let written = match field {
                "usd" => json!(value.dollars()?),
                "time" | "on_exhausted" => json!(value.text()?),
                _ => json!(value.count(&(0..=1_000_000_000_000))?),
            };
            budget.set(field, &written).map(|()| written)
        };
        section.read(field, Json::Null, parse, Json::clone);
    }
    budget
}
