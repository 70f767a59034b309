//! The bytes of a connection, with a note of blocked writes and a patient end.
//!
//! **The end of what a client sends** is not the end of its interest: it may close its side after the
//! request and read on, so HTTP/1.1 does not look for that end while it answers. A client that leaves a
//! stream of events looks the same; there the end is looked for here, since nobody reads half of a stream.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::BytesMut;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep, sleep};

use super::activity::Activity;

/// How long a client that is still sending is listened to after its answer.
const LINGER: Duration = Duration::from_secs(5);
/// How long it may pause in that time.
const LINGER_PAUSE: Duration = Duration::from_secs(1);

/// The bytes of a connection, plain or through TLS.
#[derive(Debug)]
pub(super) struct Stream<T> {
    inner: T,
    activity: Arc<Activity>,
    /// What came while a stream was sent.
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
    /// Fails when the client has left a stream.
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
            // HTTP/2 reads while it writes.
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

    /// Ends this side, and then listens to the client for a moment. A socket that is closed with
    /// bytes unread resets the connection, and the client would lose the answer that refuses a body or
    /// a head before it was read.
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
