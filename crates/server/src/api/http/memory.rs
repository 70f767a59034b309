//! Large bodies of requests in the node's memory.
//!
//! A request is read only as far as there is room for it and its parsed form, and that wait is not part of its time
//! limit. Responses are counted in `outgoing`.

use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::body::{Body, Bytes, HttpBody};
use axum::extract::Request;
use axum::response::Response;
use crane_actors::Runtime;
use crane_actors::memory::{COPIES, Hold, is_large};
use crane_core::limits;
use futures_util::future::BoxFuture;
use hyper::body::Frame;
use tokio::sync::oneshot;

use super::time_limit::{self, InTime};

/// How many times its size a body takes when it is parsed; small records take about that much.
const PARSED_COPIES: usize = 16;

/// Whether a body may be large.
pub(in crate::api) fn may_be_large(body: &Body) -> bool {
    let most = body.size_hint().upper();
    most.is_none_or(|most| is_large(usize::try_from(most).unwrap_or(usize::MAX)))
}

/// Handles a request whose body may be large.
pub(in crate::api) fn serve<F>(
    runtime: &Runtime,
    request: Request,
    allowed: Duration,
    handler: impl FnOnce(Request) -> F,
) -> BoxFuture<'static, Response>
where
    F: Future<Output = Result<Response, std::convert::Infallible>> + Send + 'static,
{
    let path = request.uri().path().strip_prefix(crane_api_types::BASE);
    let task = path.and_then(|path| path.strip_prefix("/work/")?.strip_suffix("/output"));
    // The output of a task stays text, and so do the values in entries.
    let (hold, copies) = match task {
        Some(task) => (runtime.task_service().hold_for(task), COPIES),
        None if path == Some("/work/calls") => (runtime.memory().urgent_hold(), COPIES),
        None => (runtime.memory().urgent_hold(), PARSED_COPIES),
    };
    let (reading, is_read) = oneshot::channel();
    let request = request.map(|body| {
        Body::new(Admitted {
            announced: body
                .size_hint()
                .exact()
                .and_then(|bytes| bytes.try_into().ok()),
            body,
            hold: hold.clone(),
            copies,
            received: 0,
            waiting: None,
            _reading: reading,
        })
    });
    let response = InTime::new(handler(request), limits::LONGEST_DURATION);
    Box::pin(async move {
        let mut response = pin!(hold.timeout(allowed, response));
        // By then a run has taken the value over. The handler may wait for that run, and the run for room.
        let handed_over = async {
            let _ = is_read.await;
            tokio::time::sleep(limits::MEMORY_TURN).await;
        };
        let response = tokio::select! {
            response = &mut response => response,
            () = handed_over => {
                hold.set(0);
                response.await
            }
        };
        response.unwrap_or_else(|| time_limit::too_late(allowed))
    })
}

/// The body of a request. It reserves room once it has proved to be large, and not for what it only announces.
struct Admitted {
    body: Body,
    hold: Hold,
    copies: usize,
    announced: Option<usize>,
    received: usize,
    /// Returns the last frame when there is room.
    waiting: Option<BoxFuture<'static, Frame<Bytes>>>,
    /// Dropped with the body.
    _reading: oneshot::Sender<()>,
}

impl HttpBody for Admitted {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        loop {
            if let Some(waiting) = &mut self.waiting {
                let frame = ready!(waiting.as_mut().poll(cx));
                self.waiting = None;
                return Poll::Ready(Some(Ok(frame)));
            }
            let frame = match ready!(Pin::new(&mut self.body).poll_frame(cx)) {
                Some(Ok(frame)) => frame,
                end => return Poll::Ready(end),
            };
            self.received += frame.data_ref().map_or(0, Bytes::len);
            let expected = self.announced.unwrap_or(self.received.next_power_of_two());
            let needed = self.copies * expected.min(limits::RESOLVED_BYTES);
            if !is_large(self.received) || needed <= self.hold.bytes() {
                return Poll::Ready(Some(Ok(frame)));
            }
            let hold = self.hold.clone();
            self.waiting = Some(Box::pin(async move {
                hold.cover(needed).await;
                frame
            }));
        }
    }

    fn is_end_stream(&self) -> bool {
        self.waiting.is_none() && self.body.is_end_stream()
    }
}
