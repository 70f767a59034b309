//! The response with the content of a file, which a browser shows as a picture or saves, and never runs.

use std::io;
use std::ops::Range;

use axum::body::Body;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::Response;
use crane_actors::files::{FileRecord, Files};
use crane_actors::memory::clients;
use crane_store::files::CHUNK_BYTES;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use super::media;
use crate::api::http::error::ApiError;

/// What is escaped in `filename*`.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'.').remove(b'-').remove(b'_');

/// The whole file, or the range that the headers of the `request` ask for.
pub(super) async fn of(
    files: &Files,
    record: FileRecord,
    request: &HeaderMap,
) -> Result<Response, ApiError> {
    let size = record.size();
    let (mut head, mut range) = (Response::builder(), 0..size);
    if let Some(asked) = asked_range(request, size) {
        if asked.is_empty() {
            let head = head.status(StatusCode::RANGE_NOT_SATISFIABLE);
            let head = head.header(header::CONTENT_RANGE, format!("bytes */{size}"));
            return head.body(Body::empty()).map_err(ApiError::internal);
        }
        let sent = format!("bytes {}-{}/{size}", asked.start, asked.end - 1);
        head = head
            .status(StatusCode::PARTIAL_CONTENT)
            .header(header::CONTENT_RANGE, sent);
        range = asked;
    }
    let head = head
        .header(header::CONTENT_TYPE, media::served_as(&record.media_type))
        .header(header::CONTENT_LENGTH, range.end - range.start)
        .header(header::CONTENT_DISPOSITION, disposition(&record))
        .header(
            header::CONTENT_SECURITY_POLICY,
            "sandbox; default-src 'none'",
        )
        .header(header::X_CONTENT_TYPE_OPTIONS, "nosniff")
        .header(header::CACHE_CONTROL, "private, no-store")
        .header(header::ACCEPT_RANGES, "bytes");
    let file = record.id;
    // A download has one chunk in memory at a time.
    clients::room((range.end - range.start).min(CHUNK_BYTES as u64) as usize).await;
    let mut parts = Box::pin(files.stream(record, range));
    // The first chunk is read before the headers are sent, so that a failure gets an error status. A later failure can
    // only break the connection.
    let first = parts.next().await.transpose()?;
    let rest = parts.map_err(move |error| {
        tracing::warn!(%file, %error, "a download was cut short");
        io::Error::other("the node failed")
    });
    let body = Body::from_stream(stream::iter(first.map(Ok)).chain(rest));
    head.body(body).map_err(ApiError::internal)
}

/// The value of `Content-Disposition`. It has the name twice: in ASCII for old clients, and in full (RFC 6266).
fn disposition(record: &FileRecord) -> String {
    let kind = match media::is_shown(&record.media_type) {
        true => "inline",
        false => "attachment",
    };
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || " .-_".contains(letter);
    let plain = record.name.replace(|letter| !is_plain(letter), "_");
    let name = record.name.replace(['/', '\\'], "_");
    let full = utf8_percent_encode(&name, ESCAPED);
    format!("{kind}; filename=\"{plain}\"; filename*=UTF-8''{full}")
}

/// The one range of bytes that a request asks for, as far as the file has it. Any other `Range` is ignored.
fn asked_range(request: &HeaderMap, size: u64) -> Option<Range<u64>> {
    let given = request.get(header::RANGE)?.to_str().ok()?;
    let number = |text: &str| text.parse::<u64>().ok();
    match given.strip_prefix("bytes=")?.split_once('-')? {
        ("", last) => Some(size.saturating_sub(number(last)?)..size),
        (from, "") => Some(number(from)?..size),
        (from, to) => {
            let (from, to) = (number(from)?, number(to)?);
            (from <= to).then(|| from..to.saturating_add(1).min(size))
        }
    }
}
