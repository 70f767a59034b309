//! Validates a request (`Order`) for a chat pass, the token with which a browser page may chat with one thread. The
//! backend that asks for the pass thus learns of a mistake at once, instead of the chat page that later uses it. The
//! request's `sight` says what the page may see, which approvals it may answer, and which inputs are fixed.

use crane_core::concurrency::thread::{Thread, ThreadSpec};
use crane_core::plan::{Finding, nearest};
use crane_core::{Json, ToolName};
use serde_json::{Value, json};

use super::check;
use super::claims::parameters;
use crate::mail::submit::SubmitError;
use crate::support::error::finding;
use crate::tasks::definition::DeclaredTool;
use crate::triggers::passes::{FILES, Order, TEXT, request};
use crate::triggers::services::Services;

/// The thread of the pass, or all that is wrong with the order.
pub(crate) fn check_pass(services: &Services, order: &Order) -> Result<Thread, Vec<Finding>> {
    let workflow = services.tasks.workflow(&ToolName::new(&*order.workflow));
    let mut findings = order.sight.check();
    let mut input = order.sight.fixed.clone();
    for name in [TEXT, FILES] {
        if input.shift_remove(name).is_some() {
            let problem = "comes from each message, so a pass cannot fix it; leave it out";
            findings.push(finding(&format!("input.{name}"), problem));
        }
    }
    // Check a sample run, since the run of each message must pass all checks, whatever its text is.
    let unfit = workflow
        .as_deref()
        .and_then(|it| unfit(it, &order.workflow));
    input.insert(TEXT.to_owned(), json!(TEXT));
    let sample = request(&order.workflow, &order.labels, input.into());
    if let Err(SubmitError::Invalid(wrong)) = check(services, &sample, None) {
        let counts = |found: &Finding| match unfit {
            Some(_) => !found.path.starts_with("input"),
            None => found.path != "input.text",
        };
        findings.extend(wrong.into_iter().filter(counts));
    }
    findings.extend(unfit.map(|problem| finding("workflow", problem)));
    let spec = workflow.as_deref().and_then(|it| it.thread.as_ref());
    findings.extend(
        spec.map(|spec| unconfirmable(spec, order))
            .unwrap_or_default(),
    );
    let Some(spec) = spec.filter(|_| findings.is_empty()) else {
        return Err(findings);
    };
    let input = Json::from_value(&sample.input.unwrap_or_default());
    let label = services.tenants.label();
    let tenant = label.map(|label| order.labels.get(label).map_or("", String::as_str));
    spec.thread_of(&parameters(workflow.as_deref(), &input), tenant)
        .map_err(|problem| vec![finding("thread.key", problem)])
}

/// Whether the function of a workflow gets the member `name` of its input. One that declares no parameters gets all.
pub(crate) fn takes(workflow: &DeclaredTool, name: &str) -> bool {
    let declared = schema(workflow).and_then(|schema| schema["properties"].as_object());
    declared.is_none_or(|declared| declared.contains_key(name))
}

/// The newest schema of its input.
fn schema(workflow: &DeclaredTool) -> Option<&Value> {
    let (_, root) = workflow.record.schemas.first()?;
    let referred = root["$ref"].as_str();
    let referred = referred.and_then(|place| root.pointer(place.strip_prefix('#')?));
    Some(referred.unwrap_or(root))
}

/// The reason why a chat page cannot use this workflow, if there is one.
fn unfit(workflow: &DeclaredTool, name: &str) -> Option<String> {
    let schema = schema(workflow).unwrap_or(&Value::Null);
    let is_among = |list: &Value, word: &str| {
        list.as_array()
            .is_some_and(|all| all.contains(&json!(word)))
    };
    let kind = &schema["properties"][TEXT]["type"];
    let problem = match &workflow.thread {
        None => {
            "has no thread, which would keep the conversation; give it one, such as {\"key\": \"${input.chat}\"}"
        }
        Some(_) if !takes(workflow, TEXT) => {
            "has no parameter \"text\"; add it, to get the text of each message"
        }
        Some(_) if !(kind.is_null() || kind == "string" || is_among(kind, "string")) => {
            "has a parameter \"text\" that takes no string; change its type"
        }
        Some(_) if is_among(&schema["required"], FILES) => {
            "requires the parameter \"files\", which a message without files does not set; give it a default"
        }
        Some(spec) if spec.key_reads(TEXT) || spec.key_reads(FILES) => {
            "has a thread whose key reads \"text\", \"files\" or the whole input, so a page could choose its thread; \
             make the key of other parameters"
        }
        Some(_) => return None,
    };
    Some(format!("\"{name}\" {problem}"))
}

/// The errors for approvals that the order wants the page to answer, but that the workflow's thread does not list in
/// `confirm`.
fn unconfirmable(spec: &ThreadSpec, order: &Order) -> Vec<Finding> {
    let allowed = || spec.confirm().iter().map(|name| &**name);
    let names = order.sight.confirm.iter().enumerate();
    let foreign = names.filter(|(_, name)| allowed().all(|known| known != name.as_str()));
    let refuse = |(index, name): (usize, &String)| {
        let advice = match nearest(name, allowed()) {
            hint if hint.is_empty() => {
                "; if a page may answer that approval, add it there".to_owned()
            }
            hint => hint,
        };
        let problem =
            format!("\"{name:.64}\" is not in the \"confirm\" of the workflow's thread{advice}");
        finding(&format!("confirm[{index}]"), problem)
    };
    foreign
        .take(crane_core::limits::FINDINGS)
        .map(refuse)
        .collect()
}
