//! Ends a stream of events when the token of its reader expires. The reader resumes with a new one.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::body::{Body, Bytes, HttpBody};
use axum::http::header::{CONTENT_DISPOSITION, CONTENT_TYPE};
use axum::response::Response;
use hyper::body::Frame;
use tokio::time::{Sleep, sleep};

/// If the response is an event stream, ends it after the time that `left` returns.
pub(in crate::api) fn limit(response: Response, left: impl FnOnce() -> Duration) -> Response {
    let headers = response.headers();
    let media_type = headers.get(CONTENT_TYPE);
    let is_stream =
        media_type.is_some_and(|given| given.as_bytes().starts_with(b"text/event-stream"));
    // A downloaded file may have any content type, even that of an event stream.
    if !is_stream || headers.contains_key(CONTENT_DISPOSITION) {
        return response;
    }
    response.map(|body| {
        Body::new(Expiring {
            body,
            expiry: Box::pin(sleep(left())),
            last: *BETWEEN_EVENTS,
        })
    })
}

const BETWEEN_EVENTS: &[u8; 2] = b"\n\n";

struct Expiring {
    body: Body,
    expiry: Pin<Box<Sleep>>,
    /// The last bytes that were sent.
    last: [u8; 2],
}

impl HttpBody for Expiring {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        // The expiry is checked first, since a busy stream always has more data ready.
        if self.last == *BETWEEN_EVENTS && self.expiry.as_mut().poll(cx).is_ready() {
            return Poll::Ready(None);
        }
        let frame = ready!(Pin::new(&mut self.body).poll_frame(cx));
        if let Some(Ok(frame)) = &frame
            && let Some(bytes) = frame.data_ref()
        {
            for byte in &bytes[bytes.len().saturating_sub(2)..] {
                self.last = [self.last[1], *byte];
            }
        }
        Poll::Ready(frame)
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use futures_util::{StreamExt, stream};

    use super::*;

    /// What is left of three events, each in two parts that take ten seconds, when the token lasts `seconds`.
    async fn received(media_type: &str, seconds: u64) -> Bytes {
        let parts = ["data: 1\n", "\n", "data", ": 2\n\n", "data: 3", "\n\n"];
        let parts = stream::iter(parts).then(|part| async move {
            sleep(Duration::from_secs(10)).await;
            Ok::<_, Infallible>(part)
        });
        let response = Response::builder().header(CONTENT_TYPE, media_type);
        let response = response.body(Body::from_stream(parts)).unwrap();
        let body = limit(response, || Duration::from_secs(seconds)).into_body();
        axum::body::to_bytes(body, 100).await.unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn a_stream_ends_between_two_events_and_other_responses_go_on() {
        let (stream, all) = ("text/event-stream", "data: 1\n\ndata: 2\n\ndata: 3\n\n");
        assert_eq!(received(stream, 5).await, "");
        assert_eq!(received(stream, 15).await, "data: 1\n\n");
        assert_eq!(received(stream, 25).await, "data: 1\n\n");
        assert_eq!(received(stream, 35).await, "data: 1\n\ndata: 2\n\n");
        assert_eq!(received(stream, 100).await, all);
        assert_eq!(received("text/plain", 5).await, all);
    }
}
