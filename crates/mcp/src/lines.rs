//! Wraps the input of MCP's stdio transport, and replaces lone surrogates in each line of JSON, which `rmcp` cannot
//! parse.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use crane_core::json::replace_lone_surrogates;
use crane_core::limits;
use tokio::io::{AsyncBufRead, AsyncRead, BufReader, ReadBuf};

/// Lines of JSON without lone surrogates.
pub(crate) struct RepairedLines<R> {
    pipe: BufReader<R>,
    line: Vec<u8>,
    /// The bytes of the line that were passed on.
    passed: usize,
}

impl<R: AsyncRead> RepairedLines<R> {
    pub(crate) fn new(pipe: R) -> Self {
        Self {
            pipe: BufReader::new(pipe),
            line: Vec::new(),
            passed: 0,
        }
    }
}

impl<R: AsyncRead + Unpin> AsyncRead for RepairedLines<R> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Self { pipe, line, passed } = self.get_mut();
        while !line.ends_with(b"\n") && line.len() < limits::MCP_REPAIRED_BYTES {
            let bytes = ready!(Pin::new(&mut *pipe).poll_fill_buf(context))?;
            let Some(piece) = bytes.split_inclusive(|byte| *byte == b'\n').next() else {
                break;
            };
            line.extend_from_slice(piece);
            let length = piece.len();
            Pin::new(&mut *pipe).consume(length);
        }
        if *passed == 0 && line.ends_with(b"\n") {
            replace_lone_surrogates(line);
        }
        let end = line.len().min(*passed + buffer.remaining());
        buffer.put_slice(&line[*passed..end]);
        *passed = end;
        if end == line.len() {
            (*line, *passed) = (Vec::new(), 0);
        }
        Poll::Ready(Ok(()))
    }
}
