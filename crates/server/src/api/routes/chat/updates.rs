//! `GET /chat/updates`: an event stream that tells an open chat page when to read its messages again, because a run of
//! its thread (a *turn*) is new or has changed. The page's token (its *pass*) names the thread.

use std::convert::Infallible;

use axum::body::Body;
use axum::extract::State;
use axum::response::Response;
use crane_core::limits;
use futures_util::{StreamExt as _, stream};
use tokio::time::{Instant, timeout, timeout_at};

use super::access::Listener;
use super::ai_sdk::ChatEvent;
use crate::api::access::room;
use crate::api::http::routing::{Routes, handlers};
use crate::api::routes::events::{self, Subscriber};
use crate::api::routes::followed::COMMENT;
use crate::api::state::Api;
use crate::life::Phase;

const CHANGED: &str = "data: {\"type\":\"changed\"}\n\n";

pub(super) fn routes() -> Routes {
    Routes::default().at_root(handlers!(get_updates))
}

/// Says when the thread has a new or changed turn.
///
/// Each event is `{"type":"changed"}`. The first comes at once, so a page that reconnects misses nothing. The stream
/// ends when the pass expires or is revoked, and when the node stops or cannot read its store.
#[utoipa::path(
    get, path = "/chat/updates", tag = "chat", operation_id = "watch_chat_updates",
    responses(
        (status = OK, body = ChatEvent, description = "The events", content_type = "text/event-stream"),
        (status = TOO_MANY_REQUESTS, body = crane_api_types::ApiError, description = "The pass, its thread or the node has too many open streams"),
    ),
)]
async fn get_updates(State(api): State<Api>, Listener(pass, slot): Listener) -> Response {
    let (runtime, life) = (api.node.runtime(), api.life.clone());
    let expires = Instant::now() + pass.until.since(runtime.now());
    let end = async move {
        timeout_at(expires, life.reached(Phase::Closing))
            .await
            .is_ok()
    };
    let changes = runtime.thread_updates(&pass.thread, pass.marks);
    let texts = stream::unfold(
        (changes, Subscriber::new()),
        |(mut changes, subscriber)| async move {
            let text = match timeout(limits::STREAM_HEARTBEAT, changes.changed()).await {
                Ok(Ok(())) => CHANGED,
                Ok(Err(_)) => return None,
                Err(_) => COMMENT,
            };
            Some((Ok::<_, Infallible>(text), (changes, subscriber)))
        },
    );
    let body = Body::from_stream(texts.take_until(end));
    room::hold(events::respond(body), slot)
}
