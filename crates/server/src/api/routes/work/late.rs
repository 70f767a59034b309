//! The routes for a call that outlasts its attempt: a worker reports the timeout, and sends the result that comes
//! afterward.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::response::Response;
use crane_actors::workers::late::{Keeping, Report};
use crane_actors::workers::messages::TaskReport;
use crane_api_types::{ErrorType, LateRequest, LateResponse};
use crane_core::{Attempt, Json, limits};
use crane_router::RouteError;

use super::permit_task;
use super::request::{self, FieldCheck};
use crate::api::http::answer;
use crate::api::http::body::{self, BodyLimit};
use crate::api::http::error::ApiError;
use crate::api::http::routing::{Routes, handlers};
use crate::api::routes::tools::Named;
use crate::api::state::Api;
use crate::token::principal::Principal;

pub(super) fn routes() -> Routes {
    Routes::default()
        .under_base(handlers!(post_timeout))
        .under_base(handlers!(post_late))
}

/// Ends the attempt of a task whose call has exceeded its timeout by the worker's clock.
#[utoipa::path(
    post, path = "/work/{task}/timeout", tag = "workers", operation_id = "report_timeout",
    params(("task" = String, Path, description = "The task")),
    responses((status = NO_CONTENT, description = "The attempt has ended, now or before")),
)]
async fn post_timeout(
    State(api): State<Api>,
    Extension(caller): Extension<Principal>,
    Named(task): Named,
) -> Result<StatusCode, ApiError> {
    permit_task(&caller, &task)?;
    let frontend = api.node.router().frontend();
    let ends = vec![(task.into(), TaskReport::Timeout)];
    frontend.end_tasks(ends, limits::SHORTEST_LEASE).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Keeps the result of an at-most-once call whose attempt is over, in the `late_results` of its run.
///
/// It also takes the result of a call with an undo. An output settles a call that is in doubt, and goes to an undo that
/// has not begun; otherwise the run does not change. Repeating the request is harmless.
#[utoipa::path(
    post, path = "/work/{task}/late", tag = "workers", operation_id = "send_late_result",
    params(("task" = String, Path, description = "The task")),
    request_body(content = LateRequest, content_type = "application/json"),
    responses(
        (status = OK, body = LateResponse, description = "Whether the result is saved"),
        (status = CONFLICT, body = crane_api_types::ApiError, description = "The attempt has not ended"),
    ),
)]
async fn post_late(
    State(api): State<Api>,
    Extension(caller): Extension<Principal>,
    Named(task): Named,
    request: Request,
) -> Result<Response, ApiError> {
    permit_task(&caller, &task)?;
    let limit = BodyLimit::of_payload(api.limits.payload_bytes + limits::ENTRY_ROOM_BYTES);
    let report = read(body::read_text(request, limit).await?.as_ref())?;
    let service = api.node.runtime().task_service();
    let fate = service
        .keep_late(&task, report)
        .await
        .map_err(RouteError::from)?;
    if fate == Keeping::TooEarly {
        let detail =
            "the attempt has not ended; send its result as usual, or report its timeout first";
        return Err(ApiError::new(ErrorType::Conflict, detail));
    }
    let mut response = LateResponse::default();
    response.kept = fate == Keeping::Kept;
    answer::json(StatusCode::OK, &response)
}

fn read(body: Option<&Json>) -> Result<Report, ApiError> {
    let sent: LateRequest = request::parse_object(body.map_or("", Json::as_str))?;
    let mut check = FieldCheck::default();
    if sent.output.is_some() && sent.error.is_some() {
        check.refuse("error", "cannot be combined with output; leave one out");
    }
    if sent.call.is_some() != sent.attempt.is_some() {
        check.refuse(
            "attempt",
            "belongs to \"call\"; send both for a local call, and neither for a tool",
        );
    }
    check.finish()?;
    let result = match sent.error {
        Some(message) => Err(message.into()),
        None => Ok(sent.output.unwrap_or_else(Json::null)),
    };
    Ok(Report::new(
        sent.call.map(Arc::from).zip(sent.attempt.map(Attempt)),
        result,
    ))
}
