//! Builds the request for the run of a *scorer*, which is a plan that scores one run in an evaluation.

use crane_core::budget::BudgetKind;
use crane_core::evaluation::{SCORED_LABEL, scorer_input};
use crane_core::event::Labels;
use crane_core::money::Usd;
use crane_core::replay::{EVALUATION_LABEL, Record};
use crane_core::tenant::Priority;
use crane_core::{Plan, RunId, ToolName};
use serde_json::{Value, json};

use crate::mail::submit::Request;
use crate::triggers::services::Services;

/// The run in which `scorer` scores a run. It holds the data of that run, and so has its tenant.
pub(super) fn request(
    services: &Services,
    (evaluation, scorer): (RunId, &Value),
    scored: &Record,
    usd: Option<Usd>,
) -> Request {
    let (mut input, mut plan) = (scorer_input(scored), scorer.clone());
    // If the plan is invalid, the submission reports that later.
    if let Ok(compiled) = services.check_plan(scorer) {
        if let Value::Object(members) = &mut input {
            members.retain(|name, _| {
                compiled.takes_input(name) && is_parameter(services, scorer, name)
            });
        }
        if let Some(usd) = usd.filter(|usd| is_tighter(services, &compiled, *usd)) {
            plan["budget"]["usd"] = json!(usd);
            plan["budget"]["on_exhausted"] = json!("fail");
        }
    }
    let mut labels = Labels::from([
        (EVALUATION_LABEL.to_owned(), evaluation.to_string()),
        (SCORED_LABEL.to_owned(), scored.run_id.to_string()),
    ]);
    let tenant = services
        .tenants
        .label()
        .and_then(|key| scored.labels.get_key_value(key));
    labels.extend(tenant.map(|(key, name)| (key.clone(), name.clone())));
    Request {
        plan: Some(plan),
        input: Some(input),
        priority: Some(Priority::Low),
        labels,
        ..Request::default()
    }
}

/// Whether `usd` is less than a run of this plan may spend anyway.
pub(super) fn is_tighter(services: &Services, plan: &Plan, usd: Usd) -> bool {
    let limits = &services.limits;
    let own = plan.budget.unwrap_or_default().or(&limits.default_budget);
    let own = own.within(&limits.max_budget).limit(BudgetKind::Usd);
    own.is_none_or(|own| usd.0 < own)
}

/// False only if the plan passes its whole input to a workflow that has no parameter of this name.
fn is_parameter(services: &Services, plan: &Value, name: &str) -> bool {
    let step = &plan["steps"][0];
    let workflow = step["workflow"]
        .as_str()
        .filter(|_| step["input"] == "${input}");
    let declared = workflow.and_then(|name| services.tasks.workflow(&ToolName::new(name)));
    declared.is_none_or(|tool| {
        let schema = &tool.entry.spec().input_schema;
        schema["additionalProperties"] != false || schema["properties"].get(name).is_some()
    })
}
