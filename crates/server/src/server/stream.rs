//! Wraps a connection's socket to record blocked writes, to notice a client that leaves an event stream, and to linger
//! before it closes.
//!
//! A client may close its side after the request and still read the response, so HTTP/1.1 does not watch for the end of
//! input while it answers. A client that leaves an event stream looks the same. During such a stream this wrapper
//! treats the end of input as a disconnect, since no client reads a stream half-closed.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::BytesMut;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep, sleep};

use super::activity::Activity;

/// How long input is still read from a client after its last response.
const LINGER: Duration = Duration::from_secs(5);
/// How long it may pause in that time.
const LINGER_PAUSE: Duration = Duration::from_secs(1);

/// The bytes of a connection, plain or through TLS.
#[derive(Debug)]
pub(super) struct Stream<T> {
    inner: T,
    activity: Arc<Activity>,
    /// Bytes that arrived while a stream was being sent, kept for the next read.
    ahead: BytesMut,
    /// From the end of the last answer on: when to stop listening.
    linger: Option<(Instant, Pin<Box<Sleep>>)>,
}

impl<T> Stream<T> {
    pub(super) fn new(inner: T, activity: Arc<Activity>) -> Self {
        Self {
            inner,
            activity,
            ahead: BytesMut::new(),
            linger: None,
        }
    }

    fn wrote<R>(&self, written: Poll<R>) -> Poll<R> {
        self.activity.wrote(written.is_ready());
        written
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for Stream<T> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if !self.ahead.is_empty() {
            let length = self.ahead.len().min(buffer.remaining());
            buffer.put_slice(&self.ahead.split_to(length));
            return Poll::Ready(Ok(()));
        }
        Pin::new(&mut self.inner).poll_read(cx, buffer)
    }
}

impl<T: AsyncRead + Unpin> Stream<T> {
    /// Fails if the client disconnected while a stream is being sent.
    fn check_reader(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        if !self.activity.is_streaming() || !self.ahead.is_empty() {
            return Ok(());
        }
        let mut bytes = [0; 1 << 10];
        let mut buffer = ReadBuf::new(&mut bytes);
        if let Poll::Ready(read) = Pin::new(&mut self.inner).poll_read(cx, &mut buffer) {
            read?;
            if buffer.filled().is_empty() {
                return Err(io::ErrorKind::ConnectionReset.into());
            }
            self.ahead.extend_from_slice(buffer.filled());
            // HTTP/2 reads while it writes, so wake the task to pick these bytes up.
            cx.waker().wake_by_ref();
        }
        Ok(())
    }
}

impl<T: AsyncRead + AsyncWrite + Unpin> AsyncWrite for Stream<T> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.inner).poll_write(cx, bytes);
        self.wrote(written)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.inner).poll_write_vectored(cx, slices);
        self.wrote(written)
    }

    fn is_write_vectored(&self) -> bool {
        self.inner.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.check_reader(cx)?;
        let flushed = Pin::new(&mut self.inner).poll_flush(cx);
        self.wrote(flushed)
    }

    /// Shuts down the write side, and then reads from the client for a moment. Closing a socket with unread bytes
    /// resets the connection, and the client would lose a response that refused its body or head unread.
    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Self { inner, linger, .. } = &mut *self;
        let (end, pause) = match linger {
            Some(linger) => linger,
            None => {
                ready!(Pin::new(&mut *inner).poll_shutdown(cx))?;
                let pause = Box::pin(sleep(LINGER_PAUSE));
                linger.insert((Instant::now() + LINGER, pause))
            }
        };
        let mut waste = [0; 4 << 10];
        loop {
            let mut waste = ReadBuf::new(&mut waste);
            match Pin::new(&mut *inner).poll_read(cx, &mut waste) {
                Poll::Ready(Ok(())) if !waste.filled().is_empty() && Instant::now() < *end => {
                    pause.as_mut().reset(Instant::now() + LINGER_PAUSE);
                }
                // The client has ended, too, or is gone, which is as good.
                Poll::Ready(_) => return Poll::Ready(Ok(())),
                Poll::Pending => return pause.as_mut().poll(cx).map(Ok),
            }
        }
    }
}
