//! Counts large or streamed response bodies against the node's memory budget until the connection has sent them.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use axum::body::{Body, Bytes, HttpBody};
use axum::response::Response;
use crane_actors::Runtime;
use crane_actors::memory::clients::Transfer;
use crane_actors::memory::{Memory, is_large};
use hyper::body::{Frame, SizeHint};

use super::memory::may_be_large;

/// Wraps the body of a response, unless it is small and in one piece.
pub(in crate::api) fn prepare(response: Response, runtime: Option<&Runtime>) -> Response {
    if !may_be_large(response.body()) {
        return response;
    }
    response.map(|body| {
        let memory = runtime.map(Runtime::memory);
        let bytes = usize::try_from(body.size_hint().lower())
            .ok()
            .filter(|bytes| is_large(*bytes));
        Body::new(Outgoing {
            whole: memory
                .zip(bytes)
                .map(|(memory, bytes)| memory.unsent(bytes)),
            rest: Some(body),
            memory: memory.cloned(),
        })
    })
}

/// A body whose large parts count against the node's memory until the connection has taken them.
///
/// It is also fused. The compression layer polls a body again after its end to look for trailers, and most streams
/// panic when that happens.
struct Outgoing {
    rest: Option<Body>,
    memory: Option<Memory>,
    /// The memory charge for a body that is already complete, held until the connection asks for it.
    whole: Option<Transfer>,
}

/// A part that is counted until its last byte is written.
struct Charged {
    bytes: Bytes,
    _charge: Transfer,
}

impl AsRef<[u8]> for Charged {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Outgoing {
    fn count(&self, bytes: Bytes) -> Bytes {
        match self.memory.as_ref().filter(|_| is_large(bytes.len())) {
            Some(memory) => Bytes::from_owner(Charged {
                _charge: memory.unsent(bytes.len()),
                bytes,
            }),
            None => bytes,
        }
    }
}

impl HttpBody for Outgoing {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let _whole = self.whole.take();
        let Some(body) = &mut self.rest else {
            return Poll::Ready(None);
        };
        let frame = ready!(Pin::new(body).poll_frame(cx));
        if frame.is_none() {
            self.rest = None;
        }
        Poll::Ready(frame).map_ok(|frame| frame.map_data(|bytes| self.count(bytes)))
    }

    fn is_end_stream(&self) -> bool {
        self.rest.as_ref().is_none_or(Body::is_end_stream)
    }

    fn size_hint(&self) -> SizeHint {
        let rest = self.rest.as_ref();
        rest.map_or(SizeHint::with_exact(0), Body::size_hint)
    }
}
