//! Turns the response into the output of the call, or into its error.

use std::time::Duration;

use crane_actors::memory::is_large;
use crane_actors::tool::{CallContext, Downloaded, Outcome, Usage};
use crane_core::tool::{ErrorKind, ToolError};
use crane_core::{Json, Timestamp};
use reqwest::header::{
    CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE, DATE, HeaderMap, HeaderValue, RETRY_AFTER,
};
use reqwest::{Response, StatusCode};
use serde_json::{Map, Value};

use super::body::{self, Body, Room};
use super::content::{self, MediaType};
use super::request::Request;

/// How much of the body of an error response is read, in bytes ...
const ERROR_BODY_BYTES: usize = 4_096;
/// ... and how much of it the message quotes, in characters.
const ERROR_BODY_CHARS: usize = 200;

/// What the configuration allows a response.
#[derive(Clone, Copy, Debug)]
pub(super) struct Bounds {
    /// Largest body, decoded, in bytes.
    pub(super) body_bytes: usize,
    /// Longest wait that a Retry-After header may ask for.
    pub(super) retry_after: Duration,
}

/// Reads the response to its end.
pub(super) async fn read(
    request: &Request,
    mut response: Response,
    bounds: Bounds,
    context: &CallContext,
    room: &Room,
) -> Result<Downloaded, ToolError> {
    let status = response.status();
    if !request.succeeds_with(status) {
        let body = body::receive(request, &mut response, ERROR_BODY_BYTES, room).await;
        let excerpt = excerpt(
            &media_type(response.headers()),
            &body.unwrap_or_default(),
            context,
        );
        let wait =
            retry_after(response.headers(), context.now).map(|wait| wait.min(bounds.retry_after));
        return Err(unexpected(request, status, &excerpt, wait));
    }
    let limit = bounds.body_bytes;
    let body = body::receive(request, &mut response, limit, room).await?;
    if !body.is_complete {
        let name = request.name();
        return Err(ToolError::new(
            ErrorKind::Limit,
            format!("the response to {name} is larger than {limit} bytes"),
        ));
    }
    let usage = Usage {
        request_bytes: request.body.as_ref().map_or(0, String::len) as u64,
        response_bytes: body.received,
    };
    let kind = media_type(response.headers());
    let headers = headers(response.headers(), body.is_decoded);
    // Put the fields that people look for first.
    let mut output = Map::new();
    output.insert("status".to_owned(), status.as_u16().into());
    if is_large(body.bytes.len()) {
        let start = format!(r#"{{"status":{},"json":"#, status.as_u16());
        let end = format!(r#","headers":{headers}}}"#);
        if let Some(text) = content::json_between(&start, &kind, &body.bytes, &end) {
            return Ok(Downloaded::Text(Json::from_string(text), usage));
        }
        content::add_body(&mut output, &kind, &body.bytes);
    } else {
        content::add_to(&mut output, &kind, &body.bytes);
    }
    output.insert("headers".to_owned(), headers);
    let output = Value::Object(output);
    Ok(Downloaded::Parsed(Outcome::Done { output, usage }))
}

/// Whether the service has carried out a request that changes something. 302 and 303 point to the result of a form.
pub(super) fn shows_effect(request: &Request, status: StatusCode) -> bool {
    !request.method.is_safe()
        && (status.is_success() || matches!(status, StatusCode::FOUND | StatusCode::SEE_OTHER))
}

/// Adjusts the error of a call that failed after its request took effect, so that the error's kind does not imply that
/// nothing happened.
pub(super) fn after_effect(error: ToolError) -> ToolError {
    match error.kind {
        ErrorKind::Limit | ErrorKind::Timeout => error,
        kind if kind.is_retryable() => ToolError {
            kind: ErrorKind::Disconnected,
            ..error
        },
        _ => ToolError::invalid_output(error),
    }
}

fn media_type(headers: &HeaderMap) -> MediaType {
    headers
        .get(CONTENT_TYPE)
        .and_then(|value| value.to_str().ok())
        .map(MediaType::read)
        .unwrap_or_default()
}

/// The beginning of the body of an error response, on one line; empty when it is not text.
fn excerpt(kind: &MediaType, body: &Body, context: &CallContext) -> String {
    let text = context.mask(content::beginning(kind, &body.bytes).into());
    let text = text.as_str().unwrap_or_default();
    let words: Vec<&str> = text.split_whitespace().collect();
    words.join(" ").chars().take(ERROR_BODY_CHARS).collect()
}

/// The error for an unexpected status.
fn unexpected(
    request: &Request,
    status: StatusCode,
    excerpt: &str,
    retry_after: Option<Duration>,
) -> ToolError {
    let mut message = format!("{} returned {status}", request.name());
    if !excerpt.is_empty() {
        message = format!("{message}: {excerpt}");
    }
    if !may_pass(status) {
        return ToolError::permanent(message);
    }
    // A server that sends 429 with Retry-After is healthy, and only limits the rate.
    let kind = match retry_after {
        Some(_) if status == StatusCode::TOO_MANY_REQUESTS => ErrorKind::RateLimited,
        // The service behind the gateway may have carried the request out.
        _ if status == StatusCode::GATEWAY_TIMEOUT => ErrorKind::Disconnected,
        Some(_) | None => ErrorKind::Transient,
    };
    ToolError {
        retry_after,
        ..ToolError::new(kind, message)
    }
}

/// Whether another attempt may succeed. "Not implemented" (501) and "version not supported" (505)
/// do not change with time, unlike the other errors of servers.
fn may_pass(status: StatusCode) -> bool {
    match status.as_u16() {
        408 | 425 | 429 => true,
        501 | 505 => false,
        code => code >= 500,
    }
}

/// How long the server asks to wait (RFC 9110 section 10.2.3): seconds, or a date, which is
/// compared with the server's own clock if there is a Date header.
pub(super) fn retry_after(headers: &HeaderMap, now: Timestamp) -> Option<Duration> {
    let given = headers.get(RETRY_AFTER)?.to_str().ok()?.trim();
    if !given.is_empty() && given.bytes().all(|b| b.is_ascii_digit()) {
        // A number too large for 64 bits means "very long".
        return Some(Duration::from_secs(given.parse().unwrap_or(u64::MAX)));
    }
    let server_now = headers
        .get(DATE)
        .and_then(|date| http_date(date.to_str().ok()?));
    Some(http_date(given)?.since(server_now.unwrap_or(now)))
}

/// An IMF-fixdate, such as `Sun, 06 Nov 1994 08:49:37 GMT`, which is also an RFC 2822 date.
fn http_date(text: &str) -> Option<Timestamp> {
    let zoned = jiff::fmt::rfc2822::parse(text).ok()?;
    Some(Timestamp(zoned.timestamp().as_microsecond()))
}

/// The headers by name in lower case; a repeated one is a list. Of a decoded body, those that
/// describe its compressed form are left out.
fn headers(headers: &HeaderMap, is_decoded: bool) -> Value {
    let mut output = Map::new();
    for name in headers.keys() {
        if is_decoded && [CONTENT_ENCODING, CONTENT_LENGTH].contains(name) {
            continue;
        }
        let mut values: Vec<Value> = headers.get_all(name).iter().map(header).collect();
        let value = match values.len() {
            1 => values.remove(0),
            _ => Value::Array(values),
        };
        output.insert(name.as_str().to_owned(), value);
    }
    Value::Object(output)
}

/// The value of a header, which is Latin-1 unless it is UTF-8.
fn header(value: &HeaderValue) -> Value {
    let bytes = value.as_bytes();
    match std::str::from_utf8(bytes) {
        Ok(text) => text.into(),
        Err(_) => encoding_rs::mem::decode_latin1(bytes).into(),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    fn wait(given: &str, date: Option<&str>) -> Option<u64> {
        let mut headers = HeaderMap::new();
        headers.insert(RETRY_AFTER, given.parse().unwrap());
        if let Some(date) = date {
            headers.insert(DATE, date.parse().unwrap());
        }
        // Sun, 06 Nov 1994 08:49:37 GMT
        let now = Timestamp(784_111_777_000_000);
        retry_after(&headers, now).map(|wait| wait.as_secs())
    }

    #[test]
    fn retry_after_is_read_as_seconds_or_as_a_date() {
        let date = "Sun, 06 Nov 1994 08:50:37 GMT";
        assert_eq!(wait("7", None), Some(7));
        assert_eq!(wait("0", None), Some(0));
        assert_eq!(wait(date, None), Some(60));
        assert_eq!(wait(date, Some("Sun, 06 Nov 1994 08:50:27 GMT")), Some(10));
        assert_eq!(wait(date, Some("Mon, 07 Nov 1994 08:50:27 GMT")), Some(0));
        assert_eq!(wait("Sun, 06 Nov 1994 08:49:00 GMT", None), Some(0));
        assert_eq!(wait("99999999999999999999999", None), Some(u64::MAX));
        assert_eq!(wait("Sun, 06 Nov 2094 08:49:37 GMT", None), None);
        assert_eq!(wait("Mon, 07 Nov 1994 08:49:37 GMT", None), Some(86_400));
        for nonsense in ["soon", "-1", "1.5", "", "tomorrow"] {
            assert_eq!(wait(nonsense, None), None, "{nonsense}");
        }
    }

    #[test]
    fn retries_only_what_may_pass() {
        let retried: Vec<u16> = (100..=599)
            .filter(|code| may_pass(StatusCode::from_u16(*code).unwrap()))
            .collect();
        let servers = (500..=599).filter(|code| ![501, 505].contains(code));
        let wanted: Vec<u16> = [408, 425, 429].into_iter().chain(servers).collect();
        assert_eq!(retried, wanted);
    }

    #[test]
    fn lists_repeated_headers_and_reads_latin_1() {
        let mut given = HeaderMap::new();
        for (name, value) in [
            (
                "set-cookie",
                &b"a=1; Expires=Wed, 09 Jun 2027 10:18:14 GMT"[..],
            ),
            ("set-cookie", b"b=2"),
            ("x-name", b"caf\xe9"),
            ("content-encoding", b"gzip"),
            ("content-length", b"7"),
        ] {
            let name = reqwest::header::HeaderName::from_bytes(name.as_bytes()).unwrap();
            given.append(name, HeaderValue::from_bytes(value).unwrap());
        }
        let cookies = serde_json::json!(["a=1; Expires=Wed, 09 Jun 2027 10:18:14 GMT", "b=2"]);
        let output = headers(&given, true);
        assert_eq!(output["set-cookie"], cookies);
        assert_eq!(output["x-name"], "café");
        assert_eq!(
            output
                .get("content-encoding")
                .or(output.get("content-length")),
            None
        );
        assert_eq!(headers(&given, false)["content-encoding"], "gzip");
    }
}
