//! `POST /work/{task}/changed-value`: a worker says that the result of a tool or a look-up arrives changed.

use axum::Extension;
use axum::extract::{Request, State};
use axum::http::StatusCode;
use crane_core::Json;
use crane_core::run::RunMessage;
use crane_router::RouteError;
use serde::Deserialize;
use utoipa::ToSchema;

use super::{permit_task, request};
use crate::api::http::body;
use crate::api::http::error::ApiError;
use crate::api::http::routing::{Routes, handlers};
use crate::api::routes::tools::Named;
use crate::api::state::Api;
use crate::token::principal::Principal;

pub(super) fn routes() -> Routes {
    Routes::default().under_base(handlers!(post_changed_value))
}

/// How a result differs from what its receiver gets.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ChangedValue {
    /// What changes, where, and what to do; 2 KiB are kept.
    message: String,
}

/// Gives the run of a task the warning `changed_value`.
///
/// Send it before the task's result, since an ended run takes no warning. Repeating the request is harmless.
#[utoipa::path(
    post, path = "/work/{task}/changed-value", tag = "workers", operation_id = "report_changed_value",
    params(("task" = String, Path, description = "The task")),
    request_body(content = ChangedValue, content_type = "application/json"),
    responses((status = NO_CONTENT, description = "The warning is saved, unless the run does not take it")),
)]
async fn post_changed_value(
    State(api): State<Api>,
    Extension(caller): Extension<Principal>,
    Named(task): Named,
    request: Request,
) -> Result<StatusCode, ApiError> {
    permit_task(&caller, &task)?;
    let sent: Option<Json> = body::read_text(request, api.limits.request_bytes).await?;
    let sent: ChangedValue = request::parse_object(sent.as_ref().map_or("", Json::as_str))?;
    let runtime = api.node.runtime();
    let place = Box::pin(runtime.step_of_task(&task)).await;
    if let Some((run, step)) = place.map_err(RouteError::from)?
        && let Some(message) = Box::pin(runtime.changed_value(sent.message))
            .await
            .map_err(RouteError::from)?
    {
        let message = RunMessage::ValueChanged { step, message };
        Box::pin(api.node.router().deliver(run, message)).await?;
    }
    Ok(StatusCode::NO_CONTENT)
}
