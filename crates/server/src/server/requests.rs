//! Passes hyper's requests to the API and its responses back, and enforces the limits on request heads and on the time
//! that bodies take.

use std::convert::Infallible;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::Router;
use axum::body::{Body, Bytes};
use axum::http::{Request, Response, StatusCode, Version};
use axum::routing::future::RouteFuture;
use futures_util::future::Either;
use http_body_util::BodyExt;
use hyper::body::{Body as _, Frame, Incoming, SizeHint};
use pin_project_lite::pin_project;
use tokio::time::{Instant, Sleep, sleep_until};
use tower::Service as _;

use super::activity::{ClientWatch, InProgress};
use super::window;

/// The limits on the size and the timing of requests.
#[derive(Clone, Copy, Debug)]
pub(super) struct RequestLimits {
    /// Bytes of a head.
    pub(super) head_bytes: usize,
    /// How long a body may take, beside the time that its bytes take at `body_rate`.
    pub(super) body: Duration,
    /// The slowest accepted rate: each this many bytes of a body add a second to its time.
    pub(super) body_rate: u64,
    /// How far a body can be ahead of that rate, so that a fast start does not pay for a long stall.
    pub(super) body_lead: Duration,
    /// How long a client may take nothing of a response.
    pub(super) write: Duration,
}

/// The API as one connection sees it.
#[derive(Debug)]
pub(super) struct Requests {
    pub(super) router: Router,
    pub(super) limits: RequestLimits,
    pub(super) client: ClientWatch,
}

impl hyper::service::Service<Request<Incoming>> for Requests {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Either<Answering, std::future::Ready<Result<Response<Body>, Infallible>>>;

    fn call(&self, request: Request<Incoming>) -> Self::Future {
        if head_bytes(&request) > self.limits.head_bytes {
            let mut refusal = Response::new(Body::empty());
            *refusal.status_mut() = StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE;
            return Either::Right(std::future::ready(Ok(refusal)));
        }
        let mut request = request.map(|incoming| match incoming.is_end_stream() {
            true => Body::empty(),
            false => Body::new(Received::new(incoming, self.limits)),
        });
        request.extensions_mut().insert(self.client.clone());
        Either::Left(Answering {
            window_timeout: (request.version() == Version::HTTP_2).then_some(self.limits.write),
            // A router is always ready, so `poll_ready` is skipped.
            route: self.router.clone().call(request),
            in_progress: Some(self.client.activity.begin()),
        })
    }
}

/// Bytes of a request's head, about as they were sent. The parser bounds only its buffer, which may
/// be larger.
fn head_bytes<B>(request: &Request<B>) -> usize {
    let headers = request.headers().iter();
    let headers = headers.map(|(name, value)| name.as_str().len() + value.len() + 4);
    let path = request.uri().path_and_query();
    headers.sum::<usize>() + path.map_or(0, |path| path.as_str().len())
}

pin_project! {
    /// The future of a response.
    pub(super) struct Answering {
        #[pin]
        route: RouteFuture<Infallible>,
        in_progress: Option<InProgress>,
        window_timeout: Option<Duration>,
    }
}

impl Future for Answering {
    type Output = Result<Response<Body>, Infallible>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.project();
        let response = ready!(this.route.poll(cx))?;
        let mut in_progress = this.in_progress.take();
        let allowed = *this.window_timeout;
        if response.body().size_hint().exact().is_some() {
            return Poll::Ready(Ok(response.map(|body| window::limit(body, allowed))));
        }
        // A stream is a request in progress until its end.
        if let Some(in_progress) = &mut in_progress {
            in_progress.streams();
        }
        Poll::Ready(Ok(response.map(|body| {
            let body = Body::new(body.map_frame(move |frame| {
                let _held = &in_progress;
                frame
            }));
            window::limit(body, allowed)
        })))
    }
}

/// A request body with a deadline. A body that arrived together with its head needs no timer.
#[derive(Debug)]
struct Received {
    incoming: Incoming,
    limits: RequestLimits,
    deadline: Instant,
    /// Since when the node has not polled the body, for example while it waits for memory. That time does not count
    /// against the client.
    unasked_since: Option<Instant>,
    bytes: u64,
    timeout: Option<Pin<Box<Sleep>>>,
}

impl Received {
    fn new(incoming: Incoming, limits: RequestLimits) -> Self {
        Self {
            incoming,
            limits,
            deadline: Instant::now() + limits.body,
            unasked_since: None,
            bytes: 0,
            timeout: None,
        }
    }

    fn earn(&mut self, bytes: u64) {
        self.bytes += bytes;
        let earned = bytes.saturating_mul(1_000_000) / self.limits.body_rate.max(1);
        let latest = Instant::now() + self.limits.body_lead;
        self.deadline = latest.min(self.deadline + Duration::from_micros(earned));
    }
}

impl hyper::body::Body for Received {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, io::Error>>> {
        if let Some(since) = self.unasked_since.take() {
            self.deadline += since.elapsed();
        }
        if let Poll::Ready(frame) = Pin::new(&mut self.incoming).poll_frame(cx) {
            if let Some(Ok(frame)) = &frame {
                self.earn(frame.data_ref().map_or(0, Bytes::len) as u64);
            }
            self.unasked_since =
                crane_actors::memory::is_large(self.bytes as usize).then(Instant::now);
            return Poll::Ready(frame.map(|frame| frame.map_err(io::Error::other)));
        }
        let deadline = self.deadline;
        let timeout = self
            .timeout
            .get_or_insert_with(|| Box::pin(sleep_until(deadline)));
        if timeout.deadline() != deadline {
            timeout.as_mut().reset(deadline);
        }
        ready!(timeout.as_mut().poll(cx));
        Poll::Ready(Some(Err(io::ErrorKind::TimedOut.into())))
    }

    fn is_end_stream(&self) -> bool {
        self.incoming.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.incoming.size_hint()
    }
}
