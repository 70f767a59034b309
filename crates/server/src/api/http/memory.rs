//! Applies the node's memory budget to large request bodies.
//!
//! A body is read only as far as memory is reserved for it and for its parsed form. That reservation is a `Hold`.
//! Neither the wait for memory nor the time that the client takes to send counts toward the request's time limit; the
//! listener cuts off a client that is too slow. Responses are counted in `outgoing`.

use std::time::Duration;

use axum::body::{Body, BodyDataStream, Bytes, HttpBody};
use axum::extract::Request;
use axum::response::{IntoResponse as _, Response};
use crane_actors::Runtime;
use crane_actors::memory::clients::{Transfer, with_body};
use crane_actors::memory::{COPIES, Hold, Memory, is_large};
use crane_api_types::ErrorType;
use crane_core::limits;
use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

use super::error::ApiError;
use super::time_limit::{self, InTime};

/// How many times its own size a body takes in memory when it is parsed. JSON made of small records takes about that
/// much.
const PARSED_COPIES: usize = 16;
/// A complete body keeps its reservation for a short time, which is counted in sleeps of this length.
const HANDOVER_PAUSE: Duration = Duration::from_millis(10);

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
    // A task's output and the values that workers send to `/work/calls` stay JSON text, so they need less memory than a
    // parsed body.
    let (hold, copies) = match task {
        Some(task) => (runtime.task_service().hold_for(task), COPIES),
        None if path == Some("/work/calls") => (runtime.memory().urgent_hold(), COPIES),
        None => (runtime.memory().urgent_hold(), PARSED_COPIES),
    };
    let ((begun, has_begun), (crowded, is_crowded)) = (oneshot::channel(), oneshot::channel());
    let request = request.map(|body| {
        let announced = body.size_hint().exact();
        let admitted = Admitted {
            announced: announced.and_then(|bytes| bytes.try_into().ok()),
            body: body.into_data_stream(),
            memory: runtime.memory().clone(),
            hold: hold.clone(),
            copies,
            allowed,
            received: 0,
            expected: 0,
            reserved_at: None,
            slow: None,
            begun: Some(begun),
            crowded: Some(crowded),
        };
        let pieces = futures_util::stream::unfold(admitted, async |mut admitted| {
            let piece = admitted.next().await?;
            Some((piece, admitted))
        });
        Body::from_stream(pieces.fuse())
    });
    let response = InTime::new(handler(request), limits::LONGEST_DURATION);
    let response = with_body(hold.clone(), response);
    let refusal = async move {
        if timeout(allowed, has_begun).await.is_err() {
            return time_limit::too_late(allowed);
        }
        if is_crowded.await.is_ok() {
            let detail = "the node has no memory for another slow upload; send it again later";
            return ApiError::new(ErrorType::Unavailable, detail).into_response();
        }
        let end = Instant::now() + allowed;
        // After this time a run has taken the value over, so the reservation is released. Keeping it could deadlock:
        // the handler may wait for that run, and the run for memory. Many short sleeps slow down on a busy node just as
        // the handler does, so bodies do not pile up there.
        let pauses = async {
            for _ in 0..limits::MEMORY_TURN.as_millis() / HANDOVER_PAUSE.as_millis() {
                tokio::time::sleep(HANDOVER_PAUSE).await;
            }
        };
        let _ = timeout(allowed, pauses).await;
        hold.set(0);
        tokio::time::sleep_until(end).await;
        time_limit::too_late(allowed)
    };
    Box::pin(async move {
        tokio::select! {
            biased;
            response = response => response,
            refusal = refusal => refusal,
        }
    })
}

/// A request body that reserves memory as it is read. It does so only once enough bytes have arrived to prove it large,
/// and not on the announced length alone.
struct Admitted {
    body: BodyDataStream,
    memory: Memory,
    hold: Hold,
    copies: usize,
    /// How long the body may keep its full reservation from other work while it waits for its client.
    allowed: Duration,
    announced: Option<usize>,
    received: usize,
    /// The body size that the reservation covers.
    expected: usize,
    /// When the full reservation, which includes the parsed copies, was made.
    reserved_at: Option<Instant>,
    /// The smaller reservation that replaces the full one while the body arrives slowly.
    slow: Option<Transfer>,
    /// Dropped when the handler begins to read.
    begun: Option<oneshot::Sender<()>>,
    /// Signals that the request is refused for lack of memory. Otherwise it is dropped with the body.
    crowded: Option<oneshot::Sender<()>>,
}

impl Admitted {
    async fn next(&mut self) -> Option<Result<Bytes, axum::Error>> {
        drop(self.begun.take());
        let piece = loop {
            self.make_way();
            if let Ok(piece) = timeout(limits::MEMORY_TURN, self.body.next()).await {
                break piece;
            }
        };
        self.received += piece.iter().flatten().map(Bytes::len).sum::<usize>();
        let expected = self.announced.unwrap_or(self.received.next_power_of_two());
        let expected = expected.min(limits::RESOLVED_BYTES);
        if is_large(self.received) && (expected > self.expected || piece.is_none()) {
            self.hold.cover(self.copies * expected).await;
            drop(self.slow.take());
            (self.expected, self.reserved_at) = (expected, Some(Instant::now()));
        }
        piece
    }

    /// Shrinks the reservation of a slow body to its own bytes until it is complete, so that it holds up no other work.
    fn make_way(&mut self) {
        let kept = self.reserved_at.map_or(Duration::ZERO, |at| at.elapsed());
        if kept < limits::MEMORY_TURN {
            return;
        }
        self.slow = self.memory.arriving(self.expected);
        if self.slow.is_some() {
            self.reserved_at = None;
            self.hold.set(0);
        } else if kept > self.allowed
            && self.memory.in_use().waiters > 0
            && let Some(crowded) = self.crowded.take()
        {
            let _ = crowded.send(());
        }
    }
}
