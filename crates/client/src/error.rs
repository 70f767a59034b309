//! Errors of requests; each message includes what to do.

use std::error::Error as StdError;
use std::io;
use std::time::Duration;

use crane_api_types::{ApiError, ErrorType};
use crane_core::plan::Finding;
use reqwest::StatusCode;
use reqwest::header::{LOCATION, RETRY_AFTER};
use rustls::CertificateError;
use serde_json::{Map, Value};

use super::request::{BufferedResponse, SILENCE};

/// Why a request failed.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum Error {
    /// The address of the server is invalid.
    #[error("invalid server address {text:?}: {reason}; write it like http://127.0.0.1:8080")]
    Address {
        /// The address, without what may be a password.
        text: String,
        /// What is wrong with it.
        reason: String,
    },
    /// The token is invalid. It is not repeated here.
    #[error("invalid token: {0}")]
    Token(&'static str),
    /// No certificate authorities to trust.
    #[error("cannot load certificate authorities: {0}")]
    Certificates(String),
    /// No connection.
    #[error("cannot reach {server}: {reason}")]
    Unreachable {
        /// The server.
        server: String,
        /// Why, and what to do.
        reason: String,
    },
    /// The server's certificate is not trusted.
    #[error("the certificate of {server} is not trusted: {reason}")]
    Untrusted {
        /// The server.
        server: String,
        /// What is wrong with the certificate.
        reason: String,
    },
    /// The connection ended before the response did. The server may have done what was asked.
    #[error("the connection to {server} was lost: {reason}")]
    Lost {
        /// The server.
        server: String,
        /// What happened.
        reason: String,
    },
    /// No response in time. The server may have done what was asked.
    #[error(
        "{server} sent nothing for {after:?}; check that the node is running and can be reached"
    )]
    TimedOut {
        /// The server.
        server: String,
        /// How long the client waited.
        after: Duration,
    },
    /// The server refused, or failed.
    #[error("{0}")]
    Refused(Box<Refusal>),
    /// A response that a node never sends.
    #[error("invalid response from {server}: {reason}; is it a crane node of this version?")]
    Invalid {
        /// The server.
        server: String,
        /// What is wrong with the response.
        reason: String,
    },
    /// The system has no random numbers for a key.
    #[error("cannot get random numbers: {0}")]
    Random(String),
}

/// An error response.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
#[error("{}", self.message())]
pub struct Refusal {
    /// The status code.
    pub status: StatusCode,
    /// The kind of error; [`ErrorType::Other`] when the body has another form, such as that of a proxy.
    pub error_type: ErrorType,
    /// What was wrong and what to do.
    pub detail: String,
    /// Everything that is wrong with the request.
    pub findings: Vec<Finding>,
    /// When it may be tried again.
    pub retry_after: Option<Duration>,
    /// More for programs, such as the `run_id` that has a key. Control characters are not removed here.
    pub details: Map<String, Value>,
    /// Whether the node is in this process. The message then speaks of no server and no status.
    pub is_in_process: bool,
}

impl Refusal {
    /// The refusal in a response.
    pub(crate) fn read(answer: &BufferedResponse) -> Self {
        let header = |name| answer.headers.get(name)?.to_str().ok();
        let seconds = header(RETRY_AFTER).and_then(|value| value.parse().ok());
        let error: Option<ApiError> = serde_json::from_slice(&answer.body).ok();
        let finding = |finding: Finding| Finding {
            path: printable(&finding.path),
            message: printable(&finding.message),
        };
        let detail = match (&error, header(LOCATION)) {
            (Some(error), _) => printable(&error.detail),
            (None, Some(location)) => {
                let location = printable(location);
                format!("it redirects to {location}; use that address if you trust it")
            }
            (None, None) => String::new(),
        };
        let findings = error.as_ref().map(ApiError::findings).unwrap_or_default();
        Self {
            status: answer.status,
            error_type: error
                .as_ref()
                .map_or(ErrorType::Other, |error| error.error_type),
            detail,
            findings: findings.into_iter().map(finding).collect(),
            retry_after: seconds.map(Duration::from_secs),
            details: error.map(|error| error.details).unwrap_or_default(),
            is_in_process: false,
        }
    }

    fn message(&self) -> String {
        if self.is_in_process {
            return self.detail.clone();
        }
        let code = self.status.as_u16();
        let mut message = match self.detail.as_str() {
            "" => format!("the server answered {}", self.status),
            detail => format!("the server answered {code}: {detail}"),
        };
        if let Some(after) = self.retry_after {
            message.push_str(&format!("; try again in {} s", after.as_secs()));
        }
        message
    }
}

impl Error {
    /// The error for a request to `server` that got no whole response.
    pub(crate) fn of(server: &str, error: &reqwest::Error) -> Self {
        let server = server.to_owned();
        let invalid_http = find::<hyper::Error>(error).is_some_and(hyper::Error::is_parse);
        match find::<rustls::Error>(error) {
            Some(rustls::Error::InvalidCertificate(certificate)) => Self::Untrusted {
                server,
                reason: distrust(certificate),
            },
            Some(rustls::Error::InvalidMessage(_)) if error.is_connect() => Self::Unreachable {
                server,
                reason: "it does not speak TLS; is it http:// instead of https://?".to_owned(),
            },
            _ if error.is_connect() && error.is_timeout() => Self::Unreachable {
                server,
                reason: "timed out".to_owned(),
            },
            _ if error.is_connect() => Self::unreachable(&server, error),
            _ if error.is_timeout() => Self::TimedOut {
                server,
                after: SILENCE,
            },
            _ if invalid_http => Self::Invalid {
                server,
                reason: format!(
                    "it does not speak HTTP/1.1, perhaps https ({})",
                    root(error)
                ),
            },
            _ => Self::lost(&server, error),
        }
    }

    /// The error for a connection that was not made, with a hint when no node is running.
    pub(crate) fn unreachable(server: &str, error: &(dyn StdError + 'static)) -> Self {
        let refused = |error: &io::Error| error.kind() == io::ErrorKind::ConnectionRefused;
        Self::Unreachable {
            server: server.to_owned(),
            reason: match find::<io::Error>(error).is_some_and(refused) {
                true => "connection refused; is `crane serve` running there?".to_owned(),
                false => root(error),
            },
        }
    }

    /// The error for a connection that ended before the response did.
    pub(crate) fn lost(server: &str, error: &(dyn StdError + 'static)) -> Self {
        Self::Lost {
            server: server.to_owned(),
            reason: root(error),
        }
    }

    /// Whether the same request may succeed a moment later.
    pub(crate) fn may_pass(&self) -> bool {
        match self {
            Self::Unreachable { .. } | Self::Lost { .. } | Self::TimedOut { .. } => true,
            Self::Refused(refusal) => refusal.status == StatusCode::SERVICE_UNAVAILABLE,
            Self::Address { .. }
            | Self::Token(_)
            | Self::Certificates(_)
            | Self::Untrusted { .. }
            | Self::Invalid { .. }
            | Self::Random(_) => false,
        }
    }

    /// A member of the details of a refusal, if it has one of this name and type.
    pub fn detail<T: serde::de::DeserializeOwned>(&self, name: &str) -> Option<T> {
        let Self::Refused(refusal) = self else {
            return None;
        };
        T::deserialize(refusal.details.get(name)?).ok()
    }

    /// Whether the server refused the request with an error of this type.
    pub fn is(&self, error_type: ErrorType) -> bool {
        matches!(self, Self::Refused(refusal) if refusal.error_type == error_type)
    }
}

fn distrust(certificate: &CertificateError) -> String {
    match certificate {
        CertificateError::UnknownIssuer => "it was issued by an unknown authority".to_owned(),
        other => other.to_string(),
    }
}

/// The first cause of this type.
fn find<'a, T: StdError + 'static>(error: &'a (dyn StdError + 'static)) -> Option<&'a T> {
    // An I/O error does not count what it wraps as its source.
    let wrapped = move || error.downcast_ref::<io::Error>()?.get_ref();
    error
        .downcast_ref()
        .or_else(|| find(wrapped()?))
        .or_else(|| find(error.source()?))
}

/// The message of the innermost cause, in lower case as all messages here.
pub(crate) fn root(error: &(dyn StdError + 'static)) -> String {
    let mut root = error;
    while let Some(source) = root.source() {
        root = source;
    }
    let message = root.to_string();
    let mut characters = message.chars();
    match characters.next() {
        Some(first) => first.to_lowercase().chain(characters).collect(),
        None => String::new(),
    }
}

/// The text without control characters, with which a server could change the user's terminal.
fn printable(text: &str) -> String {
    text.replace(char::is_control, " ")
}

#[cfg(test)]
mod tests {
    use reqwest::header::{HeaderMap, HeaderName, HeaderValue};

    use super::*;

    fn read(status: u16, body: &str) -> Refusal {
        read_with(status, body, HeaderMap::new())
    }

    fn read_with(status: u16, body: &str, headers: HeaderMap) -> Refusal {
        Refusal::read(&BufferedResponse {
            status: StatusCode::from_u16(status).unwrap(),
            headers,
            body: body.into(),
        })
    }

    fn header(name: HeaderName, value: &'static str) -> HeaderMap {
        HeaderMap::from_iter([(name, HeaderValue::from_static(value))])
    }

    #[test]
    fn reads_type_detail_and_findings() {
        let refusal = read(
            422,
            r#"{"error_type":"validation_error","detail":"2 errors","details":{"errors":[
                {"path":"plan.steps[0].tool","message":"unknown"},{"path":"","message":"empty"}]}}"#,
        );
        assert_eq!(refusal.error_type, ErrorType::ValidationError);
        assert_eq!(refusal.findings.len(), 2);
        assert_eq!(refusal.findings[0].path, "plan.steps[0].tool");
        assert_eq!(refusal.to_string(), "the server answered 422: 2 errors");
    }

    #[test]
    fn reports_the_status_when_the_body_has_another_form() {
        for body in ["", "<html>", "[]", "{\"detail\":3}"] {
            let refusal = read(502, body);
            assert_eq!(refusal.to_string(), "the server answered 502 Bad Gateway");
        }
        let moved = read_with(301, "", header(LOCATION, "https://example.com/"));
        let expected = "the server answered 301: it redirects to https://example.com/";
        assert!(moved.to_string().starts_with(expected), "{moved}");
    }

    #[test]
    fn removes_control_characters() {
        let body = r#"{"error_type":"conflict","detail":"a\u001b[2J\nb","details":{"errors":[
            {"path":"p\u0007","message":"\u001b]0;x"}]}}"#;
        let refusal = read(409, body);
        assert_eq!(refusal.detail, "a [2J b");
        assert_eq!(refusal.findings[0].path, "p ");
        assert_eq!(refusal.findings[0].message, " ]0;x");
    }

    #[test]
    fn the_message_includes_when_to_try_again() {
        let refusal = read_with(503, "", header(RETRY_AFTER, "7"));
        assert!(refusal.to_string().ends_with("try again in 7 s"));
        assert!(Error::Refused(Box::new(refusal)).may_pass());
    }
}
