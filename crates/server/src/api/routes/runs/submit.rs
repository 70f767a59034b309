//! `POST /runs`: submits a new run, and optionally waits for its end.
//!
//! ```text
//!   body ──> document ──> run message ──> Router::route_submit (durable) ──> 201, or 200 for a known key
//!                                                 └── ?wait: the run's end, the time, or the drain
//! ```

use std::time::Duration;

use axum::Extension;
use axum::extract::{Request, State};
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::Response;
use crane_actors::planner::NoPlan;
use crane_actors::submit;
use crane_api_types::{BASE, ErrorType, Run};
use crane_core::run::view::draw_plan;
use crane_core::{limits, plan};
use crane_router::{RouteError, View};

use super::people::Askers;
use super::{changed_value, message};
use crate::api::access::bound::Scope;
use crate::api::http::error::ApiError;
use crate::api::http::{answer, body, key, query, trace};
use crate::api::routes::models;
use crate::api::state::Api;
use crate::plan_file::Grammar;
use crate::plan_view;
use crate::token::principal::Principal;

/// Shortest `?wait=`.
const SHORTEST_WAIT: Duration = Duration::from_millis(1);

/// Submits a run: a goal in words, a plan, or the name of a stored plan or a workflow.
///
/// By the time of the response, the run is saved. With an Idempotency-Key the request can be repeated
/// safely: it never creates a second run.
#[utoipa::path(
    post, path = "/runs", tag = "runs", operation_id = "submit_run",
    params(
        ("wait" = Option<String>, Query, example = "30s",
            pattern = r"^([1-9][0-9]{0,2}ms|[1-9]s|[1-5][0-9]s|60s)$",
            description = "Respond when the run has ended, but after this time (1ms to 60s) at the latest, with the run as it is then. Closing the connection does not cancel the run"),
        ("view" = Option<models::View>, Query,
            description = "`summary`: respond with a summary that has the `result` or `failure`, and without the values of the steps"),
        ("plan" = Option<String>, Query, pattern = "^(only|graph)$",
            description = "`only`: check the request and respond with the plan, and create no run; `graph`: the same with the graph of the plan. `wait` and a key have no effect then; a prompt without a plan is refused"),
        ("Crane-Started-By" = Option<String>, Header,
            description = "The run whose code makes this request. `not_submitter` excludes its people in the new run too"),
        ("Idempotency-Key" = Option<String>, Header, min_length = 1, max_length = 255, pattern = r"^[!-~]+$",
            description = "A key of your choice. A request with the same key and the same body returns the same run; with another body it is refused"),
        ("Crane-Changed-Value" = Option<String>, Header,
            description = "Gives the run the warning `changed_value` with this percent-encoded message, of which 2 KiB are kept. A repeated request may differ in it, and adds no warning"),
        ("Crane-Value-Classes" = Option<String>, Header,
            description = "The parts of the value that were not plain JSON, as a percent-encoded JSON list of up to 4 KiB with the `path` and the `class` of each. The run gets the warning `changed_value` if the receiver declares no type for one. A repeated request may differ in it"),
        ("traceparent" = Option<String>, Header,
            description = "W3C Trace Context; the run joins this trace, and passes it to tools and models"),
    ),
    request_body(content(
        (models::NewRun = "application/json"),
        (models::PlanDocument = "application/yaml"),
    )),
    responses(
        (status = CREATED, body = Run, description = "The run was created and is saved",
            headers(("location" = String, description = "URL path of the run"))),
        (status = OK, body = models::RunOrPlan, description = "The run that an earlier request with this key created; with `view=summary` the summary, also of a new run; with `plan=only` the plan",
            headers(("location" = String, description = "URL path of the run"))),
        (status = CONFLICT, body = crane_api_types::ApiError, description = "The key was used with another body, or a concurrency key or a thread refuses the run"),
        (status = GONE, body = crane_api_types::ApiError, description = "The run that this key has created was erased"),
        (status = TOO_MANY_REQUESTS, body = crane_api_types::ApiError, description = "Too many runs are waiting (`limits.pending_runs`)",
            headers(("retry-after" = u64, description = "Seconds to wait before the next attempt"))),
    ),
)]
pub(super) async fn post_run(
    State(api): State<Api>,
    scope: Option<Scope>,
    Extension(caller): Extension<Principal>,
    request: Request,
) -> Result<Response, ApiError> {
    let (parts, body) = request.into_parts();
    api.admit()?;
    let wait = wait(parts.uri.query())?;
    let [preview, view] = query::values(parts.uri.query(), ["plan", "view"])?;
    // Generated clients rely on a whole run with the status 201.
    let (view, created) = match view.as_deref() {
        None => (View::Whole, StatusCode::CREATED),
        Some("summary") => (View::Outcome, StatusCode::OK),
        Some(_) => return Err(ApiError::parameter("view", "must be summary")),
    };
    if !matches!(preview.as_deref(), None | Some("only" | "graph")) {
        return Err(ApiError::parameter("plan", "must be only or graph"));
    }
    let key = key::read(&parts.headers, key::IDEMPOTENCY)?;
    let limit = api.limits.request_bytes;
    let grammars = [Grammar::Json, Grammar::Yaml];
    let (grammar, bytes) = body::read_unparsed(&parts.headers, body, &grammars, limit).await?;
    let mut askers = Askers::of(&parts.headers);
    let mut request = match (grammar, &scope) {
        (Grammar::Json, _) => {
            message::read(
                bytes,
                limit,
                api.node.runtime(),
                scope.as_ref(),
                &mut askers,
            )
            .await?
        }
        (Grammar::Yaml, Some(scope)) => return Err(scope.refuse_member("plan")),
        (Grammar::Yaml, None) => {
            let plan = body::parse(grammar, &{ bytes }, limit)?;
            Box::pin(message::of_plan(plan, api.node.runtime())).await?
        }
    };
    request.key = key;
    request.by = caller.name;
    request.trace = trace::caller_span(&parts.headers);
    if let Some(form) = preview {
        return Box::pin(plan_only(&api, &request, form == "graph")).await;
    }
    askers.add_to(&mut request, &api, scope.as_ref()).await?;
    changed_value::add_to(&mut request, &api, &parts.headers).await?;
    let wait = wait.map(|wait| api.wait(wait));
    let accepted = api.node.router().route_submit_as(request, wait, view);
    Ok(respond(accepted.await?, created))
}

/// Submits a run, and responds with it.
pub(in crate::api) async fn accept(
    api: &Api,
    request: submit::Request,
    wait: Option<Duration>,
) -> Result<Response, ApiError> {
    let wait = wait.map(|wait| api.wait(wait));
    let accepted = api.node.router().route_submit(request, wait).await?;
    Ok(respond(accepted, StatusCode::CREATED))
}

/// The run with its location; `created` is the status unless an earlier request has created it.
pub(in crate::api) fn respond(accepted: crane_router::Accepted, created: StatusCode) -> Response {
    let status = if accepted.created {
        created
    } else {
        StatusCode::OK
    };
    let place = format!("{BASE}/runs/{}", accepted.id);
    let mut response = answer::respond(status, accepted.run);
    if let Ok(place) = HeaderValue::from_maybe_shared(bytes::Bytes::from(place)) {
        response.headers_mut().insert(header::LOCATION, place);
    }
    response
}

async fn plan_only(
    api: &Api,
    request: &submit::Request,
    as_graph: bool,
) -> Result<Response, ApiError> {
    match api
        .node
        .runtime()
        .plan_only(request)
        .await
        .map_err(RouteError::from)?
    {
        Ok(plan) if as_graph => answer::json(StatusCode::OK, &draw_plan(&plan)),
        Ok(plan) => answer::json(StatusCode::OK, &plan_view::as_in_run(plan)),
        Err(NoPlan::Unanswered(message)) => Err(ApiError::new(ErrorType::Unavailable, message)),
        Err(NoPlan::NotUnderstood(message) | NoPlan::Invalid(message)) => {
            let path = "prompt".to_owned();
            Err(ApiError::invalid(&[plan::Finding { path, message }]))
        }
    }
}

pub(in crate::api) fn wait(query: Option<&str>) -> Result<Option<Duration>, ApiError> {
    let [Some(text)] = query::values(query, ["wait"])? else {
        return Ok(None);
    };
    let wait = plan::parse_duration(&text)
        .map_err(|error| ApiError::parameter("wait", format!("is refused: {error}")))?;
    if (SHORTEST_WAIT..=limits::LONGEST_WAIT).contains(&wait) {
        return Ok(Some(wait));
    }
    Err(ApiError::parameter("wait", "must be from 1ms to 60s"))
}
