//! Sends the HTTP requests that list or call tools, in place of `rmcp`. That library parses a JSON response before it
//! can be repaired, so a lone surrogate (half an emoji) would turn a successful call into an unknown outcome.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::{fmt, io};

use crane_core::{json, limits};
use futures_util::{StreamExt as _, TryStreamExt as _};
use reqwest::header::{ACCEPT, CONTENT_TYPE, RETRY_AFTER, WWW_AUTHENTICATE};
use reqwest::{RequestBuilder, Response, StatusCode};
use rmcp::model::{ClientJsonRpcMessage, ClientRequest, JsonRpcMessage, ServerJsonRpcMessage};
use rmcp::transport::common::client_side_sse::BoxedSseResponse;
use rmcp::transport::common::http_header::{
    EVENT_STREAM_MIME_TYPE, HEADER_SESSION_ID, JSON_MIME_TYPE,
};
use rmcp::transport::streamable_http_client::{
    AuthRequiredError, HttpStatusError, StreamableHttpError, StreamableHttpPostResponse,
};
use sse_stream::SseStream;

use super::{SESSION_REFUSED, Sent};
use crate::client::proofs;

/// A response whose status proves that the tool did not start, with the start of its body. The error that `rmcp` has
/// for a status would lose the body, which says why.
#[derive(Debug)]
pub(in crate::client) struct Refusal(StatusCode, String);

impl fmt::Display for Refusal {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self(status, body) = self;
        let most = limits::ERROR_BYTES;
        write!(formatter, "responded with status {status}: {body:.most$}")
    }
}

impl std::error::Error for Refusal {}

/// Whether the message lists or calls tools.
pub(super) fn is_about_tools(message: &ClientJsonRpcMessage) -> bool {
    matches!(message, JsonRpcMessage::Request(sent) if matches!(
        sent.request,
        ClientRequest::CallToolRequest(_) | ClientRequest::ListToolsRequest(_)
    ))
}

/// Sends a request, with the errors that `rmcp` has for each status.
pub(super) async fn send(
    mut request: RequestBuilder,
    session: Option<&str>,
) -> Sent<StreamableHttpPostResponse> {
    if let Some(session) = session {
        request = request.header(HEADER_SESSION_ID, session);
    }
    let accepted = format!("{EVENT_STREAM_MIME_TYPE}, {JSON_MIME_TYPE}");
    let response = request.header(ACCEPT, accepted).send().await?;
    let header = |name: &str| Some(response.headers().get(name)?.to_str().ok()?.to_owned());
    let status = response.status();
    let failed = HttpStatusError::new(status.as_u16(), header(RETRY_AFTER.as_str()));
    match (status, header(WWW_AUTHENTICATE.as_str())) {
        (StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN, Some(challenge)) => {
            let refusal = AuthRequiredError::new(challenge);
            return Err(StreamableHttpError::AuthRequired(refusal));
        }
        (StatusCode::ACCEPTED | StatusCode::NO_CONTENT, _) => {
            return Ok(StreamableHttpPostResponse::Accepted);
        }
        (StatusCode::NOT_FOUND, _) if session.is_some() => {
            return Err(StreamableHttpError::SessionExpired);
        }
        (StatusCode::TOO_MANY_REQUESTS, _) => return Err(failed.into()),
        _ => {}
    }
    let (kind, session) = (header(CONTENT_TYPE.as_str()), header(HEADER_SESSION_ID));
    let is = |wanted: &str| {
        let name = kind.as_deref().and_then(|kind| kind.split(';').next());
        name.is_some_and(|name| name.trim().eq_ignore_ascii_case(wanted))
    };
    if status.is_success() && is(EVENT_STREAM_MIME_TYPE) {
        return Ok(StreamableHttpPostResponse::Sse(events(response), session));
    }
    if status.is_server_error() && !is(JSON_MIME_TYPE) {
        return Err(failed.into());
    }
    let body = text(response).await?;
    let is_refused = matches!(status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN);
    let refusal = |reason| Err(io::Error::other(Refusal(status, reason)).into());
    let is_turned_away = proofs::is_refusing_status(status.as_u16());
    match json::parse::<ServerJsonRpcMessage>(&body) {
        // Here the status proves more than the code.
        Ok(JsonRpcMessage::Error(sent))
            if is_turned_away
                && !proofs::is_refusing_code(sent.error.code.0)
                && !sent.error.message.starts_with(SESSION_REFUSED) =>
        {
            refusal(format!(
                "error {}: {}",
                sent.error.code.0, sent.error.message
            ))
        }
        Ok(message @ JsonRpcMessage::Error(_)) if !is_refused => {
            Ok(StreamableHttpPostResponse::Json(message, session))
        }
        Ok(message) if status.is_success() => {
            Ok(StreamableHttpPostResponse::Json(message, session))
        }
        Ok(_) | Err(_) if status.is_server_error() => Err(failed.into()),
        Ok(_) | Err(_) if is_turned_away => refusal(body),
        Ok(_) | Err(_) => Err(unexpected(format!(
            "HTTP {status}: {body:.*}",
            limits::ERROR_BYTES
        ))),
    }
}

async fn text(mut response: Response) -> Sent<String> {
    let mut bytes = Vec::new();
    while let Some(piece) = response.chunk().await? {
        if bytes.len() + piece.len() > limits::MCP_MESSAGE_BYTES {
            return Err(unexpected(too_large()));
        }
        bytes.extend_from_slice(&piece);
    }
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// The events of a response, each of a bounded size.
fn events(response: Response) -> BoxedSseResponse {
    let pending = Arc::new(AtomicUsize::new(0));
    let counted = pending.clone();
    let bytes = response.bytes_stream().map(move |piece| {
        let piece = piece.map_err(io::Error::other)?;
        match counted.fetch_add(piece.len(), Relaxed) > limits::MCP_MESSAGE_BYTES {
            true => Err(io::Error::other(too_large())),
            false => Ok(piece),
        }
    });
    let events = SseStream::from_bytes_stream(bytes);
    events
        .inspect_ok(move |_| pending.store(0, Relaxed))
        .boxed()
}

fn too_large() -> String {
    format!(
        "a message is larger than {} bytes",
        limits::MCP_MESSAGE_BYTES
    )
}

fn unexpected(problem: String) -> StreamableHttpError<reqwest::Error> {
    StreamableHttpError::UnexpectedServerResponse(problem.into())
}
