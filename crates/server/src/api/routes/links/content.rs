//! Decodes the body that is posted to an answer link, according to its content type.
//!
//! The author of a waiting run cannot change what an outside service sends. So this accepts everything that JSON can
//! hold without loss, by the rules that the `http` tool applies to responses.

use std::convert::Infallible;

use axum::body::Body;
use axum::http::{HeaderMap, header};
use bytes::Bytes;
use crane_api_types::ErrorType;
use crane_core::number;
use crane_tools::http::MediaType;
use encoding_rs::{Encoding, UTF_8};
use serde_json::{Map, Value, json};

use crate::api::http::body;
use crate::api::http::error::{ApiError, shorten};
use crate::plan_file::Grammar;

const FORM: &str = "application/x-www-form-urlencoded";
const MULTIPART: &str = "multipart/form-data";
const TEXT: &str = "text/plain";
const SUPPORTED: [&str; 5] = [body::JSON, FORM, MULTIPART, TEXT, "application/xml"];
const COMPRESSIONS: [&str; 6] = ["gzip", "x-gzip", "deflate", "br", "zstd", "compress"];
/// The fields in which a form names its own charset: that of HTML, and that of payment services.
const CHARSET_FIELDS: [&[u8]; 2] = [b"_charset_", b"charset"];

/// What a body holds.
pub(super) enum Content {
    /// Data that is sent on as it is.
    Data(Value),
    /// Plain text, which stands for what the wait asks for.
    Text(String),
    /// A form, with its fields and its files in order.
    Form {
        fields: Vec<(String, String)>,
        files: Vec<(String, Value)>,
    },
}

/// Reads a body of at most `limit` bytes.
pub(super) async fn read(
    headers: &HeaderMap,
    body: Body,
    limit: usize,
) -> Result<Content, ApiError> {
    let header = |name| {
        let value = headers.get(name).map(|value| value.as_bytes());
        String::from_utf8_lossy(value.unwrap_or_default())
    };
    let compression = header(header::CONTENT_ENCODING).to_ascii_lowercase();
    if compression
        .split(',')
        .any(|name| COMPRESSIONS.contains(&name.trim()))
    {
        return Err(unsupported(
            "content-encoding is not supported; send the body as it is",
        ));
    }
    let content_type = header(header::CONTENT_TYPE);
    let kind = media_type(&content_type);
    let bytes = body::collect(headers, body, limit).await?;
    match kind.essence() {
        // `curl -d` labels JSON as a form, and `requests` sends a string without a type. A real form would have
        // percent-encoded the characters of JSON.
        FORM | "" if let Some(data) = unlabeled_json(&kind, &bytes) => Ok(Content::Data(data)),
        FORM => urlencoded(&kind, &bytes),
        _ if bytes.is_empty() && kind.essence() != TEXT => Ok(Content::Data(json!({}))),
        MULTIPART => multipart(&content_type, bytes).await,
        name => match kind.decode(&bytes) {
            Some(text) if kind.is_json() => json(&text, limit).map(Content::Data),
            Some(text) if matches!(name, TEXT | "") => Ok(Content::Text(text)),
            Some(text) => Ok(Content::Data(text.into())),
            None if kind.is_json() || name.starts_with("text/") || name.ends_with("xml") => {
                Err(not_text("the body", encoding(&kind)))
            }
            None => Err(unsupported(&format!(
                "a binary body of the content-type {} is not supported; send text, JSON or a form",
                shorten(name)
            ))),
        },
    }
}

/// Senders that declare ASCII send UTF-8 beyond it, and not the windows-1252 that browsers assume.
fn media_type(header: &str) -> MediaType {
    let kind = MediaType::read(header);
    match kind.charset() {
        Some(name) if name.eq_ignore_ascii_case("us-ascii") => MediaType::read(kind.essence()),
        Some(_) | None => kind,
    }
}

/// The declared charset, if it is known.
fn encoding(kind: &MediaType) -> Option<&'static Encoding> {
    Encoding::for_label(kind.charset()?.as_bytes())
}

fn unlabeled_json(kind: &MediaType, bytes: &[u8]) -> Option<Value> {
    let may_be_json = matches!(bytes.trim_ascii_start(), [b'{' | b'[' | b'"', ..]);
    number::read_exact(&may_be_json.then(|| kind.decode(bytes))??).ok()
}

pub(super) fn json(text: &str, limit: usize) -> Result<Value, ApiError> {
    let text = number::quote_inexact(text);
    // Decoding may have made the text longer than its bytes were.
    body::parse(Grammar::Json, text.as_bytes(), limit.max(text.len()))
}

fn urlencoded(kind: &MediaType, bytes: &[u8]) -> Result<Content, ApiError> {
    let unescaped = |part: Option<&[u8]>| {
        let part = part.unwrap_or_default().iter();
        let part = Vec::from_iter(part.map(|byte| if *byte == b'+' { b' ' } else { *byte }));
        Vec::from_iter(percent_encoding::percent_decode(&part))
    };
    let pairs = bytes
        .split(|byte| *byte == b'&')
        .filter(|pair| !pair.is_empty());
    let fields = pairs.map(|pair| {
        let mut parts = pair.splitn(2, |byte| *byte == b'=');
        RawField {
            name: unescaped(parts.next()),
            value: unescaped(parts.next()),
            encoding: None,
        }
    });
    Ok(Content::Form {
        // Percent-encoding has no UTF-16.
        fields: decoded(
            &Vec::from_iter(fields),
            encoding(kind).map(Encoding::output_encoding),
        )?,
        files: Vec::new(),
    })
}

async fn multipart(content_type: &str, bytes: Bytes) -> Result<Content, ApiError> {
    let invalid = |error: multer::Error| {
        let detail = format!(
            "cannot read the body as {MULTIPART}: {}; check that the content-type names the boundary of the body",
            shorten(&error.to_string())
        );
        ApiError::new(ErrorType::BadRequest, detail)
    };
    let boundary = multer::parse_boundary(content_type).map_err(invalid)?;
    let whole = futures_util::stream::iter([Ok::<_, Infallible>(bytes)]);
    let mut parts = multer::Multipart::new(whole, boundary);
    let (mut fields, mut files) = (Vec::new(), Vec::new());
    while let Some(part) = parts.next_field().await.map_err(invalid)? {
        let name = part.name().map(str::to_owned).ok_or_else(|| {
            let detail =
                "a part of the form has no name in UTF-8; give it one in its content-disposition";
            ApiError::new(ErrorType::BadRequest, detail)
        })?;
        let kind = media_type(part.content_type().map_or("", AsRef::as_ref));
        let filename = part.file_name().map(str::to_owned);
        let bytes = part.bytes().await.map_err(invalid)?;
        match filename {
            // What a browser sends where no file was chosen.
            Some(filename) if filename.is_empty() && bytes.is_empty() => {}
            Some(filename) => {
                let mut file = Map::from_iter([("filename".to_owned(), filename.into())]);
                file.extend(kind.content(&bytes));
                files.push((name, file.into()));
            }
            None => fields.push(RawField {
                name: name.into_bytes(),
                value: bytes.into(),
                encoding: encoding(&kind),
            }),
        }
    }
    let fields = decoded(&fields, encoding(&media_type(content_type)))?;
    Ok(Content::Form { fields, files })
}

/// A field of a form, still in its charset.
struct RawField {
    name: Vec<u8>,
    value: Vec<u8>,
    /// The charset that is declared for this value alone.
    encoding: Option<&'static Encoding>,
}

/// The fields as text. A form that is not UTF-8 and has no `declared` charset may name one in a field.
fn decoded(
    fields: &[RawField],
    declared: Option<&'static Encoding>,
) -> Result<Vec<(String, String)>, ApiError> {
    let all_in = |encoding: Option<&'static Encoding>| {
        let text = |bytes: &[u8], encoding: Option<&'static Encoding>| {
            let text = encoding
                .unwrap_or(UTF_8)
                .decode_without_bom_handling_and_without_replacement(bytes);
            text.map(String::from)
        };
        let fields = fields.iter().map(|field| {
            let name = text(&field.name, encoding)
                .ok_or_else(|| not_text("the name of a field", encoding))?;
            let encoding = field.encoding.or(encoding);
            let value = text(&field.value, encoding)
                .ok_or_else(|| not_text(&format!("the field {}", shorten(&name)), encoding))?;
            Ok((name, value))
        });
        fields.collect::<Result<Vec<_>, ApiError>>()
    };
    all_in(declared).or_else(|error| {
        let mut named = fields
            .iter()
            .filter(|field| CHARSET_FIELDS.contains(&&*field.name));
        match named.find_map(|field| Encoding::for_label(&field.value)) {
            Some(named) if declared.is_none() => all_in(Some(named.output_encoding())),
            Some(_) | None => Err(error),
        }
    })
}

fn not_text(what: &str, encoding: Option<&'static Encoding>) -> ApiError {
    let name = encoding.unwrap_or(UTF_8).name();
    let detail = format!(
        "{what} is not {name} text; name its charset in the content-type, as in charset=ISO-8859-1"
    );
    ApiError::new(ErrorType::BadRequest, detail)
}

fn unsupported(detail: &str) -> ApiError {
    ApiError::new(ErrorType::UnsupportedMediaType, detail).with(json!({ "supported": SUPPORTED }))
}
