//! Serves the web console: `/` and the files of `console/`, which `build.rs` puts into the program.
//!
//! The files contain no data, so they need no token, and they are not part of the OpenAPI document.

use axum::Router;
use axum::http::{HeaderMap, HeaderName, StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;

use crate::api::http::fallback;
use crate::api::state::Api;

/// The path and content of each file.
const FILES: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/console.rs"));

/// The content security policy, which allows only the node's own files and API. No Trusted Types policy is allowed, so
/// no string can become markup. Images of runs need the token, so the console fetches them itself and shows them as
/// blobs.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; \
                      img-src 'self' blob:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
                      require-trusted-types-for 'script'; trusted-types 'none'";

const HEADERS: [(HeaderName, &str); 4] = [
    (header::CONTENT_SECURITY_POLICY, POLICY),
    // The browser asks each time, so that it never mixes in files of an earlier version.
    (header::CACHE_CONTROL, "no-cache"),
    (header::REFERRER_POLICY, "same-origin"),
    // A page that has opened the console cannot steer it to another run under the user's pointer.
    (
        HeaderName::from_static("cross-origin-opener-policy"),
        "same-origin",
    ),
];

pub(in crate::api) fn routes() -> Router<Api> {
    Router::new()
        .route("/", get(get_file))
        .route("/console/{*file}", get(get_file))
}

async fn get_file(uri: Uri, headers: HeaderMap) -> Response {
    let wanted = uri.path().strip_prefix("/console/").unwrap_or("index.html");
    let Some(&(path, content)) = FILES.iter().find(|(path, _)| *path == wanted) else {
        return fallback::not_found(uri).await.into_response();
    };
    // The tag is weak because the response may be compressed.
    let tag = format!(
        "W/\"{:.16}\"",
        blake3::hash(content.as_bytes()).to_hex().as_str()
    );
    let is_cached = headers
        .get(header::IF_NONE_MATCH)
        .is_some_and(|known| *known == tag);
    let tag = [(header::ETAG, tag)];
    if is_cached {
        return (StatusCode::NOT_MODIFIED, HEADERS, tag).into_response();
    }
    (
        HEADERS,
        tag,
        [(header::CONTENT_TYPE, media_type(path))],
        content,
    )
        .into_response()
}

fn media_type(path: &str) -> &'static str {
    match path.rsplit('.').next() {
        Some("js") => "text/javascript; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => "text/html; charset=utf-8",
    }
}
