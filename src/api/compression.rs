//! Responses are compressed for clients that accept gzip. Event streams are not: each event has to leave at once.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use axum::body::{Body, Bytes};
use axum::extract::Request;
use axum::http::header::ACCEPT_ENCODING;
use axum::response::Response;
use crane_core::limits;
use hyper::body::{Frame, SizeHint};
use tower_http::CompressionLevel;
use tower_http::compression::predicate::{NotForContentType, SizeAbove};
use tower_http::compression::{CompressionLayer, Predicate};

/// The layer around all routes. It uses the fastest level, since it runs on the threads that execute runs.
pub(super) fn layer() -> CompressionLayer<impl Predicate + Send + Sync> {
    let is_worth_it = SizeAbove::new(limits::UNCOMPRESSED_BYTES + 1).and(NotForContentType::SSE);
    CompressionLayer::new()
        .quality(CompressionLevel::Fastest)
        .compress_when(is_worth_it)
}

/// Ignores that a client refuses plain responses. The layer would report 406 after the request has had its effect.
pub(super) fn accept_plain(mut request: Request) -> Request {
    let given = request.headers().get_all(ACCEPT_ENCODING);
    if given.iter().any(|value| value.as_bytes().contains(&b';')) {
        let mut encodings = given
            .iter()
            .filter_map(|value| value.to_str().ok())
            .flat_map(|value| value.split(','));
        let gzip = encodings.find(|one| one.to_ascii_lowercase().contains("gzip"));
        match gzip.and_then(|gzip| gzip.trim().parse().ok()) {
            Some(gzip) => request.headers_mut().insert(ACCEPT_ENCODING, gzip),
            None => request.headers_mut().remove(ACCEPT_ENCODING),
        };
    }
    request
}

/// Prepares a response for the layer, which polls a body again after its end to look for trailers. Most streams
/// panic when that happens.
pub(super) fn fuse(response: Response) -> Response<Fused> {
    response.map(|body| Fused(Some(body)))
}

/// A body that keeps reporting its end.
#[derive(Debug)]
pub(super) struct Fused(Option<Body>);

impl hyper::body::Body for Fused {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let Some(body) = &mut self.0 else {
            return Poll::Ready(None);
        };
        let frame = ready!(Pin::new(body).poll_frame(context));
        if frame.is_none() {
            self.0 = None;
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.0.as_ref().is_none_or(Body::is_end_stream)
    }

    fn size_hint(&self) -> SizeHint {
        let rest = self.0.as_ref();
        rest.map_or(SizeHint::with_exact(0), Body::size_hint)
    }
}
