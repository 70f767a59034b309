//! `POST /work/text`: the text that tasks stream while they run.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{Request, State};
use axum::http::StatusCode;
use crane_actors::workers::messages::{TaskText, TaskTexts};
use crane_api_types::TextRequest;
use crane_core::{Json, limits};

use super::permit_task;
use super::request::{self, FieldCheck};
use crate::api::http::body;
use crate::api::http::error::ApiError;
use crate::api::http::routing::{Routes, handlers};
use crate::api::state::Api;
use crate::token::principal::Principal;

pub(super) fn routes() -> Routes {
    Routes::default().under_base(handlers!(post_text))
}

/// Streams text of running tasks to those who follow their runs, as `step_delta`.
///
/// Send one request at a time, and repeat it unchanged if it fails. Text of a task that has ended is dropped.
#[utoipa::path(
    post, path = "/work/text", tag = "workers", operation_id = "send_text",
    request_body(content = TextRequest, content_type = "application/json"),
    responses((status = NO_CONTENT, description = "The pieces have reached their runs")),
)]
async fn post_text(
    State(api): State<Api>,
    Extension(caller): Extension<Principal>,
    request: Request,
) -> Result<StatusCode, ApiError> {
    let sent = body::read_text(request, api.limits.request_bytes).await?;
    let sent: TextRequest = request::parse_object(sent.as_ref().map_or("", Json::as_str))?;
    let mut check = FieldCheck::default();
    check.name("session", sent.session.as_deref());
    let mut texts = Vec::with_capacity(sent.texts.len());
    for (place, piece) in sent.texts.into_iter().enumerate() {
        permit_task(&caller, &piece.task)?;
        if piece.n == 0 {
            check.refuse(&format!("texts[{place}].n"), "must be at least 1, not 0");
        }
        if piece
            .call
            .as_ref()
            .is_some_and(|id| id.len() > limits::CALL_ID_BYTES)
        {
            let problem = format!("must have at most {} bytes", limits::CALL_ID_BYTES);
            check.refuse(&format!("texts[{place}].call"), problem);
        }
        texts.push(TaskText {
            task: piece.task.into(),
            call: piece.call.map(Arc::from),
            n: piece.n,
            text: piece.text,
        });
    }
    check.finish()?;
    let session = sent.session.map(|id| request::session_id(&caller, &id));
    let frontend = api.node.router().frontend();
    frontend.stream(TaskTexts { session, texts }).await?;
    Ok(StatusCode::NO_CONTENT)
}
