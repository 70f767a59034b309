//! `GET /runs/{id}/steps`: the steps inside of the groups and loops of a run.

use std::borrow::Cow;

use axum::extract::{RawQuery, State};
use axum::http::{HeaderValue, StatusCode};
use axum::response::Response;
use crane_api_types::{ExecutedStep, NEXT};
use crane_core::StepStatus;
use crane_router::StepQuery;
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::api::http::answer::{self, Named};
use crate::api::http::error::ApiError;
use crate::api::http::query;
use crate::api::routes::models;
use crate::api::state::Api;

/// Lists the steps inside of groups and loops, newest first. The plan's own steps are in the run.
///
/// Without `status` these are the steps that have started.
#[utoipa::path(
    get, path = "/runs/{id}/steps", tag = "runs", operation_id = "list_steps",
    params(
        ("id" = String, Path, format = "uuid", description = "The run"),
        ("under" = Option<String>, Query, example = "page",
            description = "Only steps inside of this group or loop, or of one of its items or turns"),
        ("status" = Option<Vec<models::StepStatusFilter>>, Query,
            description = "Only steps with this status; if repeated, with any of them. An empty value means any status"),
        ("limit" = Option<u8>, Query, minimum = 1, maximum = 100,
            description = "Return at most this many steps; 10 by default"),
        ("before" = Option<String>, Query,
            description = "For the next page: the header `x-next` of the last response"),
    ),
    responses((status = OK, body = Vec<ExecutedStep>, description = "The steps of the page", headers(
        ("x-next" = Option<String>, description = "The value for `before` of the next page, if there is one"),
    ))),
)]
pub(super) async fn get_steps(
    State(api): State<Api>,
    Named(run): Named,
    RawQuery(query): RawQuery,
) -> Result<Response, ApiError> {
    let mut query = read(query.as_deref().unwrap_or_default())?;
    let limit = query.limit;
    // One extra step shows whether another page follows.
    query.limit += 1;
    let text = api.node.router().steps(run, query).await?;
    let mut steps: Vec<&RawValue> = serde_json::from_slice(&text).map_err(ApiError::internal)?;
    let has_more = steps.len() > limit;
    steps.truncate(limit);
    let mut response = answer::json(StatusCode::OK, &steps)?;
    if let Some(last) = steps.last().filter(|_| has_more) {
        let last: Addressed<'_> = serde_json::from_str(last.get()).map_err(ApiError::internal)?;
        let next = HeaderValue::from_str(&last.id).map_err(ApiError::internal)?;
        response.headers_mut().insert(NEXT, next);
    }
    Ok(response)
}

/// A step as far as the next page needs it.
#[derive(Deserialize)]
struct Addressed<'a> {
    #[serde(borrow)]
    id: Cow<'a, str>,
}

fn read(query: &str) -> Result<StepQuery, ApiError> {
    let (mut under, mut limit, mut before) = (None, None, None);
    let mut statuses = Vec::new();
    for (name, value) in query::pairs(query)? {
        match name.as_str() {
            "under" => query::once(&mut under, "under", value)?,
            "limit" => query::once(&mut limit, "limit", value)?,
            "before" => query::once(&mut before, "before", value)?,
            "status" => {
                for status in value.split(',').filter(|status| !status.is_empty()) {
                    statuses.push(known_status(status)?);
                }
            }
            _ => {}
        }
    }
    Ok(StepQuery {
        under,
        statuses,
        limit: query::limit(limit)?,
        before,
    })
}

fn known_status(text: &str) -> Result<StepStatus, ApiError> {
    let mut all = StepStatus::ALL.into_iter();
    all.find(|status| status.as_str() == text).ok_or_else(|| {
        let names = StepStatus::ALL.map(StepStatus::as_str).join(", ");
        ApiError::parameter("status", format!("must be one of {names}"))
    })
}
