//! `POST /evals` and `GET /evals/{id}`. An evaluation is a run that replays recorded runs, its *cases*. Its settings,
//! such as the new plan and the scorers, are its *order*.

mod cases;

use axum::Extension;
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::response::Response;
use crane_actors::submit;
use crane_api_types::{Evaluation, EvaluationPreview, EvaluationRequest, Run};
use crane_core::evaluation::Order;
use crane_core::limits;
use crane_core::plan::Finding;
use crane_router::{CaseSelection, RouteError};
use serde_json::{Map, Value, json};
use utoipa::ToSchema;

use super::audit::Auditor;
use super::runs::bulk::{invalid, read_filter};
use super::runs::submit::{respond, wait};
use crate::api::http::answer::{self, Named};
use crate::api::http::error::{ApiError, shorten};
use crate::api::http::routing::{Routes, handlers};
use crate::api::http::{body, key, query};
use crate::api::state::Api;
use crate::token::principal::Principal;

pub(in crate::api) fn routes() -> Routes {
    Routes::default()
        .under_base(handlers!(post_evaluation))
        .under_base(handlers!(get_evaluation))
        .under_base(handlers!(cases::get_comparison))
        .under_base(handlers!(cases::get_case))
}

/// A run; with `preview` the runs that it would replay.
#[derive(serde::Serialize, ToSchema)]
#[serde(untagged)]
#[allow(dead_code, reason = "read by the derive alone")]
enum RunOrEvaluationPreview {
    Run(Box<Run>),
    Preview(EvaluationPreview),
}

/// Replays recorded runs with another plan, model or code, and compares results, scores and cost.
///
/// The runs are selected once. A new run then replays them, also over restarts, and can be followed and cancelled like
/// any other. Its result is `{passed, complete, errors, warnings, counts, cost, scores, thresholds, cases}`, and
/// with `open` it is `{passed, complete, verdicts, cost_usd, cases}`.
#[utoipa::path(
    post, path = "/evals", tag = "runs", operation_id = "start_evaluation",
    params(
        ("preview" = Option<String>, Query, pattern = "^(|1|true|false)$",
            description = "Check the request and list the runs that it selects, and replay none"),
        ("wait" = Option<String>, Query, example = "30s", pattern = r"^([1-9][0-9]{0,2}ms|[1-9]s|[1-5][0-9]s|60s)$",
            description = "Respond when the new run has ended, but after this time (1ms to 60s) at the latest"),
        ("Idempotency-Key" = Option<String>, Header, min_length = 1, max_length = 255, pattern = r"^[!-~]+$",
            description = "A key of your choice. The same request with the same key returns the same run"),
    ),
    request_body(content = EvaluationRequest, content_type = "application/json"),
    responses(
        (status = ACCEPTED, body = Run, description = "The run of the evaluation",
            headers(("location" = String, description = "URL path of that run"))),
        (status = OK, body = RunOrEvaluationPreview, description = "The preview, or the run that an earlier request with this key created"),
        (status = CONFLICT, body = crane_api_types::ApiError, description = "The key was used with another request"),
        (status = GONE, body = crane_api_types::ApiError, description = "The run that this key has created was erased"),
    ),
)]
async fn post_evaluation(
    auditor: Auditor,
    State(api): State<Api>,
    Extension(caller): Extension<Principal>,
    request: Request,
) -> Result<Response, ApiError> {
    api.admit()?;
    let (wait, is_preview) = (
        wait(request.uri().query())?,
        query::is_preview(request.uri().query())?,
    );
    let key = key::read(request.headers(), key::IDEMPOTENCY)?;
    let asked = read_request(body::read_options(request, api.limits.request_bytes).await?)?;
    let (selection, written) = (selection(&asked)?, json!(asked));
    let mut order = order(asked);
    let findings = Box::pin(api.node.runtime().complete_order(&mut order)).await;
    let findings = findings.map_err(RouteError::from)?;
    if !findings.is_empty() {
        return Err(ApiError::invalid(&findings));
    }
    let router = api.node.router();
    if is_preview {
        let runs = router.select_cases(&selection).await?;
        let count = runs.len();
        return answer::json(StatusCode::OK, &EvaluationPreview { count, runs });
    }
    let request = submit::Request {
        input: Some(written),
        key,
        by: caller.name,
        ..submit::Request::default()
    };
    let wait = wait.map(|wait| api.wait(wait));
    let accepted = Box::pin(router.evaluate((order, &selection), request, wait)).await?;
    if accepted.created {
        let (id, detail) = (accepted.id, "started as an evaluation");
        auditor.record_of(Some(id), "evaluate", &format!("run {id}"), detail);
    }
    Ok(respond(accepted, StatusCode::ACCEPTED))
}

/// Reads each field by itself first, so that an error names it. A null stands for a missing field.
fn read_request(mut fields: Map<String, Value>) -> Result<EvaluationRequest, ApiError> {
    fields.retain(|_, value| !value.is_null());
    let read = serde_json::from_value::<EvaluationRequest>;
    let wrong = fields.iter().filter_map(|(name, value)| {
        let error = read(json!({ name: value })).err()?;
        Some(Finding {
            path: shorten(name),
            message: format!("{:.300}", error.to_string()),
        })
    });
    let findings = Vec::from_iter(wrong.take(limits::FINDINGS));
    match findings.is_empty() {
        true => read(fields.into()).map_err(|error| invalid("", error.to_string())),
        false => Err(ApiError::invalid(&findings)),
    }
}

fn selection(asked: &EvaluationRequest) -> Result<CaseSelection, ApiError> {
    if !asked.open {
        return selected(asked);
    }
    let written = json!(asked);
    let mut fields = written.as_object().into_iter().flat_map(Map::keys);
    if let Some(field) = fields
        .find(|name| !["open", "filter", "last", "runs", "worker_group"].contains(&name.as_str()))
    {
        return Err(invalid(
            field,
            "cannot be used with open, since a rehearsal calls no model; leave it out",
        ));
    }
    if asked.worker_group.is_none() {
        return Err(invalid(
            "worker_group",
            "is required with open; name the group of the replay worker that has the new code",
        ));
    }
    Ok(CaseSelection::Open(Box::new(selected(asked)?)))
}

fn selected(asked: &EvaluationRequest) -> Result<CaseSelection, ApiError> {
    let has_filter = asked.filter.is_some() || asked.last.is_some();
    match (asked.runs.is_empty(), has_filter) {
        (false, false) => Ok(CaseSelection::Runs(asked.runs.clone())),
        (false, true) => Err(invalid(
            "runs",
            "cannot be used with filter or last; give one of them",
        )),
        (true, false) if !asked.open => Err(invalid(
            "filter",
            "none of filter, last and runs is given; select the runs to replay",
        )),
        (true, _) => {
            let (filter, search) = read_filter(asked.filter.as_ref().unwrap_or(&json!({})))?;
            Ok(CaseSelection::Matching {
                filter: Box::new(filter),
                search: Box::new(search.to_search()),
                last: asked.last,
            })
        }
    }
}

fn order(asked: EvaluationRequest) -> Order {
    Order {
        plan: asked.plan,
        models: asked.models,
        scorers: asked.scorers,
        usd: asked.usd,
        min: asked.min,
        max_cost_ratio: asked.max_cost_ratio,
        max_diverged: asked.max_diverged,
        on_miss: asked.on_miss.unwrap_or_default(),
        baseline: asked.baseline,
        worker_group: asked.worker_group,
        cases: Vec::new(),
    }
}

/// Tells how far an evaluation is, and what was asked for.
#[utoipa::path(
    get, path = "/evals/{id}", tag = "runs", operation_id = "get_evaluation",
    params(("id" = String, Path, format = "uuid", description = "The run of the evaluation")),
    responses((status = OK, body = Evaluation, description = "The evaluation")),
)]
async fn get_evaluation(State(api): State<Api>, Named(id): Named) -> Result<Response, ApiError> {
    let progress = Box::pin(api.node.runtime().evaluation(id)).await;
    let progress = progress.map_err(RouteError::from)?;
    let progress = progress.ok_or_else(|| ApiError::run_not_found(id))?;
    let evaluation = Evaluation {
        run_id: id,
        status: progress.status,
        done: progress.done,
        total: progress.total,
        request: progress.request,
        summary: progress.summary,
    };
    answer::json(StatusCode::OK, &evaluation)
}
