//! Extracts the backend's process id that a server announces at login. A pooler invents that id, so if it equals the
//! real one, the connection has no pooler.
//!
//! tokio-postgres keeps the id only for requests to cancel a statement. So such a request is written to memory here,
//! and never sent.

use std::convert::Infallible;
use std::future::{Ready, ready};
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_postgres::Client;
use tokio_postgres::tls::{ChannelBinding, TlsConnect, TlsStream};

/// The announced id, unless the request has an unknown form.
pub(super) async fn process(client: &Client) -> Option<i32> {
    let mut written = Vec::new();
    let token = client.cancel_token();
    let request = token.cancel_query_raw(Recorder(&mut written), Unencrypted);
    request.await.ok()?;
    // The request ends with the id and a key, of four bytes each.
    let (before_key, _) = written.split_last_chunk::<4>()?;
    before_key.last_chunk().copied().map(i32::from_be_bytes)
}

/// A fake server that agrees to TLS, and records the bytes that it gets.
struct Recorder<'a>(&'a mut Vec<u8>);

/// A fake TLS handshake that does nothing.
struct Unencrypted;

impl<'a> TlsConnect<Recorder<'a>> for Unencrypted {
    type Stream = Recorder<'a>;
    type Error = Infallible;
    type Future = Ready<Result<Recorder<'a>, Infallible>>;

    fn connect(self, stream: Recorder<'a>) -> Self::Future {
        ready(Ok(stream))
    }
}

impl TlsStream for Recorder<'_> {
    fn channel_binding(&self) -> ChannelBinding {
        ChannelBinding::none()
    }
}

impl AsyncRead for Recorder<'_> {
    fn poll_read(
        self: Pin<&mut Self>,
        _: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if buffer.remaining() > 0 {
            buffer.put_slice(b"S");
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Recorder<'_> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.0.extend_from_slice(bytes);
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}
