//! The responses of the model proxy: the provider's bytes as they come, or an error in the provider's form.

use std::io;

use axum::body::{Body, Bytes};
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header};
use axum::response::Response;
use crane_actors::proxy::{AnsweredBy, Chunk, Refusal, RefusalKind};
use crane_core::refusal;
use crane_models::proxy as wires;
use crane_router::ProxyReader;
use futures_util::{Stream, StreamExt as _, stream};

use crate::api::http::answer;
use crate::api::http::error::Failure;
use crate::api::middleware::NotAFailure;

/// A refusal with its status.
#[derive(Debug)]
pub(super) struct Refused(StatusCode, Refusal);

impl From<Refusal> for Refused {
    fn from(refusal: Refusal) -> Self {
        let status = match refusal.kind {
            // The only status after which no client tries again.
            RefusalKind::Budget | RefusalKind::Ended => StatusCode::PAYMENT_REQUIRED,
            RefusalKind::Denied => StatusCode::FORBIDDEN,
            RefusalKind::Invalid => StatusCode::BAD_REQUEST,
            RefusalKind::Provider => StatusCode::BAD_GATEWAY,
            RefusalKind::Elsewhere | RefusalKind::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        };
        Self(status, refusal)
    }
}

impl Refused {
    pub(super) fn invalid(status: StatusCode, message: impl Into<String>) -> Self {
        Self(status, Refusal::invalid(message))
    }

    /// The error in the form of the provider of this route.
    pub(super) fn response(self, route: &str) -> Response {
        let Self(status, Refusal { kind, message }) = self;
        let message = refusal::cut(&message).into_owned();
        let body = wires::error_body(route, status.as_u16(), &message);
        let mut response = answer::respond(status, body);
        let (name, advice) = match kind {
            RefusalKind::Budget => ("budget", ("x-should-retry", "false")),
            RefusalKind::Ended => ("ended", ("x-should-retry", "false")),
            RefusalKind::Denied => ("denied", ("x-should-retry", "false")),
            RefusalKind::Invalid => ("invalid", ("x-should-retry", "false")),
            RefusalKind::Elsewhere | RefusalKind::Unavailable => {
                ("unavailable", ("retry-after", "1"))
            }
            RefusalKind::Provider => {
                response.extensions_mut().insert(NotAFailure);
                return response;
            }
        };
        add_header(&mut response, "x-crane-refused", name);
        add_header(&mut response, advice.0, advice.1);
        if status == StatusCode::METHOD_NOT_ALLOWED {
            add_header(&mut response, header::ALLOW.as_str(), "POST");
        }
        let (detail, cause) = (message, None);
        response.extensions_mut().insert(Failure { detail, cause });
        response
    }
}

/// How a client learns that its provider has broken a stream off.
#[derive(Clone, Copy, Debug)]
pub(super) enum OnBreak {
    /// Its own connection breaks.
    Disconnect,
    /// The body ends with a byte that is invalid in UTF-8. This is for SDKs, which would take a broken connection for a
    /// failure of Crane, and repeat the request.
    Mark,
    /// The body ends with an error event, for an SDK that does not know that byte.
    Event,
}

impl OnBreak {
    pub(super) fn of(headers: &HeaderMap) -> Self {
        if headers.contains_key("x-crane-mark-break") {
            Self::Mark
        } else if headers.contains_key("x-crane-request") {
            Self::Event
        } else {
            Self::Disconnect
        }
    }

    /// The last bytes of a body that is not complete.
    fn ending(self, route: &str, refusal: Refusal) -> io::Result<Bytes> {
        match (refusal.kind, self) {
            (RefusalKind::Provider, Self::Mark) => Ok(Bytes::from_static(b"\xff")),
            (RefusalKind::Provider, Self::Event) => {
                let status = StatusCode::BAD_GATEWAY.as_u16();
                Ok(wires::error_event(route, status, &refusal.message).into())
            }
            _ => Err(io::Error::other(refusal.message)),
        }
    }
}

/// Builds the response from a reader. It waits for the first bytes of the body, so that a failure before them gets its
/// own status.
pub(super) async fn follow(route: &str, mut reader: ProxyReader, on_break: OnBreak) -> Response {
    let (first, by) = (reader.read().await, reader.by.take());
    let Chunk { head, bytes, end } = first;
    // A broken stream is reported as a break, even if it breaks in its first chunk.
    let mut headers = head.iter().flat_map(|head| &head.headers);
    let may_break = !matches!(on_break, OnBreak::Event)
        && headers.any(|(name, value)| name == "content-type" && value.contains("event-stream"));
    let mut response = match (head, end) {
        (_, Some(Err(refusal))) if !may_break || refusal.kind != RefusalKind::Provider => {
            Refused::from(refusal).response(route)
        }
        (None, _) => Refused::from(Refusal::from(RefusalKind::Unavailable)).response(route),
        (Some(head), end) => {
            let mut response = Response::new(match end {
                Some(Ok(())) => Body::from(bytes),
                end => Body::from_stream(stream::iter([Ok(bytes)]).chain(rest(
                    route.to_owned(),
                    reader,
                    end,
                    on_break,
                ))),
            });
            *response.status_mut() =
                StatusCode::from_u16(head.status).unwrap_or(StatusCode::BAD_GATEWAY);
            for (name, value) in &head.headers {
                add_header(&mut response, name, value);
            }
            add_header(&mut response, "cache-control", "no-store");
            // Asks reverse proxies to pass each event on at once.
            add_header(&mut response, "x-accel-buffering", "no");
            response.extensions_mut().insert(NotAFailure);
            response
        }
    };
    if let Some(AnsweredBy { step, attempt }) = by {
        add_header(&mut response, "x-crane-step", step.as_str());
        add_header(&mut response, "x-crane-attempt", &attempt.to_string());
    }
    response
}

/// The rest of the body after its first chunk. `end` is set if the body ended with that chunk.
fn rest(
    route: String,
    reader: ProxyReader,
    end: Option<Result<(), Refusal>>,
    on_break: OnBreak,
) -> impl Stream<Item = io::Result<Bytes>> + Send + 'static {
    stream::unfold(
        (route, reader, end),
        move |(route, mut reader, end)| async move {
            let Some(end) = end else {
                let Chunk { bytes, end, .. } = reader.read().await;
                return Some((Ok(bytes), (route, reader, end)));
            };
            let last = on_break.ending(&route, end.err()?);
            // Yield so that the server flushes its buffer, which it would drop at an error.
            tokio::task::yield_now().await;
            Some((last, (route, reader, Some(Ok(())))))
        },
    )
}

fn add_header(response: &mut Response, name: &str, value: &str) {
    if let (Ok(name), Ok(value)) = (HeaderName::try_from(name), HeaderValue::try_from(value)) {
        response.headers_mut().insert(name, value);
    }
}
