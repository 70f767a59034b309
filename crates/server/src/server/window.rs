//! Enforces `write_timeout` for a single HTTP/2 response.
//!
//! A client that keeps a stream's flow-control window closed blocks no write on the socket, and hyper stops polling
//! that body. So a separate task owns the body, and drops it when the time is over. The other streams of the connection
//! go on.

use std::io;
use std::time::Duration;

use axum::body::{Body, Bytes, HttpBody as _};
use crane_core::limits;
use futures_util::{StreamExt as _, stream};
use tokio::sync::mpsc;

/// The size of the pieces, each of which the client has to accept within the timeout.
const PIECE: usize = 32 << 10;

/// A body that fails once its client has taken nothing for the `allowed` time. A small one stays as it is.
pub(super) fn limit(body: Body, allowed: Option<Duration>) -> Body {
    let is_large = |most: u64| most > limits::UNCOUNTED_BYTES as u64;
    let Some(allowed) = allowed.filter(|_| body.size_hint().upper().is_none_or(is_large)) else {
        return body;
    };
    let (sender, mut pieces) = mpsc::channel::<Option<Bytes>>(limits::WINDOW_PIECES);
    #[allow(
        clippy::disallowed_methods,
        reason = "it ends with its response, which a panic cuts short"
    )]
    tokio::spawn(async move {
        tokio::select! {
            biased;
            () = sender.closed() => {}
            _ = hand_over(body, &sender, allowed) => {}
        }
    });
    Body::from_stream(stream::poll_fn(move |cx| {
        pieces.poll_recv(cx).map(|sent| match sent {
            Some(piece) => piece.map(Ok),
            None => Some(Err(io::Error::other("the response was cut short"))),
        })
    }))
}

/// Sends the pieces of a body, and then `None` if it is complete.
async fn hand_over(body: Body, to: &mpsc::Sender<Option<Bytes>>, allowed: Duration) -> Option<()> {
    let mut parts = body.into_data_stream();
    while let Some(part) = parts.next().await {
        let part = part.ok()?;
        for piece in part.chunks(PIECE) {
            // A slice would keep the whole part in memory.
            let piece = Bytes::copy_from_slice(piece);
            to.send_timeout(Some(piece), allowed).await.ok()?;
        }
    }
    to.send_timeout(None, allowed).await.ok()
}
