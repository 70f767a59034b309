//! Turns the input of a call into an HTTP request.

use std::fmt::Write;

use crane_actors::secrets::GivenSecret;
use crane_actors::tool::CallContext;
use crane_core::limits::HTTP_HEADERS;
use crane_core::tool::ToolError;
use reqwest::header::{
    ACCEPT_ENCODING, AUTHORIZATION, CONTENT_LENGTH, CONTENT_TYPE, COOKIE, HeaderMap, HeaderName,
    HeaderValue, PROXY_AUTHORIZATION, RANGE,
};
use reqwest::{Method, StatusCode};
use serde::Deserialize;
use serde_json::{Map, Value};
use url::Url;

/// The methods that may be used.
pub(super) const METHODS: [&str; 7] = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"];

/// Headers that describe the connection or the framing of the message; the HTTP client sets them.
const OWN_HEADERS: [&str; 8] = [
    "connection",
    "host",
    "keep-alive",
    "proxy-connection",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
];

const IDEMPOTENCY_KEY: HeaderName = HeaderName::from_static("idempotency-key");
const TRACEPARENT: HeaderName = HeaderName::from_static("traceparent");

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Input {
    method: Option<String>,
    url: String,
    #[serde(default)]
    headers: Map<String, Value>,
    #[serde(default)]
    query: Map<String, Value>,
    json: Option<Value>,
    body: Option<String>,
    expect_status: Option<Expected>,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Expected {
    One(u16),
    Several(Vec<u16>),
}

/// A checked request.
#[derive(Clone, Debug)]
pub(super) struct Request {
    pub(super) method: Method,
    pub(super) url: Url,
    pub(super) headers: HeaderMap,
    pub(super) body: Option<String>,
    /// The statuses that count as success; empty means 200 to 299.
    expected: Vec<u16>,
}

impl Request {
    /// Reads the input; `context` gives the idempotency key and the trace.
    pub(super) fn read(input: Value, context: &CallContext) -> Result<Self, ToolError> {
        let input: Input = crate::input::read(input)?;
        let mut headers = headers(&input.headers, &context.secrets)?;
        let body = match (input.json, input.body) {
            (Some(_), Some(_)) => {
                return Err(ToolError::invalid_input(
                    "json and body exclude each other; remove one of them",
                ));
            }
            (Some(json), None) => {
                default(&mut headers, CONTENT_TYPE, "application/json");
                Some(json.to_string())
            }
            (None, Some(body)) => {
                default(&mut headers, CONTENT_TYPE, "text/plain; charset=utf-8");
                Some(body)
            }
            (None, None) => None,
        };
        let method = method(input.method.as_deref())?;
        set_length(&mut headers, &method, body.as_deref())?;
        // A part of a compressed body could not be decoded.
        if !headers.contains_key(RANGE) {
            default(&mut headers, ACCEPT_ENCODING, "gzip, deflate");
        }
        if let Some(origin) = &context.origin {
            let key = origin.idempotency_key();
            default(&mut headers, IDEMPOTENCY_KEY, &key);
        }
        if let Some(trace) = context.trace {
            default(&mut headers, TRACEPARENT, &trace.to_string());
        }
        Ok(Self {
            method,
            url: url(&input.url, &input.query)?,
            headers,
            body,
            expected: match input.expect_status {
                None => Vec::new(),
                Some(Expected::One(status)) => vec![status],
                Some(Expected::Several(statuses)) => statuses,
            },
        })
    }

    /// Whether `expect_status` contains this status.
    pub(super) fn expects(&self, status: StatusCode) -> bool {
        self.expected.contains(&status.as_u16())
    }

    /// Whether this status is a success.
    pub(super) fn succeeds_with(&self, status: StatusCode) -> bool {
        if self.expected.is_empty() {
            status.is_success()
        } else {
            self.expects(status)
        }
    }

    /// Method and URL for messages, without the query, which may contain secrets.
    pub(super) fn name(&self) -> String {
        let mut name = format!(
            "{} {}",
            self.method,
            self.url.origin().ascii_serialization()
        );
        // Writing to a string cannot fail.
        let _ = write!(name, "{}", self.url.path());
        name
    }
}

fn method(given: Option<&str>) -> Result<Method, ToolError> {
    let given = given.unwrap_or("GET").to_ascii_uppercase();
    METHODS
        .contains(&given.as_str())
        .then(|| Method::from_bytes(given.as_bytes()).ok())
        .flatten()
        .ok_or_else(|| {
            ToolError::invalid_input(format!(
                "unsupported method \"{given}\"; use {}",
                METHODS.join(", ")
            ))
        })
}

fn url(text: &str, query: &Map<String, Value>) -> Result<Url, ToolError> {
    let mut url = Url::parse(text).map_err(|error| {
        ToolError::invalid_input(format!(
            "invalid url: {error}; use one like https://example.com/path"
        ))
    })?;
    url.set_fragment(None);
    if query.is_empty() {
        return Ok(url);
    }
    let mut pairs = Vec::with_capacity(query.len());
    for (name, value) in query {
        match value {
            Value::Null => {}
            Value::Array(values) => {
                for value in values {
                    pairs.push((name, scalar("query", name, value)?));
                }
            }
            value => pairs.push((name, scalar("query", name, value)?)),
        }
    }
    if !pairs.is_empty() {
        url.query_pairs_mut().extend_pairs(pairs);
    }
    Ok(url)
}

fn headers(given: &Map<String, Value>, secrets: &[GivenSecret]) -> Result<HeaderMap, ToolError> {
    if given.len() > HTTP_HEADERS {
        return Err(ToolError::invalid_input(format!(
            "too many headers: {}; the limit is {HTTP_HEADERS}",
            given.len()
        )));
    }
    let mut headers = HeaderMap::with_capacity(given.len() + 3);
    for (name, value) in given {
        let header = HeaderName::from_bytes(name.as_bytes())
            .map_err(|_| ToolError::invalid_input(format!("invalid header name \"{name}\"")))?;
        if OWN_HEADERS.contains(&header.as_str()) {
            return Err(ToolError::invalid_input(format!(
                "header \"{name}\" is set by Crane; remove it"
            )));
        }
        // The message leaves out the value, which may be a secret.
        let text = scalar("headers", name, value)?;
        let mut value = HeaderValue::from_str(&text).map_err(|_| {
            let secrets = secrets.iter().filter(|secret| secret.is_in(&text));
            let hints = secrets.map(|GivenSecret { name, .. }| {
                format!("; check that secret \"{name}\" is one line of text")
            });
            ToolError::invalid_input(format!(
                "the value of header \"{name}\" contains invalid characters{}",
                String::from_iter(hints)
            ))
        })?;
        // Hidden in the logs of the HTTP client.
        value.set_sensitive([AUTHORIZATION, COOKIE, PROXY_AUTHORIZATION].contains(&header));
        headers.insert(header, value);
    }
    Ok(headers)
}

/// Sets Content-Length where the HTTP client does not: for a method that should have a body but has
/// none (RFC 9110 section 8.6).
fn set_length(
    headers: &mut HeaderMap,
    method: &Method,
    body: Option<&str>,
) -> Result<(), ToolError> {
    let length = body.map_or(0, str::len);
    let given = headers.remove(CONTENT_LENGTH);
    if let Some(given) = &given
        && given.as_bytes() != length.to_string().as_bytes()
    {
        return Err(ToolError::invalid_input(format!(
            "header \"content-length\" does not match the {length} bytes of the body; remove it"
        )));
    }
    let expects_body = [Method::POST, Method::PUT, Method::PATCH].contains(method);
    if length == 0 && (expects_body || given.is_some()) {
        headers.insert(CONTENT_LENGTH, HeaderValue::from_static("0"));
    }
    Ok(())
}

fn scalar(place: &str, name: &str, value: &Value) -> Result<String, ToolError> {
    match value {
        Value::String(text) => Ok(text.clone()),
        Value::Number(_) | Value::Bool(_) => Ok(value.to_string()),
        Value::Null | Value::Array(_) | Value::Object(_) => Err(ToolError::invalid_input(format!(
            "{place}.{name} must be a string, number or boolean"
        ))),
    }
}

/// Sets a header that the caller has not set. An invalid value is left out.
fn default(headers: &mut HeaderMap, name: HeaderName, value: &str) {
    if !headers.contains_key(&name)
        && let Ok(value) = HeaderValue::from_str(value)
    {
        headers.insert(name, value);
    }
}
