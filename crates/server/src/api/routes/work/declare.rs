//! Declaring and deleting the tools that workers carry out.

use std::time::Duration;

use axum::Extension;
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::response::Response;
use crane_actors::workers::declaration::{Declaration, Safeguards};
use crane_actors::workers::workflow::Workflow;
use crane_api_types::{BreakerSettings, ErrorType, Tool, ToolDeclaration, WorkflowSettings};
use crane_core::breaker::BreakerPolicy;
use crane_core::plan::Finding;
use crane_core::warning::WarningKind;
use crane_core::{ToolName, limits};
use serde_json::{Map, Value, json};

use super::permit_tool;
use super::request::FieldCheck;
use crate::api::http::error::{ApiError, shorten};
use crate::api::http::routing::{Routes, handlers};
use crate::api::http::{answer, body, query};
use crate::api::routes::audit::Auditor;
use crate::api::routes::bodies;
use crate::api::routes::bodies::tools::{DeclaredOutage, DeclaredSafeguards};
use crate::api::routes::tools::{Named, find};
use crate::api::state::Api;
use crate::token::principal::Principal;
use crate::token::role::Role;

const MILLISECOND: Duration = Duration::from_millis(1);
/// The shortest `outage` that a workflow may declare. A function is not replayed sooner than this after a failure, so a
/// shorter time would have no effect.
const SHORTEST_OUTAGE: Duration = Duration::from_secs(1);

pub(super) fn routes() -> Routes {
    Routes::default().under_base(handlers!(put_tool, delete_tool))
}

/// Declares a tool or a workflow that workers carry out. From then on plans may name it, whether a worker is there or not.
#[utoipa::path(
    put, path = "/tools/{name}", tag = "workers", operation_id = "declare_tool",
    params(
        ("name" = String, Path, description = "The tool"),
        ("new_runs" = Option<bool>, Query, description = "With `false`, a declared tool only gets one more schema that workers may poll for, and any other is declared without `schedule` and `hook`"),
    ),
    request_body(content = Option<ToolDeclaration>, content_type = "application/json"),
    responses(
        (status = OK, body = Tool, description = "The tool is saved; `schema` is that of this declaration"),
        (status = CONFLICT, body = crane_api_types::ApiError, description = "The name is that of a built-in tool, or too many tools are declared"),
    ),
)]
async fn put_tool(
    auditor: Auditor,
    State(api): State<Api>,
    Extension(caller): Extension<Principal>,
    Named(name): Named,
    request: Request,
) -> Result<Response, ApiError> {
    let name = ToolName::new(name);
    permit_tool(&caller, &name)?;
    let [new_runs] = query::values(request.uri().query(), ["new_runs"])?;
    let new_runs = query::flag("new_runs", new_runs)?;
    let sent = body::read_options(request, api.limits.request_bytes).await?;
    let (declaration, schema) = read_with_safeguards(name.as_str(), sent)?;
    permit_thread(&caller, &declaration)?;
    if new_runs == Some(false) {
        let frontend = api.node.router().frontend();
        let hash = frontend.declare_older(&name, &declaration, &schema).await?;
        return respond(&api, &name, Some(&hash));
    }
    let known = api
        .node
        .runtime()
        .tool(name.as_str())
        .and_then(|tool| tool.declared);
    let before = known
        .as_ref()
        .and_then(|(record, _)| schedule(&record.declaration));
    let hash = api
        .node
        .router()
        .frontend()
        .declare(&name, &declaration, &schema)
        .await?;
    // A change of the schedule is audited, since it starts runs, which a worker cannot do otherwise.
    if schedule(&declaration) != before {
        auditor.record(
            "put_schedule",
            &format!("workflow {name}"),
            "its worker has changed the schedule",
        );
    }
    if hook(&declaration)
        != known
            .as_ref()
            .and_then(|(record, _)| hook(&record.declaration))
    {
        let subject = format!("workflow {name}");
        auditor.record("put_hook", &subject, "its worker has changed the hook");
    }
    respond(&api, &name, hash.as_deref())
}

/// Checks that the token is valid for the name of the workflow's thread, since all workflows with that thread name read
/// and write the same state.
fn permit_thread(caller: &Principal, declaration: &Declaration) -> Result<(), ApiError> {
    let workflow = declaration.workflow.as_ref();
    match workflow.and_then(|workflow| workflow.thread.as_ref()?["name"].as_str()) {
        Some(name) if !caller.may_serve(&ToolName::new(name)) => {
            let name = shorten(name);
            let detail = format!(
                "this token is not valid for the thread \"{name}\"; add that name to the token's tools"
            );
            let details = json!({ "needed": Role::Work, "tool": name });
            Err(ApiError::new(ErrorType::Forbidden, detail).with(details))
        }
        _ => Ok(()),
    }
}

/// The tool, with the hash of the schema that the request has declared.
fn respond(api: &Api, name: &ToolName, hash: Option<&str>) -> Result<Response, ApiError> {
    let mut tool = bodies::tools::Tool::of(&find(api, name.as_str())?);
    // Another worker may have declared the tool since.
    tool.released.schema = hash.map(str::to_owned);
    answer::json(StatusCode::OK, &tool)
}

fn schedule(declaration: &Declaration) -> Option<&Value> {
    declaration.workflow.as_ref()?.schedule.as_ref()
}

fn hook(declaration: &Declaration) -> Option<&Value> {
    declaration.workflow.as_ref()?.hook.as_ref()
}

/// Deletes a declared tool. New plans that name it are refused, and runs that need it wait.
#[utoipa::path(
    delete, path = "/tools/{name}", tag = "workers", operation_id = "delete_tool",
    params(("name" = String, Path, description = "The tool")),
    responses(
        (status = NO_CONTENT, description = "The tool is deleted"),
        (status = CONFLICT, body = crane_api_types::ApiError, description = "The tool is built in"),
    ),
)]
async fn delete_tool(
    auditor: Auditor,
    State(api): State<Api>,
    Named(name): Named,
) -> Result<StatusCode, ApiError> {
    let tool = find(&api, &name)?;
    api.node.router().frontend().delete(&tool.spec.name).await?;
    auditor.record(
        "delete_tool",
        &format!("tool {name}"),
        "the tool was deleted",
    );
    Ok(StatusCode::NO_CONTENT)
}

/// As [`read`], with the safeguards and the `outage` of the declaration.
fn read_with_safeguards(
    name: &str,
    mut sent: Map<String, Value>,
) -> Result<(Declaration, Value), ApiError> {
    let invalid = |error: serde_json::Error| {
        ApiError::invalid(&[Finding {
            path: String::new(),
            message: error.to_string(),
        }])
    };
    let declared: DeclaredSafeguards = bodies::take(&mut sent).map_err(invalid)?;
    let mut safeguards = Safeguards::default();
    safeguards.approve = declared.approve;
    safeguards.reconcile = declared.reconcile;
    let settings = sent.get_mut("workflow").and_then(Value::as_object_mut);
    let outage = settings.map(bodies::take::<DeclaredOutage>).transpose();
    let outage = outage.map_err(invalid)?.and_then(|part| part.outage);
    let sent: ToolDeclaration = serde_json::from_value(sent.into()).map_err(invalid)?;
    let mut check = FieldCheck::default();
    safeguards.outage = outage.and_then(|sent| read_outage(sent, &mut check));
    if let Some(option) = safeguards
        .first_option()
        .filter(|_| sent.workflow.is_some())
    {
        check.refuse(option, "is for tools; in a workflow, set it for the calls");
    }
    if safeguards.reconciles() && [sent.pure, sent.idempotent].contains(&Some(true)) {
        let problem =
            "is for calls that must not be repeated; leave \"pure\" and \"idempotent\" out";
        check.refuse("reconcile", problem);
    }
    check.finish()?;
    let (declaration, schema) = read(name, sent)?;
    Ok((declaration.with_safeguards(&safeguards), schema))
}

/// The `outage` of a workflow as it was written, if that is a duration of at least a second.
fn read_outage(sent: Value, check: &mut FieldCheck) -> Option<String> {
    const PATH: &str = "workflow.outage";
    match sent {
        Value::Null => None,
        Value::String(text) => check
            .duration(PATH, Some(text.clone()), SHORTEST_OUTAGE)
            .and(Some(text)),
        Value::Bool(_) | Value::Number(_) | Value::Array(_) | Value::Object(_) => {
            check.refuse(PATH, "must be a duration, such as \"15m\"");
            None
        }
    }
}

/// The declaration with its defaults, and the schema of its input.
fn read(name: &str, sent: ToolDeclaration) -> Result<(Declaration, Value), ApiError> {
    let mut check = FieldCheck::default();
    let is_name = name.starts_with(|first: char| first.is_ascii_alphabetic() || first == '_')
        && name
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"_-.".contains(&byte));
    let most = limits::STEP_ID_BYTES;
    if !is_name || name.len() > most {
        check.refuse("name", format!("must be 1 to {most} letters, digits, \"_\", \"-\" and \".\", and begin with a letter or \"_\""));
    }
    for (path, schema) in [
        ("input_schema", &sent.input_schema),
        ("output_schema", &sent.output_schema),
    ] {
        if schema.as_ref().is_some_and(|schema| !schema.is_object()) {
            check.refuse(path, "must be a JSON Schema in the form of an object");
        }
    }
    let declaration = Declaration {
        description: sent.description.unwrap_or_default(),
        output_schema: sent.output_schema,
        timeout: check
            .duration("timeout", sent.timeout, MILLISECOND)
            .unwrap_or(limits::STEP_TIMEOUT),
        pure: sent.pure.unwrap_or(false),
        idempotent: sent.idempotent.unwrap_or(true),
        lease: check
            .duration("lease", sent.lease, limits::SHORTEST_LEASE)
            .unwrap_or(limits::TASK_LEASE),
        max_parallel: check.within("max_parallel", sent.max_parallel, 1..=limits::HELD_TASKS),
        rate_limit: check.within("rate_limit", sent.rate_limit, 1..=u32::MAX),
        breaker: breaker(sent.breaker.unwrap_or_default(), &mut check),
        workflow: sent.workflow.map(|settings| workflow(settings, &mut check)),
    };
    if declaration.description.chars().count() > limits::PLAN_TEXT_CHARS {
        check.refuse(
            "description",
            format!("must be at most {} characters", limits::PLAN_TEXT_CHARS),
        );
    }
    if declaration.pure && !declaration.idempotent {
        check.refuse(
            "pure",
            "contradicts \"idempotent\": a pure tool may be repeated; leave one of them out",
        );
    }
    if declaration.workflow.is_some() && (declaration.pure || !declaration.idempotent) {
        let problem = "cannot be combined with \"pure\" or \"idempotent\": set these for its calls";
        check.refuse("workflow", problem);
    }
    let schema = sent.input_schema.unwrap_or_else(|| json!({}));
    check.finish().map(|()| (declaration, schema))
}

/// The runtime checks the settings that a plan has, too.
fn workflow(sent: WorkflowSettings, check: &mut FieldCheck) -> Workflow {
    let mut quiet = sent.quiet;
    if let Some(unknown) = quiet
        .iter()
        .find(|kind| !WarningKind::NAMES.contains(&kind.as_str()))
    {
        let (shown, known) = (shorten(unknown), WarningKind::NAMES.join(", "));
        check.refuse(
            "workflow.quiet",
            format!("unknown kind of warning \"{shown}\"; use {known}"),
        );
    }
    quiet.sort_unstable();
    quiet.dedup();
    Workflow {
        strict: sent.strict.unwrap_or(false),
        schedule: sent.schedule,
        hook: sent.hook,
        concurrency: sent.concurrency,
        budget: sent.budget,
        timeout: sent.timeout.map(Value::from),
        quiet,
        thread: sent.thread,
    }
}

fn breaker(sent: BreakerSettings, check: &mut FieldCheck) -> BreakerPolicy {
    let default = BreakerPolicy::default();
    let share = |percent: u32| f64::from(percent) / 100.0;
    let failed = check.within("breaker.failure_percent", sent.failure_percent, 1..=100);
    let slow = check.within("breaker.slow_percent", sent.slow_percent, 0..=100);
    let calls = check.within("breaker.minimum_calls", sent.minimum_calls, 1..=u32::MAX);
    let window = check.duration("breaker.window", sent.window, Duration::from_secs(1));
    let mut duration =
        |path, text, default| check.duration(path, text, MILLISECOND).unwrap_or(default);
    let open_for = duration("breaker.open_for", sent.open_for, default.open_for);
    BreakerPolicy {
        consecutive_failures: sent
            .failures_in_a_row
            .unwrap_or(default.consecutive_failures),
        failure_rate: failed.map_or(default.failure_rate, share),
        slow_rate: slow.filter(|percent| *percent > 0).map(share),
        minimum_calls: calls.unwrap_or(default.minimum_calls),
        window: window.unwrap_or(default.window),
        slow_call: duration("breaker.slow_call", sent.slow_call, default.slow_call),
        open_max: duration(
            "breaker.open_max",
            sent.open_max,
            default.open_max.max(open_for),
        ),
        open_for,
        ..default
    }
}
