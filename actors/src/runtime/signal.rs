//! Validates the data of a signal, such as an answer or an approval, against what the waiting step asks for.

use crane_core::budget::Budget;
use crane_core::model::FixedArguments;
use crane_core::plan::{Finding, Wait, WaitFor};
use crane_core::run::view::without_credentials;
use crane_core::run::{Hold, Signal, SignalTo};
use crane_core::tool::ToolCatalog;
use crane_core::{Json, Run, StepIndex};
use serde_json::{Value, json};

use crate::tools::ToolSet;
use crate::tools::schema::Schema;

/// Everything that is wrong with the data; nothing if one of the waits that may take it accepts it.
pub(super) fn check_signal(
    run: &Run,
    signal: &Signal,
    fixed: &FixedArguments,
    tools: &ToolSet,
) -> Vec<Finding> {
    // An answer about a call's outcome need not fit the approval that the call has once had.
    if run.doubted_by(signal).is_some() || run.ended_call_of(signal).is_some() {
        return Vec::new();
    }
    // The run itself refuses a signal that nothing waits for, that may not end the wait, or that comes too late.
    let is_checked = |wait: &&Wait| {
        let may_be_approver =
            matches!(wait.on, WaitFor::Approval(_)) && !signal.sender.has_no_groups();
        !run.status().is_ended() && (signal.kind.may_end(wait) || may_be_approver)
    };
    let waits = run.asked(&signal.to).into_iter().filter(is_checked);
    waits
        .map(|wait| {
            let mut found = findings(wait, signal);
            if matches!(wait.on, WaitFor::Approval(_)) {
                found.extend(check_edit(run, signal, fixed, tools));
            }
            found
        })
        .min_by_key(Vec::len)
        .unwrap_or_default()
}

/// The step that a signal names by its address.
pub(super) fn addressed(run: &Run, signal: &Signal) -> Option<StepIndex> {
    match &signal.to {
        SignalTo::Step(address) | SignalTo::Question(address, _) => run.find(address.as_str()),
        SignalTo::Name(_) | SignalTo::Link(_) => None,
    }
}

/// The call whose approval a signal answers.
pub(super) fn asking_call(run: &Run, signal: &Signal) -> Option<StepIndex> {
    addressed(run, signal).filter(|step| run.hold(*step) == Some(Hold::Approval))
}

/// Whether it also changes the arguments of that call.
pub(super) fn edits_call(run: &Run, signal: &Signal) -> bool {
    asking_call(run, signal).is_some() && signal.data.to_value()["input"].is_object()
}

/// What is wrong with the `input` of an approval: the arguments of an agent's call, or what is added to a budget.
fn check_edit(run: &Run, signal: &Signal, fixed: &FixedArguments, tools: &ToolSet) -> Vec<Finding> {
    let data = signal.data.to_value();
    let Some(input) = data.get("input").filter(|input| input.is_object()) else {
        return Vec::new();
    };
    let step = addressed(run, signal);
    let step = step.filter(|step| run.tool(*step).is_some() || run.added_by(*step).is_some());
    let changed = fixed.changed_by(input, |fixed: &Value| {
        without_credentials(&Json::from_value(fixed)).to_value()
    });
    let input = &fixed.apply(input.clone());
    let problems = match step.map(|step| (run.hold(step), run.tool(step))) {
        _ if !changed.is_empty() => {
            let problem = "is fixed by the agent's plan and cannot be changed; leave it out, or reject the call";
            let finding = |name: &&str| (format!("/{name}"), problem.to_owned());
            changed.iter().map(finding).collect()
        }
        None => {
            let problem = "only the call of an agent has an input that can be changed, and this step is not one; leave it out";
            vec![(String::new(), problem.to_owned())]
        }
        Some((Some(Hold::Approval), Some(tool))) => tools.check_input(tool.as_str(), input),
        Some((Some(Hold::Raise(..)), _)) => {
            let wrong = Budget::read(input).err().into_iter().flatten();
            wrong
                .map(|finding| (format!("/{}", finding.path), finding.message))
                .collect()
        }
        Some((Some(Hold::Approval), None)) => {
            let schema =
                step.and_then(|step| run.plan.as_ref()?.edit_schema(run.definition(step)?));
            schema.map_or_else(Vec::new, |schema| tools.check_data(&schema, input))
        }
        Some(_) => Vec::new(),
    };
    let finding = |(pointer, message): (String, String)| Finding {
        path: format!("input{}", pointer.replace('/', ".")),
        message,
    };
    problems.into_iter().map(finding).collect()
}

fn findings(wait: &Wait, signal: &Signal) -> Vec<Finding> {
    let approval = json!({
        "type": "object",
        "properties": {
            "approved": { "type": "boolean" },
            "comment": { "type": ["string", "null"] },
            "input": { "type": "object" },
        },
        "required": ["approved"],
        "additionalProperties": false,
    });
    let schema = match (&wait.on, &wait.schema) {
        (WaitFor::Approval(_), _) => &approval,
        (_, Some(schema)) => schema,
        (_, None) => return Vec::new(),
    };
    // The plan was checked, and its schemas with it.
    let Ok(schema) = Schema::compile(schema) else {
        return Vec::new();
    };
    let findings = schema.findings(&signal.data.to_value()).into_iter();
    let finding = |(pointer, message): (String, String)| Finding {
        path: pointer.trim_start_matches('/').replace('/', "."),
        message,
    };
    findings.map(finding).collect()
}
