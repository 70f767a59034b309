//! Reads the body of a request and parses it strictly as one JSON or YAML document.
//!
//! ```text
//!   content-type ──> 415      length ──> 413      UTF-8, grammar, keys, depth ──> 400
//! ```
//!
//! A body that is too large, or of the wrong type, is refused unread; the listener
//! makes sure that its sender can still read the answer.

use axum::body::{Body, HttpBody as _};
use axum::extract::Request;
use axum::http::header::{CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE};
use axum::http::{HeaderMap, HeaderValue};
use bytes::{Bytes, BytesMut};
use crane_api_types::ErrorType;
use crane_core::json::kind;
use crane_core::plan::Finding;
use http_body_util::BodyExt;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::error::{ApiError, shorten};
use crate::plan_file::{self, Grammar};

/// The media type of JSON.
pub(in crate::api) const JSON: &str = "application/json";
/// The media type of YAML (RFC 9512).
pub(in crate::api) const YAML: &str = "application/yaml";
const REQUEST_BYTES: &str = "limits.request_bytes";

/// The maximum size of a body in bytes, and the setting that it comes from. A plain number stands for
/// `limits.request_bytes`.
#[derive(Clone, Copy, Debug)]
pub(in crate::api) struct BodyLimit {
    bytes: usize,
    setting: Option<&'static str>,
}

impl BodyLimit {
    /// A limit that follows from `limits.payload_bytes`.
    pub(in crate::api) fn of_payload(bytes: usize) -> Self {
        let setting = Some("limits.payload_bytes");
        Self { bytes, setting }
    }

    /// A limit that no setting changes.
    pub(in crate::api) fn fixed(bytes: usize) -> Self {
        let setting = None;
        Self { bytes, setting }
    }
}

impl From<usize> for BodyLimit {
    fn from(bytes: usize) -> Self {
        let setting = Some(REQUEST_BYTES);
        Self { bytes, setting }
    }
}

/// Reads a body of at most `limit` bytes in one of `grammars`.
pub(in crate::api) async fn read(
    headers: &HeaderMap,
    body: Body,
    grammars: &[Grammar],
    limit: impl Into<BodyLimit>,
) -> Result<(Grammar, Value), ApiError> {
    let limit: BodyLimit = limit.into();
    let (grammar, bytes) = read_unparsed(headers, body, grammars, limit).await?;
    Ok((grammar, parse(grammar, &bytes, limit.bytes)?))
}

/// Reads a body of at most `limit` bytes in one of `grammars`. Returns its grammar and its bytes without parsing them.
pub(in crate::api) async fn read_unparsed(
    headers: &HeaderMap,
    body: Body,
    grammars: &[Grammar],
    limit: impl Into<BodyLimit>,
) -> Result<(Grammar, Bytes), ApiError> {
    let grammar = grammar(headers, grammars)?;
    Ok((grammar, collect(headers, body, limit).await?))
}

/// Reads a body in JSON of at most `limit` bytes; `None` if it is empty.
pub(in crate::api) async fn read_json(
    request: Request,
    limit: impl Into<BodyLimit>,
) -> Result<Option<Value>, ApiError> {
    let limit: BodyLimit = limit.into();
    let (parts, body) = request.into_parts();
    if body.is_end_stream() {
        return Ok(None);
    }
    let grammar = grammar(&parts.headers, &[Grammar::Json])?;
    let bytes = collect(&parts.headers, body, limit).await?;
    match bytes.is_empty() {
        true => Ok(None),
        false => parse(grammar, &bytes, limit.bytes).map(Some),
    }
}

/// Reads options from a JSON body of at most `limit` bytes. An empty body and `null` give the default options.
pub(in crate::api) async fn read_options<T: DeserializeOwned + Default>(
    request: Request,
    limit: impl Into<BodyLimit>,
) -> Result<T, ApiError> {
    let document = read_json(request, limit).await?;
    let Some(document) = document.filter(|document| !document.is_null()) else {
        return Ok(T::default());
    };
    let refuse = |message| {
        let path = String::new();
        ApiError::invalid(&[Finding { path, message }])
    };
    // serde would otherwise accept a list in place of an object.
    if !document.is_object() {
        return Err(refuse(format!(
            "must be an object, not {}",
            kind(&document)
        )));
    }
    serde_json::from_value(document).map_err(|error| refuse(error.to_string()))
}

/// Reads a body in JSON without building its value; `None` if it is empty.
pub(in crate::api) async fn read_text(
    request: Request,
    limit: impl Into<BodyLimit>,
) -> Result<Option<crane_core::Json>, ApiError> {
    let (parts, body) = request.into_parts();
    if body.is_end_stream() {
        return Ok(None);
    }
    grammar(&parts.headers, &[Grammar::Json])?;
    let read = serde_json::from_slice(&collect(&parts.headers, body, limit).await?);
    read.map(Some)
        .map_err(|error| bad(format!("cannot read the body as JSON: {error}")))
}

/// Reads a body of at most `limit` bytes as it is.
pub(in crate::api) async fn collect(
    headers: &HeaderMap,
    mut body: Body,
    limit: impl Into<BodyLimit>,
) -> Result<Bytes, ApiError> {
    let limit: BodyLimit = limit.into();
    let announced = headers
        .get(CONTENT_LENGTH)
        .and_then(|length| length.to_str().ok()?.parse::<usize>().ok());
    if announced.is_some_and(|length| length > limit.bytes) {
        return Err(too_large(limit));
    }
    let mut first = Bytes::new();
    let mut more: Option<BytesMut> = None;
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|_| bad("the body ended early, came more slowly than api.body_rate, or its encoding is wrong"))?;
        let Ok(data) = frame.into_data() else {
            continue;
        };
        let length = more.as_ref().map_or(first.len(), BytesMut::len) + data.len();
        if length > limit.bytes {
            return Err(too_large(limit));
        }
        // Most bodies come in one piece, which is then taken as it is.
        if first.is_empty() {
            first = data;
        } else {
            let all = more.get_or_insert_with(|| BytesMut::from(&first[..]));
            all.extend_from_slice(&data);
        }
    }
    Ok(more.map_or(first, BytesMut::freeze))
}

fn grammar(headers: &HeaderMap, grammars: &[Grammar]) -> Result<Grammar, ApiError> {
    if let Some(encoding) = headers.get(CONTENT_ENCODING)
        && !encoding.as_bytes().eq_ignore_ascii_case(b"identity")
    {
        return Err(unsupported(
            "content-encoding is not supported; send the body as it is",
            grammars,
        ));
    }
    let mut given = headers.get_all(CONTENT_TYPE).iter();
    match (given.next(), given.next()) {
        (Some(only), None) => known(only, grammars).ok_or_else(|| {
            let shown = shorten(&String::from_utf8_lossy(only.as_bytes()));
            unsupported(&format!("content-type {shown} is not supported"), grammars)
        }),
        (None, _) => Err(unsupported("content-type is missing", grammars)),
        (Some(_), Some(_)) => Err(unsupported("content-type is given twice", grammars)),
    }
}

/// The grammar of a media type. Its parameters are ignored, except for a charset other than UTF-8,
/// which is not supported.
fn known(value: &HeaderValue, grammars: &[Grammar]) -> Option<Grammar> {
    let mut parts = value.to_str().ok()?.split(';').map(str::trim);
    let name = parts.next()?;
    let grammar = *grammars
        .iter()
        .find(|grammar| name.eq_ignore_ascii_case(media_type(**grammar)))?;
    let charset = parts.find_map(|parameter| {
        let (name, value) = parameter.split_once('=')?;
        name.trim()
            .eq_ignore_ascii_case("charset")
            .then(|| value.trim().trim_matches('"'))
    });
    let is_utf8 = charset.is_none_or(|charset| {
        charset.eq_ignore_ascii_case("utf-8") || charset.eq_ignore_ascii_case("us-ascii")
    });
    is_utf8.then_some(grammar)
}

fn media_type(grammar: Grammar) -> &'static str {
    match grammar {
        Grammar::Json => JSON,
        Grammar::Yaml => YAML,
    }
}

/// Parses the bytes as exactly one document.
pub(in crate::api) fn parse(
    grammar: Grammar,
    bytes: &[u8],
    limit: usize,
) -> Result<Value, ApiError> {
    plan_file::from_bytes(bytes, grammar, limit).map_err(|refused| {
        let name = match grammar {
            Grammar::Json => "JSON",
            Grammar::Yaml => "YAML",
        };
        let error = bad(format!("cannot read the body as {name}: {refused}"));
        match refused.position {
            Some(place) => error.with(json!({ "line": place.line, "column": place.column })),
            None => error,
        }
    })
}

fn bad(detail: impl Into<String>) -> ApiError {
    ApiError::new(ErrorType::BadRequest, detail)
}

fn too_large(BodyLimit { bytes, setting }: BodyLimit) -> ApiError {
    let advice = match setting {
        Some(REQUEST_BYTES) => {
            format!("; raise {REQUEST_BYTES}, or upload large content with POST /files")
        }
        Some(setting) => format!("; raise {setting}"),
        None => String::new(),
    };
    ApiError::new(
        ErrorType::PayloadTooLarge,
        format!("the body is larger than {bytes} bytes, the limit of a request{advice}"),
    )
    .with(json!({ "limit": bytes }))
}

fn unsupported(detail: &str, grammars: &[Grammar]) -> ApiError {
    let names: Vec<&str> = grammars.iter().copied().map(media_type).collect();
    ApiError::new(
        ErrorType::UnsupportedMediaType,
        format!("{detail}; send {}", names.join(" or ")),
    )
    .with(json!({ "supported": names }))
}
