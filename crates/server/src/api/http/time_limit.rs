//! Limits how long a request may take until its response begins. A stream may then last as long as its run.
//!
//! When the time is over the handler is dropped; a run that it had submitted continues, and the same
//! Idempotency-Key finds it.

use std::convert::Infallible;
use std::panic::AssertUnwindSafe;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::response::{IntoResponse, Response};
use crane_api_types::ErrorType;
use futures_util::FutureExt;
use futures_util::future::CatchUnwind;
use pin_project_lite::pin_project;
use tokio::time::{Timeout, timeout};

use super::error::ApiError;

pin_project! {
    /// The response of a handler, or another one if the handler takes too long or panics.
    pub(in crate::api) struct InTime<F> {
        #[pin]
        handler: Timeout<CatchUnwind<AssertUnwindSafe<F>>>,
        allowed: Duration,
    }
}

impl<F: Future> InTime<F> {
    pub(in crate::api) fn new(handler: F, allowed: Duration) -> Self {
        Self {
            handler: timeout(allowed, AssertUnwindSafe(handler).catch_unwind()),
            allowed,
        }
    }
}

impl<F> Future for InTime<F>
where
    F: Future<Output = Result<Response, Infallible>>,
{
    type Output = Response;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Response> {
        let this = self.project();
        Poll::Ready(match ready!(this.handler.poll(cx)) {
            Ok(Ok(Ok(response))) => response,
            Ok(Ok(Err(never))) => match never {},
            // The panic was already logged separately.
            Ok(Err(_)) => ApiError::internal("the handler panicked").into_response(),
            Err(_) => too_late(*this.allowed),
        })
    }
}

/// The response to a request that has taken too long.
pub(in crate::api) fn too_late(allowed: Duration) -> Response {
    let detail = format!("the request took longer than {allowed:?}");
    ApiError::new(ErrorType::Unavailable, detail).into_response()
}
