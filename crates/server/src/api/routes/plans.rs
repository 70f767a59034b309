//! The routes for stored plans, which are saved under a name so that runs can be started from them.

use std::convert::Infallible;

use axum::extract::{FromRequestParts, Path, RawQuery, Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderValue, StatusCode};
use axum::response::Response;
use crane_actors::runtime::ReadError;
use crane_actors::stored_plans::PutPlanError;
use crane_api_types::{ErrorType, NEXT, StoredPlan, StoredPlanSummary};
use crane_core::plan;
use crane_router::RouteError;
use serde_json::json;

use super::audit::Auditor;
use super::models;
use crate::api::http::error::{ApiError, shorten};
use crate::api::http::routing::{Routes, handlers};
use crate::api::http::{answer, body, query};
use crate::api::state::Api;
use crate::life::Phase;
use crate::plan_file::Grammar;
use crate::plan_view;

pub(in crate::api) fn routes() -> Routes {
    Routes::default()
        .under_base(handlers!(get_plans))
        .under_base(handlers!(put_plan, get_plan, delete_plan))
}

/// The name in a path. Whether a plan may have it, the runtime decides.
pub(super) struct Named(pub(super) String);

impl FromRequestParts<Api> for Named {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, api: &Api) -> Result<Self, Infallible> {
        let name = Path::<String>::from_request_parts(parts, api).await;
        Ok(Self(name.map_or_else(
            |_| "(not UTF-8)".to_owned(),
            |Path(name)| name,
        )))
    }
}

/// Stores a plan under a name, in place of the one that has it.
///
/// The plan is checked. Runs keep the plan that they started with. All nodes of a cluster have
/// the same plans.
#[utoipa::path(
    put, path = "/plans/{name}", tag = "plans", operation_id = "put_plan",
    params(("name" = String, Path, pattern = r"^[A-Za-z_][A-Za-z0-9_-]{0,63}$",
        description = "The name: a letter or `_`, then letters, digits, `_` and `-`, up to 64 characters")),
    request_body(content(
        (models::PlanDocument = "application/json"),
        (models::PlanDocument = "application/yaml"),
    )),
    responses(
        (status = CREATED, body = StoredPlanSummary, description = "The plan is stored"),
        (status = OK, body = StoredPlanSummary, description = "The plan is stored in place of another one, or was stored already"),
    ),
)]
async fn put_plan(
    auditor: Auditor,
    State(api): State<Api>,
    Named(name): Named,
    request: Request,
) -> Result<Response, ApiError> {
    refuse_late(&api)?;
    let (parts, body) = request.into_parts();
    let limit = api.limits.request_bytes;
    let grammars = [Grammar::Json, Grammar::Yaml];
    let (_, document) = body::read(&parts.headers, body, &grammars, limit).await?;
    let put = api.node.runtime().put_plan(&name, &document).await;
    let (head, is_new) = put.map_err(|error| match error {
        PutPlanError::Invalid(findings) => ApiError::invalid(&findings),
        PutPlanError::Store(error) => failed(error),
    })?;
    auditor.record("put_plan", &format!("plan {name}"), "the plan was stored");
    let status = match is_new {
        true => StatusCode::CREATED,
        false => StatusCode::OK,
    };
    let summary = plan_view::summary(head, api.node.runtime())
        .await
        .map_err(failed)?;
    let cron = summary
        .schedule
        .as_ref()
        .and_then(|schedule| schedule.cron.as_deref());
    if let Some(warning) = cron.and_then(crane_core::schedule::cron_warning) {
        tracing::warn!(
            plan = name,
            warning,
            "a schedule ticks more often than its pattern suggests"
        );
    }
    answer::json(status, &summary)
}

/// Shows a stored plan.
#[utoipa::path(
    get, path = "/plans/{name}", tag = "plans", operation_id = "get_plan",
    params(("name" = String, Path, description = "The stored plan")),
    responses((status = OK, body = StoredPlan, description = "The plan as it was written, with `***` for credentials in headers")),
)]
async fn get_plan(State(api): State<Api>, Named(name): Named) -> Result<Response, ApiError> {
    let stored = api.node.runtime().stored_plan(&name).await;
    match stored.map_err(failed)? {
        Some(stored) => answer::json(
            StatusCode::OK,
            &plan_view::plan(stored, api.node.runtime())
                .await
                .map_err(failed)?,
        ),
        None => Err(not_found(&api, &name).await),
    }
}

/// Deletes a stored plan. Runs that started with it continue.
#[utoipa::path(
    delete, path = "/plans/{name}", tag = "plans", operation_id = "delete_plan",
    params(("name" = String, Path, description = "The stored plan")),
    responses((status = OK, body = StoredPlanSummary, description = "The plan is deleted")),
)]
async fn delete_plan(
    auditor: Auditor,
    State(api): State<Api>,
    Named(name): Named,
) -> Result<Response, ApiError> {
    refuse_late(&api)?;
    let removed = api.node.runtime().remove_plan(&name).await;
    match removed.map_err(failed)? {
        Some(head) => {
            auditor.record(
                "delete_plan",
                &format!("plan {name}"),
                "the plan was deleted",
            );
            answer::json(
                StatusCode::OK,
                &plan_view::summary(head, api.node.runtime())
                    .await
                    .map_err(failed)?,
            )
        }
        None => Err(not_found(&api, &name).await),
    }
}

/// Lists the stored plans, sorted by name.
#[utoipa::path(
    get, path = "/plans", tag = "plans", operation_id = "list_plans",
    params(
        ("limit" = Option<u8>, Query, minimum = 1, maximum = 100,
            description = "Return at most this many plans; 10 by default"),
        ("before" = Option<String>, Query, pattern = r"^[A-Za-z_][A-Za-z0-9_-]{0,63}$",
            description = "For the next page: the header `x-next` of the last response"),
    ),
    responses((status = OK, body = Vec<StoredPlanSummary>, description = "The plans of the page", headers(
        ("x-next" = Option<String>, description = "The value for `before` of the next page, if there is one"),
    ))),
)]
async fn get_plans(
    State(api): State<Api>,
    RawQuery(query): RawQuery,
) -> Result<Response, ApiError> {
    let (before, limit) = page_query(query.as_deref(), |name| {
        plan::check_id("name", name).is_ok()
    })?;
    let plans = api
        .node
        .runtime()
        .stored_plans(before.as_deref(), limit + 1)
        .await
        .map_err(failed)?;
    let plans = plan_view::summaries(plans, api.node.runtime())
        .await
        .map_err(failed)?;
    page(plans, limit, |plan| &plan.name)
}

/// The parameters `before` and `limit` of a list by name.
pub(super) fn page_query(
    query: Option<&str>,
    is_name: fn(&str) -> bool,
) -> Result<(Option<String>, usize), ApiError> {
    let (mut limit, mut before) = (None, None);
    for (name, value) in query::pairs(query.unwrap_or_default())? {
        match name.as_str() {
            "limit" => query::once(&mut limit, "limit", value)?,
            "before" => query::once(&mut before, "before", value)?,
            _ => {}
        }
    }
    let limit = query::limit(limit)?;
    if before.as_deref().is_some_and(|name| !is_name(name)) {
        let detail = "must be the header x-next of the last response";
        return Err(ApiError::parameter("before", detail));
    }
    Ok((before, limit))
}

/// The response with a page. One item more than `limit` shows that another page follows.
pub(super) fn page<T: serde::Serialize>(
    mut items: Vec<T>,
    limit: usize,
    name: fn(&T) -> &str,
) -> Result<Response, ApiError> {
    let has_more = items.len() > limit;
    items.truncate(limit);
    let next = items.last().filter(|_| has_more);
    let mut response = answer::json(StatusCode::OK, &items)?;
    if let Some(next) = next.and_then(|last| HeaderValue::from_str(name(last)).ok()) {
        response.headers_mut().insert(NEXT, next);
    }
    Ok(response)
}

/// Refuses a change when the node is stopping: its store closes soon.
pub(super) fn refuse_late(api: &Api) -> Result<(), ApiError> {
    match api.life.phase() {
        Phase::Serving | Phase::Leaving => Ok(()),
        Phase::Draining | Phase::Closing => Err(ApiError::stopping()),
    }
}

pub(super) async fn not_found(api: &Api, name: &str) -> ApiError {
    match api.node.runtime().unknown_plan(name).await {
        Ok(detail) => {
            ApiError::new(ErrorType::NotFound, detail).with(json!({ "plan": shorten(name) }))
        }
        Err(error) => failed(error),
    }
}

pub(in crate::api) fn failed(error: ReadError) -> ApiError {
    RouteError::from(error).into()
}
