//! `POST /work/{task}/validated`: a worker asks whether a call may run with its input as validation has changed it.

use axum::Extension;
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::response::Response;
use crane_api_types::{ErrorType, ValidatedRequest, ValidatedResponse};
use crane_core::{Json, json, limits};

use super::{permit_task, request};
use crate::api::http::answer;
use crate::api::http::body::{self, BodyLimit};
use crate::api::http::error::ApiError;
use crate::api::http::routing::{Routes, handlers};
use crate::api::routes::tools::Named;
use crate::api::state::Api;
use crate::token::principal::Principal;

pub(super) fn routes() -> Routes {
    Routes::default().under_base(handlers!(post_validated))
}

/// Evaluates the `when` of a call's approval again, with the input as the worker has validated it.
///
/// Send it before the tool runs, if validation has changed a value in the task's `call.when_reads`. If the call then
/// needs an approval, its attempt ends without counting as a failure. Repeating the request is harmless.
#[utoipa::path(
    post, path = "/work/{task}/validated", tag = "workers", operation_id = "send_validated_input",
    params(("task" = String, Path, description = "The task")),
    request_body(content = ValidatedRequest, content_type = "application/json"),
    responses((status = OK, body = ValidatedResponse, description = "Whether the tool may run")),
)]
async fn post_validated(
    State(api): State<Api>,
    Extension(caller): Extension<Principal>,
    Named(task): Named,
    request: Request,
) -> Result<Response, ApiError> {
    permit_task(&caller, &task)?;
    let limit = BodyLimit::of_payload(api.limits.payload_bytes + limits::ENTRY_ROOM_BYTES);
    let sent: Option<Json> = body::read_text(request, limit).await?;
    let sent: ValidatedRequest = request::parse_object(sent.as_ref().map_or("", Json::as_str))?;
    let input = json::exact(&sent.input).map_err(|problem| {
        let detail = format!("the input cannot be stored: {problem}");
        ApiError::new(ErrorType::BadRequest, detail)
    })?;
    let frontend = api.node.router().frontend();
    let mut response = ValidatedResponse::default();
    response.run = Box::pin(frontend.may_run(&task, input)).await?;
    answer::json(StatusCode::OK, &response)
}
