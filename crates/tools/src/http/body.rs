//! Receives the body of an HTTP response and decompresses it (gzip, deflate), within a size limit. Before a large body
//! is buffered, it waits for a reservation in the node's memory budget.

use std::io::{self, Read};
use std::time::Duration;

use crane_actors::memory::{COPIES, Hold, is_large};
use crane_core::limits::UNCOUNTED_BYTES;
use crane_core::tool::{ErrorKind, ToolError};
use flate2::read::{DeflateDecoder, MultiGzDecoder, ZlibDecoder};
use reqwest::Response;
use reqwest::header::{CONTENT_ENCODING, HeaderMap};

use super::request::Request;

/// How much larger than its content a compressed body may be, for headers and blocks that did not shrink.
const OVERHEAD_BYTES: usize = 64 << 10;

/// More codings than this, one inside the other, are not undone.
const CODINGS: usize = 3;

/// A way to compress a body (RFC 9110 section 8.4.1).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Coding {
    Gzip,
    Deflate,
}

/// A body, or the beginning of one.
#[derive(Debug, Default)]
pub(super) struct Body {
    pub(super) bytes: Vec<u8>,
    /// Bytes received, before decoding.
    pub(super) received: u64,
    /// Whether these are all bytes.
    pub(super) is_complete: bool,
    /// Whether the codings of the body were undone, so that its headers no longer describe it.
    pub(super) is_decoded: bool,
}

/// The memory reserved for a response: the part of the call's reservation (`Hold`) beyond its input.
#[derive(Debug)]
pub(super) struct Room {
    hold: Hold,
    input_bytes: usize,
}

impl Room {
    pub(super) fn behind(hold: Hold) -> Self {
        let input_bytes = hold.bytes();
        Self { hold, input_bytes }
    }

    pub(super) fn waited(&self) -> Duration {
        self.hold.waited()
    }

    /// For a large body, waits until memory for `length` bytes is reserved, and grows the buffer.
    async fn make(&self, buffer: &mut Vec<u8>, length: usize) {
        if is_large(length) {
            self.hold.cover(self.input_bytes + COPIES * length).await;
            buffer.reserve_exact(length.saturating_sub(buffer.len()));
        }
    }
}

/// Receives the body and decodes it, up to `limit` bytes.
pub(super) async fn receive(
    request: &Request,
    response: &mut Response,
    limit: usize,
    memory: &Room,
) -> Result<Body, ToolError> {
    let codings = codings(response.headers());
    let longest = match &codings {
        Some(codings) if !codings.is_empty() => limit + OVERHEAD_BYTES,
        Some(_) | None => limit,
    };
    let mut body = Body {
        is_complete: true,
        ..Body::default()
    };
    let announced = response
        .content_length()
        .and_then(|bytes| usize::try_from(bytes).ok());
    while let Some(chunk) = response
        .chunk()
        .await
        .map_err(|error| super::failed(request, &error))?
    {
        let length = body.bytes.len() + chunk.len();
        if is_large(length) {
            let expected = announced.unwrap_or(length.next_power_of_two());
            memory.make(&mut body.bytes, expected.min(longest)).await;
        }
        let room = longest - body.bytes.len();
        if chunk.len() > room {
            body.bytes.extend_from_slice(&chunk[..room]);
            body.is_complete = false;
            break;
        }
        body.bytes.extend_from_slice(&chunk);
    }
    let received = body.bytes.len() as u64;
    for coding in codings.into_iter().flatten().rev() {
        if body.bytes.is_empty() {
            break;
        }
        body = decode(coding, &body, limit, memory)
            .await
            .map_err(|error| damaged(request, coding, &error))?;
    }
    body.received = received;
    Ok(body)
}

/// The codings in the order in which they were applied; `None` when one of them is unknown.
fn codings(headers: &HeaderMap) -> Option<Vec<Coding>> {
    let mut codings = Vec::new();
    for header in headers.get_all(CONTENT_ENCODING) {
        for name in header.to_str().ok()?.split(',') {
            codings.push(match name.trim().to_ascii_lowercase().as_str() {
                "" | "identity" => continue,
                "gzip" | "x-gzip" => Coding::Gzip,
                "deflate" => Coding::Deflate,
                _ => return None,
            });
        }
    }
    (codings.len() <= CODINGS).then_some(codings)
}

async fn decode(coding: Coding, body: &Body, limit: usize, memory: &Room) -> io::Result<Body> {
    let input = body.bytes.as_slice();
    let mut bytes = Vec::new();
    let mut decoder: Box<dyn Read + Send> = match coding {
        Coding::Gzip => Box::new(MultiGzDecoder::new(input)),
        Coding::Deflate if is_zlib(input) => Box::new(ZlibDecoder::new(input)),
        Coding::Deflate => Box::new(DeflateDecoder::new(input)),
    };
    // One byte over the limit shows that there is more.
    let mut length = UNCOUNTED_BYTES.min(limit + 1);
    let result = loop {
        memory.make(&mut bytes, length).await;
        let wanted = (length - bytes.len()) as u64;
        let result = decoder.by_ref().take(wanted).read_to_end(&mut bytes);
        if result.is_err() || bytes.len() < length || length > limit {
            break result;
        }
        length = (2 * length).min(limit + 1);
    };
    match result {
        Ok(_) => {}
        // The end is missing because it was not read.
        Err(_) if !body.is_complete => {}
        Err(error) => return Err(error),
    }
    let is_complete = body.is_complete && bytes.len() <= limit;
    bytes.truncate(limit);
    Ok(Body {
        bytes,
        is_complete,
        is_decoded: true,
        ..Body::default()
    })
}

/// Whether the data begins with a zlib header (RFC 1950): "deflate" means zlib, but some servers
/// send the bare stream.
fn is_zlib(input: &[u8]) -> bool {
    match input {
        [method, flags, ..] => {
            method & 0x0f == 8 && u16::from_be_bytes([*method, *flags]).is_multiple_of(31)
        }
        _ => false,
    }
}

/// The error for a body that cannot be decompressed. It is transient only if the body ended too early, since a retry
/// may get all of it.
fn damaged(request: &Request, coding: Coding, error: &io::Error) -> ToolError {
    let kind = match error.kind() {
        io::ErrorKind::UnexpectedEof => ErrorKind::Transient,
        _ => ErrorKind::Permanent,
    };
    let coding = match coding {
        Coding::Gzip => "gzip",
        Coding::Deflate => "deflate",
    };
    let name = request.name();
    ToolError::new(
        kind,
        format!("the response to {name} is not valid {coding}: {error}"),
    )
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    fn read(values: &[&str]) -> Option<Vec<Coding>> {
        let mut headers = HeaderMap::new();
        for value in values {
            headers.append(CONTENT_ENCODING, value.parse().unwrap());
        }
        codings(&headers)
    }

    #[test]
    fn reads_codings_in_order() {
        use Coding::{Deflate, Gzip};
        assert_eq!(read(&[]), Some(vec![]));
        assert_eq!(read(&["identity"]), Some(vec![]));
        assert_eq!(read(&["X-GZIP"]), Some(vec![Gzip]));
        assert_eq!(read(&["deflate, gzip"]), Some(vec![Deflate, Gzip]));
        assert_eq!(read(&["deflate", "gzip"]), Some(vec![Deflate, Gzip]));
        assert_eq!(read(&["gzip, br"]), None);
        assert_eq!(read(&["gzip, gzip, gzip, gzip"]), None);
    }
}
