//! `/chat/ai-sdk`: the two routes that the AI SDK's `DefaultChatTransport` calls, one to post and one to resume a
//! stream.
//!
//! The page's *pass* is its token for one thread, and a *turn* is a run of that thread. A `Plan` lists the turns that
//! the response streams, and its *baseline* is what the page already has of the first answer. A new message *passes
//! over* the open approvals that the page may decide, which means that it rejects them.

pub(super) mod encode;
pub(super) mod request;

use axum::extract::{Request, State};
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};

use super::access::Listener;
use super::encoder::Reach;
use super::stream::plan::{self, Plan, Wanted, Which};
use super::{member, refusal, send, stream};
use crate::api::access::room;
use crate::api::http::error::ApiError;
use crate::api::http::routing::{Routes, handlers};
use crate::api::state::Api;
use encode::PartEncoder;

pub(super) fn routes() -> Routes {
    Routes::default()
        .at_root(handlers!(post_message))
        .at_root(handlers!(get_stream))
}

/// What the AI SDK posts. Other members are ignored.
#[derive(utoipa::ToSchema)]
#[schema(rename_all = "camelCase")]
#[allow(dead_code, reason = "read by the derive alone")]
struct AiSdkRequest {
    /// UI messages. Only the last one counts, or the answer that `messageId` names.
    #[schema(value_type = Option<Vec<Object>>)]
    messages: (),
    /// That message alone, in place of `messages`.
    #[schema(value_type = Option<Object>)]
    message: (),
    /// `submit-message`, or `regenerate-message`.
    trigger: Option<String>,
    /// The message that the user has edited, or the answer whose approvals the page has decided.
    message_id: Option<String>,
}

/// A server-sent event of a chat.
#[derive(utoipa::ToSchema)]
#[allow(dead_code, reason = "read by the derive alone")]
pub(super) struct ChatEvent {
    /// An event of the protocol as JSON text.
    data: String,
}

/// Sends a message or answers approvals, and streams the answer in the AI SDK's protocol.
///
/// A message whose id is known creates nothing, and gets its answer from the start. The response to approvals has only
/// what is new. An error part always means that the page should resume.
#[utoipa::path(
    post, path = "/chat/ai-sdk", tag = "chat", operation_id = "send_ai_sdk_message",
    request_body = AiSdkRequest,
    responses(
        (status = OK, body = ChatEvent, description = "A UI message stream", content_type = "text/event-stream"),
        (status = NOT_FOUND, body = crane_api_types::ApiError, description = "The thread has no such approval"),
        (status = CONFLICT, body = crane_api_types::ApiError, description = "The approval is over, or the turn cannot be regenerated"),
        (status = TOO_MANY_REQUESTS, body = crane_api_types::ApiError, description = "Too many messages are waiting, or too many streams are open"),
    ),
)]
async fn post_message(
    State(api): State<Api>,
    Listener(pass, slot): Listener,
    request: Request,
) -> Result<Response, ApiError> {
    let (posted, decided) = request::parse(&member::read(&api, request).await?)?;
    let target = Box::pin(send::act(&api, &pass, posted)).await?;
    // The message was edited elsewhere, and this protocol has no way to correct a user's message in a stream.
    if target.as_ref().is_some_and(|it| it.is_outdated) {
        return Err(refusal::conflict(send::OTHER_CONTENT));
    }
    let mut plan = Plan {
        lacks_earlier: target.as_ref().is_some_and(|it| it.has_passed_over),
        ..Plan::default()
    };
    plan.turns.extend(target.map(Wanted::from));
    if let (Some((answer, baseline)), Some(turn)) = (decided, plan.turns.front_mut()) {
        turn.answer = Which::Named(answer);
        (plan.baseline, plan.has_decided) = (Some(baseline), true);
    }
    let encoder = Box::new(PartEncoder::new(Reach::Answer));
    Ok(marked(room::hold(
        stream::respond(api, pass, plan, encoder),
        slot,
    )))
}

/// Streams the current or latest answer from its start, in the AI SDK's protocol.
///
/// The answers of messages that have waited for each other come in one response.
#[utoipa::path(
    get, path = "/chat/ai-sdk/{id}/stream", tag = "chat", operation_id = "resume_ai_sdk_stream",
    params(("id" = String, Path, description = "The client's id of the chat. It is ignored, since the pass names the thread")),
    responses(
        (status = OK, body = ChatEvent, description = "A UI message stream", content_type = "text/event-stream"),
        (status = NO_CONTENT, description = "The thread has no turn that the pass shows"),
        (status = TOO_MANY_REQUESTS, body = crane_api_types::ApiError, description = "The pass, its thread or the node has too many open streams"),
    ),
)]
async fn get_stream(
    State(api): State<Api>,
    Listener(pass, slot): Listener,
) -> Result<Response, ApiError> {
    let plan = Box::pin(plan::resume(&api, &pass, Reach::Answers)).await?;
    if plan.turns.is_empty() {
        return Ok(StatusCode::NO_CONTENT.into_response());
    }
    let encoder = Box::new(PartEncoder::new(Reach::Answers));
    Ok(marked(room::hold(
        stream::respond(api, pass, plan, encoder),
        slot,
    )))
}

fn marked(mut response: Response) -> Response {
    let (name, version) = ("x-vercel-ai-ui-message-stream", "v1");
    let headers = response.headers_mut();
    headers.insert(name, HeaderValue::from_static(version));
    response
}
