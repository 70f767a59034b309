//! The schedules of stored plans: list them, pause and resume them, run a plan now.

use axum::Extension;
use axum::extract::{RawQuery, Request, State};
use axum::http::StatusCode;
use axum::response::Response;
use crane_actors::{schedules, submit};
use crane_api_types::{ErrorType, PlanRun, Run, Schedule};
use serde_json::json;

use super::audit::Auditor;
use super::plans::{Named, failed, not_found, page, page_query, refuse_late};
use super::runs::message::delayed;
use super::runs::people::Askers;
use super::runs::submit::{accept, wait};
use crate::api::access::bound::Scope;
use crate::api::http::error::ApiError;
use crate::api::http::routing::{Routes, handlers};
use crate::api::http::{answer, key, trace};
use crate::api::state::Api;
use crate::plan_view;
use crate::token::principal::Principal;

pub(in crate::api) fn routes() -> Routes {
    Routes::default()
        .under_base(handlers!(get_schedules))
        .under_base(handlers!(post_plan_run))
        .under_base(handlers!(post_pause))
        .under_base(handlers!(post_resume))
}

/// Lists the schedules of stored plans and workflows, sorted by name.
#[utoipa::path(
    get, path = "/schedules", tag = "plans", operation_id = "list_schedules",
    params(
        ("limit" = Option<u8>, Query, minimum = 1, maximum = 100,
            description = "Return at most this many schedules; 10 by default"),
        ("before" = Option<String>, Query, pattern = r"^[A-Za-z_][A-Za-z0-9_.-]{0,63}$",
            description = "For the next page: the header `x-next` of the last response"),
    ),
    responses((status = OK, body = Vec<Schedule>, description = "The schedules of the page", headers(
        ("x-next" = Option<String>, description = "The value for `before` of the next page, if there is one"),
    ))),
)]
async fn get_schedules(
    State(api): State<Api>,
    RawQuery(query): RawQuery,
) -> Result<Response, ApiError> {
    let (before, limit) = page_query(query.as_deref(), schedules::state::is_name)?;
    let runtime = api.node.runtime();
    let states = runtime
        .schedules(before.as_deref(), limit + 1)
        .await
        .map_err(failed)?;
    let schedules: Result<Vec<_>, _> = states
        .into_iter()
        .map(|state| plan_view::schedule(state, runtime))
        .collect();
    page(schedules.map_err(failed)?, limit, |schedule| &schedule.name)
}

/// Runs a stored plan or a workflow now.
///
/// If the plan has a schedule, the run obeys its `overlap`. That also works while the schedule is paused. For a
/// caller that is bound to a tenant, the schedule has no effect.
#[utoipa::path(
    post, path = "/plans/{name}/run", tag = "plans", operation_id = "run_plan",
    params(
        ("name" = String, Path, description = "The stored plan or the workflow"),
        ("wait" = Option<String>, Query, example = "30s", pattern = r"^([1-9][0-9]{0,2}ms|[1-9]s|[1-5][0-9]s|60s)$",
            description = "Respond when the run has ended, but after this time (1ms to 60s) at the latest"),
        ("Crane-Started-By" = Option<String>, Header,
            description = "The run whose code makes this request. `not_submitter` excludes its people in the new run too"),
        ("Idempotency-Key" = Option<String>, Header, min_length = 1, max_length = 255, pattern = r"^[!-~]+$",
            description = "A key of your choice. The same request with the same key returns the same run"),
    ),
    request_body = Option<PlanRun>,
    responses(
        (status = CREATED, body = Run, description = "The run was created and is saved"),
        (status = OK, body = Run, description = "The run that an earlier request with this key created"),
        (status = CONFLICT, body = crane_api_types::ApiError, description = "`overlap` or `concurrency` refuses the run, or the key was used with another body"),
        (status = GONE, body = crane_api_types::ApiError, description = "The run that this key has created was erased"),
        (status = TOO_MANY_REQUESTS, body = crane_api_types::ApiError, description = "Too many runs are waiting"),
    ),
)]
async fn post_plan_run(
    State(api): State<Api>,
    scope: Option<Scope>,
    Extension(caller): Extension<Principal>,
    Named(name): Named,
    request: Request,
) -> Result<Response, ApiError> {
    api.admit()?;
    let wait = wait(request.uri().query())?;
    let key = key::read(request.headers(), key::IDEMPOTENCY)?;
    let trace = trace::caller_span(request.headers());
    let (askers, options) = Askers::read(&api, request).await?;
    let PlanRun {
        input,
        labels,
        priority,
        delay,
        at,
    } = options;
    let terms = delayed(delay.as_deref(), at).map_err(|found| ApiError::invalid(&[found]))?;
    let runtime = api.node.runtime();
    let named = runtime.named_plan(&name).await.map_err(failed)?;
    if named.plan.is_err() && scope.is_none() {
        require_plan(&api, &name).await?;
    }
    let mut request = submit::Request {
        stored_plan: Some(named),
        input,
        labels: labels.unwrap_or_default(),
        priority,
        terms,
        key,
        trace,
        by: caller.name,
        ..submit::Request::default()
    };
    match &scope {
        // All tenants share the schedule, so its `overlap` would let one of them hold up or cancel the runs of others.
        Some(scope) => scope.adopt(&mut request).await?,
        None => runtime.trigger(&name, &mut request).await.map_err(failed)?,
    }
    askers.add_to(&mut request, &api, scope.as_ref()).await?;
    accept(&api, request, wait).await
}

/// Pauses the schedule of a stored plan. Its active runs continue.
#[utoipa::path(
    post, path = "/plans/{name}/pause", tag = "plans", operation_id = "pause_schedule",
    params(("name" = String, Path, description = "The stored plan or the workflow")),
    responses(
        (status = OK, body = Schedule, description = "The schedule"),
        (status = CONFLICT, body = crane_api_types::ApiError, description = "The plan has no schedule"),
    ),
)]
async fn post_pause(
    auditor: Auditor,
    State(api): State<Api>,
    Named(name): Named,
) -> Result<Response, ApiError> {
    let response = set_paused(&api, &name, true).await?;
    auditor.record(
        "pause_schedule",
        &format!("plan {name}"),
        "the schedule was paused",
    );
    Ok(response)
}

/// Resumes a paused schedule with its next tick. The ticks of the pause are not caught up.
#[utoipa::path(
    post, path = "/plans/{name}/resume", tag = "plans", operation_id = "resume_schedule",
    params(("name" = String, Path, description = "The stored plan or the workflow")),
    responses(
        (status = OK, body = Schedule, description = "The schedule"),
        (status = CONFLICT, body = crane_api_types::ApiError, description = "The plan has no schedule"),
    ),
)]
async fn post_resume(
    auditor: Auditor,
    State(api): State<Api>,
    Named(name): Named,
) -> Result<Response, ApiError> {
    let response = set_paused(&api, &name, false).await?;
    auditor.record(
        "resume_schedule",
        &format!("plan {name}"),
        "the schedule was resumed",
    );
    Ok(response)
}

async fn set_paused(api: &Api, name: &str, paused: bool) -> Result<Response, ApiError> {
    refuse_late(api)?;
    let runtime = api.node.runtime();
    let Some(state) = runtime.pause_schedule(name, paused).await.map_err(failed)? else {
        require_plan(api, name).await?;
        return Err(
            ApiError::new(ErrorType::Conflict, plan_view::lacks_schedule(name))
                .with(json!({ "plan": name })),
        );
    };
    answer::json(
        StatusCode::OK,
        &plan_view::schedule(state, runtime).map_err(failed)?,
    )
}

async fn require_plan(api: &Api, name: &str) -> Result<(), ApiError> {
    let runtime = api.node.runtime();
    if runtime.stored_plan(name).await.map_err(failed)?.is_some()
        || runtime.workflow_plan(name).await.map_err(failed)?.is_some()
    {
        return Ok(());
    }
    Err(not_found(api, name).await)
}
