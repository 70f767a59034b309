//! Buffers the response to one proxied request in memory, where any number of readers can follow it as it arrives.
//!
//! ```text
//!   provider ──> | shown ................ | held back |
//!                   ^ reader    ^ reader    shown once the outcome is durable
//! ```
//!
//! Nothing is queued for a reader, so a slow one costs no memory and never holds up the provider.

use std::sync::Arc;

use bytes::Bytes;
use crane_core::limits;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use super::messages::{Refusal, RefusalKind};
use crate::ports::wires::Headers;
use crate::support::memory::{Charge, Memory, is_large};

/// What comes before the body of a response.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResponseHead {
    /// Its status.
    pub status: u16,
    /// Its headers.
    pub headers: Headers,
}

/// What a reader gets at a time.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Chunk {
    /// The head, with the first chunk of a response that has one.
    pub head: Option<ResponseHead>,
    /// The next bytes of the body, which travel beside the JSON of a message between nodes.
    #[serde(skip)]
    pub bytes: Bytes,
    /// Set on the last chunk; an error if the response is not complete.
    pub end: Option<Result<(), Refusal>>,
}

/// A response. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct LiveResponse(Arc<watch::Sender<Buffer>>);

#[derive(Default)]
struct Buffer {
    head: Option<ResponseHead>,
    body: Vec<u8>,
    /// How much of the body readers may have.
    shown: usize,
    /// How the request has ended; readers do not know that yet.
    outcome: Option<Result<(), Refusal>>,
    end: Option<Result<(), Refusal>>,
    charge: Option<Charge>,
}

impl std::fmt::Debug for Buffer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} of {} bytes shown", self.shown, self.body.len())
    }
}

impl LiveResponse {
    /// A response that is complete.
    pub(crate) fn whole(head: ResponseHead, body: Vec<u8>, memory: &Memory) -> Self {
        Self(Arc::new(watch::Sender::new(Buffer {
            head: Some(head),
            shown: body.len(),
            charge: is_large(body.len()).then(|| memory.charge(body.len())),
            body,
            outcome: None,
            end: Some(Ok(())),
        })))
    }

    /// A stream that its provider broke off in an earlier attempt. What came before the break was not kept.
    pub(crate) fn broken_stream() -> Self {
        let response = Self::default();
        response.begin(ResponseHead {
            status: 200,
            headers: vec![("content-type".to_owned(), "text/event-stream".to_owned())],
        });
        response.end(|_| {
            Err(Refusal::new(
                RefusalKind::Provider,
                "the provider broke this answer off",
            ))
        });
        response
    }

    /// Changes what readers do not see yet.
    fn prepare(&self, change: impl FnOnce(&mut Buffer)) {
        self.0.send_if_modified(|buffer| {
            change(buffer);
            false
        });
    }

    pub(crate) fn begin(&self, head: ResponseHead) {
        self.prepare(|buffer| buffer.head = Some(head));
    }

    /// Adds bytes. Readers get them at once, unless they or earlier ones are held back.
    pub(crate) fn push(&self, bytes: &[u8], is_held: bool, memory: &Memory) {
        self.0.send_if_modified(|buffer| {
            let is_shown = !is_held && buffer.shown == buffer.body.len() && buffer.end.is_none();
            let before = buffer.body.capacity();
            buffer.body.extend_from_slice(bytes);
            let room = buffer.body.capacity();
            if room > before && is_large(room) {
                buffer.charge = Some(memory.charge(room));
            }
            if is_shown {
                buffer.shown = buffer.body.len();
            }
            is_shown
        });
    }

    /// Looks at all of the body so far.
    pub(crate) fn with_body<T>(&self, read: impl FnOnce(&[u8]) -> T) -> T {
        read(&self.0.borrow().body)
    }

    /// Notes how the request has ended.
    pub(crate) fn settle(&self, outcome: Result<(), Refusal>) {
        self.prepare(|buffer| buffer.outcome = Some(outcome));
    }

    /// Shows readers the outcome, which is now durable. If none was recorded, the request counts as cut off for the
    /// reason `otherwise`.
    pub(crate) fn release(&self, otherwise: RefusalKind) {
        self.end(|buffer| {
            buffer
                .outcome
                .take()
                .unwrap_or_else(|| Err(otherwise.into()))
        });
    }

    /// Ends the response without what is held back, unless it has ended.
    pub(crate) fn cut(&self, reason: RefusalKind) {
        self.end(|_| Err(reason.into()));
    }

    fn end(&self, outcome: impl FnOnce(&mut Buffer) -> Result<(), Refusal>) {
        self.0.send_if_modified(|buffer| {
            if buffer.end.is_some() {
                return false;
            }
            let end = outcome(buffer);
            if end.is_ok() {
                buffer.shown = buffer.body.len();
            }
            buffer.end = Some(end);
            true
        });
    }

    /// Waits for bytes behind the first `offset`, or for the end. Dropping the future loses nothing.
    pub async fn read(&self, offset: usize) -> Chunk {
        let mut changes = self.0.subscribe();
        let has_news = |buffer: &Buffer| buffer.shown > offset || buffer.end.is_some();
        let Ok(buffer) = changes.wait_for(has_news).await else {
            return Chunk::default();
        };
        let until = buffer
            .shown
            .min(offset.saturating_add(limits::PROXY_CHUNK_BYTES));
        Chunk {
            head: buffer.head.clone().filter(|_| offset == 0),
            bytes: Bytes::copy_from_slice(buffer.body.get(offset..until).unwrap_or_default()),
            end: buffer.end.clone().filter(|_| until == buffer.shown),
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    fn streaming() -> LiveResponse {
        let (live, memory) = (LiveResponse::default(), Memory::new(1 << 20));
        live.begin(ResponseHead::default());
        for (bytes, is_held) in [("one ", false), ("stop ", true), ("usage", false)] {
            live.push(bytes.as_bytes(), is_held, &memory);
        }
        live.settle(Ok(()));
        live
    }

    fn read(live: &LiveResponse, offset: usize) -> Option<Chunk> {
        live.read(offset).now_or_never()
    }

    #[test]
    fn holds_back_the_end_until_it_is_released() {
        let live = streaming();
        let first = read(&live, 0).unwrap();
        assert_eq!((&first.bytes[..], first.end), (&b"one "[..], None));
        assert_eq!(read(&live, 4), None);
        live.release(RefusalKind::Ended);
        live.cut(RefusalKind::Unavailable);
        let last = read(&live, 4).unwrap();
        assert_eq!(&last.bytes[..], b"stop usage");
        assert_eq!((last.head, last.end), (None, Some(Ok(()))));
    }

    #[test]
    fn never_shows_the_end_of_an_answer_that_is_not_durable() {
        let live = streaming();
        live.cut(RefusalKind::Unavailable);
        live.release(RefusalKind::Ended);
        let all = read(&live, 0).unwrap();
        assert_eq!(&all.bytes[..], b"one ");
        assert_eq!(all.end, Some(Err(RefusalKind::Unavailable.into())));
    }
}
