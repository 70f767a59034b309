//! The media type of a file: the one that an upload gives it, and the one under which a browser gets it.

use axum::http::{HeaderMap, header};
use crane_api_types::ErrorType;
use crane_core::file::essence;
use crane_core::limits;

use crate::api::http::error::{ApiError, shorten};

/// The media type of unknown content.
const BYTES: &str = "application/octet-stream";

/// Media types by file extension.
const BY_EXTENSION: &[(&str, &str)] = &[
    ("csv", "text/csv"),
    (
        "docx",
        "application/vnd.openxmlformats-officedocument.wordprocessingml.document",
    ),
    ("gif", "image/gif"),
    ("gz", "application/gzip"),
    ("heic", "image/heic"),
    ("htm", "text/html"),
    ("html", "text/html"),
    ("jpeg", "image/jpeg"),
    ("jpg", "image/jpeg"),
    ("json", "application/json"),
    ("md", "text/markdown"),
    ("mp3", "audio/mpeg"),
    ("mp4", "video/mp4"),
    ("pdf", "application/pdf"),
    ("png", "image/png"),
    (
        "pptx",
        "application/vnd.openxmlformats-officedocument.presentationml.presentation",
    ),
    ("svg", "image/svg+xml"),
    ("tif", "image/tiff"),
    ("tiff", "image/tiff"),
    ("txt", "text/plain"),
    ("wav", "audio/wav"),
    ("webp", "image/webp"),
    (
        "xlsx",
        "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet",
    ),
    ("xml", "application/xml"),
    ("yaml", "application/yaml"),
    ("yml", "application/yaml"),
    ("zip", "application/zip"),
];

/// The type of an upload with these headers, in lower case and with no parameter but its charset.
///
/// # Errors
/// `unsupported_media_type` for a body that is not the content as it is, or a type that is malformed.
pub(super) fn type_of(headers: &HeaderMap, name: &str) -> Result<String, ApiError> {
    let refuse = |detail: String| Err(ApiError::new(ErrorType::UnsupportedMediaType, detail));
    let encoding = headers.get(header::CONTENT_ENCODING);
    if encoding.is_some_and(|encoding| !encoding.as_bytes().eq_ignore_ascii_case(b"identity")) {
        return refuse("content-encoding is not supported; send the file as it is".to_owned());
    }
    let given = headers.get(header::CONTENT_TYPE);
    let given = String::from_utf8_lossy(given.map_or(&[][..], |given| given.as_bytes()));
    if essence(&given) == "multipart/form-data" {
        return refuse(
            "a form is not supported; send the content of the file as the body, as curl --data-binary @FILE does"
                .to_owned(),
        );
    }
    match normalized(&given, name) {
        Some(media_type) => Ok(media_type),
        None => refuse(format!(
            "invalid content-type \"{}\"; use one such as application/pdf or image/png",
            shorten(&given)
        )),
    }
}

/// The media type `given` in lower case, with no parameter but its charset; `None` if it is malformed. If `given` is
/// empty or generic, the type follows from the file's `name`.
pub(in crate::api) fn normalized(given: &str, name: &str) -> Option<String> {
    let essence = essence(given);
    // Clients send these types by default, when nobody gave them one.
    if matches!(
        essence.as_str(),
        "" | BYTES | "application/x-www-form-urlencoded"
    ) {
        return Some(by_name(name).to_owned());
    }
    let (group, kind) = essence.split_once('/')?;
    let is_valid = given.len() <= limits::FILE_NAME_BYTES && is_token(group) && is_token(kind);
    is_valid.then(|| match charset(given) {
        Some(charset) => format!("{essence}; charset={charset}"),
        None => essence.clone(),
    })
}

/// The media type with which a file is served. HTML or a script could still run from a `blob:` URL or a `<script>`,
/// whatever other headers the response has, so those are served as plain bytes.
pub(super) fn served_as(media_type: &str) -> &str {
    let essence = essence(media_type);
    let kind = essence.rsplit(['/', '+']).next().unwrap_or_default();
    let is_active = matches!(kind, "xml" | "xsl" | "xslt" | "css" | "wasm" | "unknown")
        || ["html", "script"].iter().any(|word| kind.contains(word))
        || essence.starts_with("multipart/");
    if is_active { BYTES } else { media_type }
}

/// Whether a browser may display the type inline, which is allowed only for raster images.
pub(super) fn is_shown(media_type: &str) -> bool {
    matches!(
        essence(media_type).as_str(),
        "image/png" | "image/jpeg" | "image/gif" | "image/webp"
    )
}

fn by_name(name: &str) -> &'static str {
    let extension = name.rsplit_once('.').map_or("", |(_, extension)| extension);
    let mut known = BY_EXTENSION.iter();
    let found = known.find(|(known, _)| known.eq_ignore_ascii_case(extension));
    found.map_or(BYTES, |(_, media_type)| media_type)
}

fn charset(media_type: &str) -> Option<String> {
    media_type.split(';').skip(1).find_map(|parameter| {
        let (name, value) = parameter.split_once('=')?;
        let value = value.trim().trim_matches('"');
        (name.trim().eq_ignore_ascii_case("charset") && is_token(value))
            .then(|| value.to_ascii_lowercase())
    })
}

/// Whether a text is a name as media types have them (RFC 6838).
fn is_token(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"!#$&-^_.+".contains(&byte);
    !text.is_empty() && text.bytes().all(is_allowed)
}
