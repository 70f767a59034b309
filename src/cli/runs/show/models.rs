//! The tables of `crane runs show` that say what each step spent on models, and how much of its own budget it used.

use std::collections::BTreeMap;

use crane_core::model::TokenUsage;
use crane_core::money::Usd;
use crane_core::run::ModelUse;
use crane_core::{Run, StepIndex};

use crate::output::{Table, spending};

/// The tables that have any rows.
pub(super) fn tables(run: &Run) -> impl Iterator<Item = String> {
    [models(run), budgets(run)].into_iter().flatten()
}

/// A row for each step of the plan and each model that was called in it.
fn models(run: &Run) -> Option<String> {
    let (plan, graph) = (run.plan.as_deref()?, run.graph());
    let mut rows: BTreeMap<(StepIndex, &str), Vec<&ModelUse>> = BTreeMap::new();
    for step in (0..run.steps.len()).map(StepIndex::from_position) {
        if let Some(used) = run.model_use(step) {
            let outward =
                std::iter::successors(Some(step), |step| graph.part(graph.part_of(*step))?.parent);
            rows.entry((outward.last()?, &used.model))
                .or_default()
                .push(used);
        }
    }
    let mut table = Table::new(["STEP", "MODEL", "TOKENS IN", "CACHED", "TOKENS OUT", "COST"])
        .optional(&["CACHED"]);
    for ((step, model), uses) in &rows {
        let usage = uses
            .iter()
            .filter_map(|used| used.usage)
            .reduce(TokenUsage::plus);
        let cost = uses
            .iter()
            .filter_map(|used| Some(used.cost_usd?.0))
            .reduce(u64::saturating_add);
        table.row([
            graph.address(plan, *step)?.to_string(),
            (*model).to_owned(),
            known(usage.map(|usage| usage.input)),
            known(usage.map(|usage| usage.cached)),
            known(usage.map(|usage| usage.output)),
            known(cost.map(Usd)),
        ]);
    }
    (!rows.is_empty()).then(|| table.render())
}

fn known(value: Option<impl ToString>) -> String {
    value.map_or_else(|| "unknown".to_owned(), |value| value.to_string())
}

/// A row for each step of the plan that has a budget.
fn budgets(run: &Run) -> Option<String> {
    let mut table = None;
    for step in (0..run.plan.as_deref()?.root.steps.len()).map(StepIndex::from_position) {
        if let Some(budget) = run.budget(Some(step)) {
            table
                .get_or_insert_with(|| Table::new(["STEP", "BUDGET", "SPENT"]))
                .row([
                    run.address(step)?.to_string(),
                    spending::limits(&budget),
                    spending::spent(run, Some(step)).unwrap_or_default(),
                ]);
        }
    }
    Some(table?.render())
}
