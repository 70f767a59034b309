//! The response of a collector: how many spans it has rejected and why, and when to try again.

use std::time::{Duration, SystemTime};

use crane_core::limits;
use prost::Message;
use reqwest::StatusCode;
use reqwest::header::{CONTENT_TYPE, DATE, HeaderMap, HeaderName, RETRY_AFTER};

use crate::otlp::{ExportTraceServiceResponse, RpcStatus};

/// What has become of a request.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// The collector has taken all spans.
    Accepted,
    /// It has rejected some spans for good, or none and only warns.
    Partial { rejected: u64, message: String },
    /// It has taken none.
    Failed {
        reason: String,
        /// The shortest pause before the request is repeated; `None` if it must not be.
        retry_after: Option<Duration>,
    },
}

impl Outcome {
    /// Reads a response that has arrived at `now`.
    pub(crate) fn of(
        status: StatusCode,
        headers: &HeaderMap,
        body: &[u8],
        now: SystemTime,
    ) -> Self {
        if status.is_success() {
            let response = ExportTraceServiceResponse::decode(body).unwrap_or_default();
            let partial = response.partial_success.unwrap_or_default();
            return match u64::try_from(partial.rejected_spans).unwrap_or(0) {
                0 if partial.error_message.is_empty() => Self::Accepted,
                rejected => Self::Partial {
                    rejected,
                    message: partial.error_message,
                },
            };
        }
        // OTLP allows a repeat after these statuses only.
        let may_pass = matches!(status.as_u16(), 429 | 502..=504);
        let wanted = retry_after(headers, now).unwrap_or_default();
        Self::Failed {
            reason: match message(headers, body).trim() {
                "" => format!("HTTP {status}"),
                message => format!("HTTP {status}: {message}"),
            },
            retry_after: may_pass.then(|| wanted.min(limits::COLLECTOR_RETRY_AFTER_MAX)),
        }
    }
}

fn header(headers: &HeaderMap, name: HeaderName) -> Option<&str> {
    Some(headers.get(name)?.to_str().ok()?.trim())
}

/// The message of a `Status`, or the text that a proxy has sent in its place.
fn message(headers: &HeaderMap, body: &[u8]) -> String {
    let kind = header(headers, CONTENT_TYPE).unwrap_or_default();
    match RpcStatus::decode(body) {
        Ok(status) if !status.message.is_empty() => status.message,
        _ if kind.starts_with("text/plain") || kind.contains("json") => {
            String::from_utf8_lossy(body).into_owned()
        }
        _ => String::new(),
    }
}

/// Seconds, or a date. A date is compared with the collector's own clock, if it names its time.
fn retry_after(headers: &HeaderMap, now: SystemTime) -> Option<Duration> {
    let given = header(headers, RETRY_AFTER)?;
    if let Ok(seconds) = given.parse() {
        return Some(Duration::from_secs(seconds));
    }
    let date = |text| httpdate::parse_http_date(text).ok();
    let now = header(headers, DATE).and_then(date).unwrap_or(now);
    date(given)?.duration_since(now).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: &str = "Sun, 06 Nov 1994 08:49:37 GMT";

    fn outcome(status: u16, headers: &[(&'static str, &str)], body: &[u8]) -> Outcome {
        let headers = headers.iter();
        let headers = headers.map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()));
        let now = httpdate::parse_http_date(NOW).unwrap();
        Outcome::of(status.try_into().unwrap(), &headers.collect(), body, now)
    }

    #[test]
    fn reads_retry_after_as_seconds_or_as_a_date() {
        let pause = |status, headers: &[_]| match outcome(status, headers, b"") {
            Outcome::Failed { retry_after, .. } => retry_after.map(|pause| pause.as_secs()),
            other => panic!("{other:?}"),
        };
        let later = ("retry-after", "Sun, 06 Nov 1994 08:49:45 GMT");
        let behind = ("date", "Sun, 06 Nov 1994 08:49:00 GMT");
        assert_eq!(pause(429, &[("retry-after", "30")]), Some(30));
        assert_eq!(pause(503, &[later]), Some(8));
        assert_eq!(pause(503, &[later, behind]), Some(45));
        assert_eq!(pause(503, &[("retry-after", behind.1)]), Some(0));
        assert_eq!(pause(503, &[("retry-after", "soon")]), Some(0));
        assert_eq!(pause(429, &[("retry-after", "999999")]), Some(3_600));
        assert_eq!(pause(400, &[("retry-after", "30")]), None);
    }

    /// The bodies are as the Python packages `opentelemetry-proto` and `googleapis-common-protos` write them.
    #[test]
    fn reads_partial_successes_and_statuses() {
        let partial = |rejected| Outcome::Partial {
            rejected,
            message: "old".to_owned(),
        };
        assert_eq!(outcome(200, &[], b"\n\x07\x08\x05\x12\x03old"), partial(5));
        assert_eq!(outcome(200, &[], b"\n\x05\x12\x03old"), partial(0));
        for accepted in [&b""[..], b"\n\0", b"{}", b"OK"] {
            assert_eq!(outcome(200, &[], accepted), Outcome::Accepted);
        }
        for (kind, body, message) in [
            (
                "application/x-protobuf",
                &b"\x08\x03\x12\x03old"[..],
                ": old",
            ),
            ("text/plain", b"no such tenant\n", ": no such tenant"),
            ("text/html", b"<html>", ""),
        ] {
            let failed = Outcome::Failed {
                reason: format!("HTTP 400 Bad Request{message}"),
                retry_after: None,
            };
            assert_eq!(outcome(400, &[("content-type", kind)], body), failed);
        }
    }
}
