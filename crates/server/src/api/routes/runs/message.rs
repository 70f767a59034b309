//! Converts the parsed body of a submission (a *run message*) into a request for the runtime. It checks the fields and
//! their types, and looks up a stored plan by its name. The runtime checks everything else, and all errors are reported
//! together.

use bytes::Bytes;
use crane_actors::Runtime;
use crane_actors::submit::{NamedPlan, Request, Terms, WorkflowRun};
use crane_core::Timestamp;
use crane_core::event::Labels;
use crane_core::json::kind;
use crane_core::plan::{Finding, parse_duration};
use crane_core::tenant::Priority;
use crane_router::RouteError;
use serde_json::{Map, Value};

use super::document;
use super::people::Askers;
use crate::api::access::bound::Scope;
use crate::api::http::error::{ApiError, shorten};

/// The fields of a run message.
const FIELDS: [&str; 11] = [
    "prompt",
    "plan",
    "plan_name",
    "input",
    "labels",
    "workflow",
    "worker_group",
    "priority",
    "delay",
    "at",
    "on_behalf_of",
];

/// A run of a plan that was sent without anything else.
pub(super) async fn of_plan(plan: Value, runtime: &Runtime) -> Result<Request, ApiError> {
    let mut request = Request {
        plan: Some(plan),
        ..Request::default()
    };
    let completed = runtime.complete(&mut request).await;
    completed.map_err(RouteError::from)?;
    Ok(request)
}

/// What a body in JSON of at most `limit` bytes asks for, within the `scope` of a bound caller.
pub(super) async fn read(
    body: Bytes,
    limit: usize,
    runtime: &Runtime,
    scope: Option<&Scope>,
    askers: &mut Askers,
) -> Result<Request, ApiError> {
    let (document, parsed_plan) = document::parse(&body, limit, runtime)?;
    drop(body);
    let Value::Object(mut fields) = document else {
        let kind = kind(&document);
        let message =
            format!("must be an object with \"prompt\", \"plan\" or \"plan_name\", and is {kind}");
        return Err(ApiError::invalid(&[finding("", message)]));
    };
    if let Some(scope) = scope {
        scope.check_members(&fields)?;
    }
    let mut findings = Vec::from_iter(askers.take(&mut fields).err());
    let mut request = Request {
        prompt: take_text(&mut fields, "prompt", &mut findings),
        plan: take(&mut fields, "plan"),
        parsed_plan,
        stored_plan: take_stored_plan(&mut fields, runtime).await?,
        input: take(&mut fields, "input"),
        labels: take_labels(&mut fields, &mut findings),
        workflow: take_workflow(&mut fields, &mut findings),
        worker_group: take_text(&mut fields, "worker_group", &mut findings).map(Into::into),
        priority: take_priority(&mut fields, &mut findings),
        terms: take_delay(&mut fields, &mut findings),
        ..Request::default()
    };
    if let Some(scope) = scope {
        scope.adopt(&mut request).await?;
    }
    let completed = runtime.complete(&mut request).await;
    completed.map_err(RouteError::from)?;
    for name in fields.keys() {
        let (shown, known) = (shorten(name), FIELDS.join(", "));
        let message = format!("unknown field \"{shown}\" (known are {known})");
        findings.push(finding(&shown, message));
    }
    if findings.is_empty() {
        return Ok(request);
    }
    findings.extend(runtime.findings(&request));
    Err(ApiError::invalid(&findings))
}

/// Removes and returns a field; `null` counts as absent.
fn take(fields: &mut Map<String, Value>, name: &str) -> Option<Value> {
    fields.shift_remove(name).filter(|value| !value.is_null())
}

fn take_text(
    fields: &mut Map<String, Value>,
    name: &str,
    findings: &mut Vec<Finding>,
) -> Option<String> {
    match take(fields, name)? {
        Value::String(text) => Some(text),
        other => {
            findings.push(must_be(name, "a string", &other));
            // A placeholder for a field that is already reported as wrong, so that it is not also reported as missing.
            Some("?".to_owned())
        }
    }
}

fn take_priority(fields: &mut Map<String, Value>, findings: &mut Vec<Finding>) -> Option<Priority> {
    let word = take(fields, "priority")?;
    let priority = word.as_str().and_then(|word| word.parse().ok());
    if priority.is_none() {
        let message = "must be one of high, normal, low".to_owned();
        findings.push(finding("priority", message));
    }
    priority
}

fn take_delay(fields: &mut Map<String, Value>, findings: &mut Vec<Finding>) -> Option<Box<Terms>> {
    let delay = take(fields, "delay").and_then(|given| {
        if !given.is_string() {
            findings.push(must_be("delay", "a duration such as \"3d\"", &given));
        }
        given.as_str().map(str::to_owned)
    });
    let at = take(fields, "at").and_then(|given| {
        let at = given.as_str().and_then(|text| text.parse().ok());
        if at.is_none() {
            let message = "must be a time with its zone, such as \"2027-01-31T09:00:00Z\", and before 9999-12-30";
            findings.push(finding("at", message.to_owned()));
        }
        at
    });
    let terms = delayed(delay.as_deref(), at);
    terms.map_err(|found| findings.push(found)).ok()?
}

/// The terms of a run with this `delay` or `at`, if it has one of them.
pub(in crate::api) fn delayed(
    delay: Option<&str>,
    at: Option<Timestamp>,
) -> Result<Option<Box<Terms>>, Finding> {
    let mut terms = Terms::default();
    match (delay, at) {
        (None, None) => return Ok(None),
        (Some(_), Some(_)) => {
            let message = "cannot be combined with \"delay\"; leave one of them out";
            return Err(finding("at", message.to_owned()));
        }
        (Some(text), None) => {
            terms.delay = Some(parse_duration(text).map_err(|problem| finding("delay", problem))?);
        }
        (None, at) => terms.at = at,
    }
    Ok(Some(Box::new(terms)))
}

/// Takes the fields of a workflow run. A plan has its own `budget` and `timeout`, so for any other run these stay
/// behind as unknown fields.
fn take_workflow(
    fields: &mut Map<String, Value>,
    findings: &mut Vec<Finding>,
) -> Option<Box<WorkflowRun>> {
    Some(Box::new(WorkflowRun {
        name: take_text(fields, "workflow", findings)?,
        budget: take(fields, "budget"),
        timeout: take(fields, "timeout"),
    }))
}

/// Resolves the name of a stored plan now, since the node that executes the run may have another plan of that name.
async fn take_stored_plan(
    fields: &mut Map<String, Value>,
    runtime: &Runtime,
) -> Result<Option<NamedPlan>, ApiError> {
    match take(fields, "plan_name") {
        None => Ok(None),
        Some(Value::String(name)) => {
            let named = runtime.named_plan(&name).await;
            Ok(Some(named.map_err(RouteError::from)?))
        }
        Some(other) => Ok(Some(NamedPlan {
            name: String::new(),
            plan: Err(format!("must be a string, and is {}", kind(&other))),
        })),
    }
}

fn take_labels(fields: &mut Map<String, Value>, findings: &mut Vec<Finding>) -> Labels {
    let members = match take(fields, "labels") {
        None => return Labels::new(),
        Some(Value::Object(members)) => members,
        Some(other) => {
            findings.push(must_be("labels", "an object of strings", &other));
            return Labels::new();
        }
    };
    let mut labels = Labels::new();
    for (name, value) in members {
        match value {
            Value::String(value) => {
                labels.insert(name, value);
            }
            other => {
                let path = format!("labels.{}", shorten(&name));
                findings.push(must_be(&path, "a string", &other));
            }
        }
    }
    labels
}

fn finding(path: &str, message: String) -> Finding {
    Finding {
        path: path.to_owned(),
        message,
    }
}

fn must_be(path: &str, wanted: &str, got: &Value) -> Finding {
    finding(path, format!("must be {wanted}, and is {}", kind(got)))
}
