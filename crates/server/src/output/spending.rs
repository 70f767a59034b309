//! Formats tokens, costs and budgets for the terminal.

use std::time::Duration;

use crane_core::budget::{Budget, BudgetKind};
use crane_core::{Run, StepIndex};

use super::{counted, duration};

fn amount(kind: BudgetKind, amount: u64) -> String {
    match kind {
        BudgetKind::Usd => kind.describe(amount),
        BudgetKind::Tokens => counted(amount, "token"),
        BudgetKind::ModelCalls => counted(amount, "model call"),
        BudgetKind::ToolCalls => counted(amount, "tool call"),
        BudgetKind::Time => duration(Duration::from_micros(amount)),
    }
}

fn amounts(of: impl Fn(BudgetKind) -> Option<u64>) -> String {
    let known = BudgetKind::ALL
        .into_iter()
        .filter_map(|kind| Some(amount(kind, of(kind)?)));
    known.collect::<Vec<_>>().join(", ")
}

/// The limits of a budget, such as `$0.50, 40 model calls`.
pub fn limits(budget: &Budget) -> String {
    amounts(|kind| budget.limit(kind))
}

/// What a step, or for `None` the run, has spent; `None` without a budget and without calls of models.
pub fn spent(run: &Run, owner: Option<StepIndex>) -> Option<String> {
    let (spent, budget) = (run.spent(owner)?, run.budget(owner).unwrap_or_default());
    let has_models = spent.of(BudgetKind::ModelCalls) > Some(0);
    let is_shown = |kind, amount| {
        budget.limit(kind).is_some() || has_models && amount > 0 && kind != BudgetKind::Time
    };
    let text = amounts(|kind| spent.of(kind).filter(|amount| is_shown(kind, *amount)));
    let remark = match spent.of(BudgetKind::Usd) {
        _ if spent.is_estimated() => {
            "; this includes the reservation of a call without a known usage"
        }
        None if has_models => ", cost unknown",
        None | Some(_) => "",
    };
    (!text.is_empty()).then(|| text + remark)
}

/// The model of a step with its cost and tokens, or what the steps inside of it have spent.
pub fn of_step(run: &Run, step: StepIndex) -> Option<String> {
    let Some(used) = run.model_use(step) else {
        return spent(run, Some(step));
    };
    let parts = [
        Some(format!("model {}", used.model)),
        used.cost_usd.map(|cost| cost.to_string()),
        used.usage.map(|usage| counted(usage.total(), "token")),
        used.cost_usd.is_none().then(|| "cost unknown".to_owned()),
    ];
    Some(parts.into_iter().flatten().collect::<Vec<_>>().join(", "))
}
