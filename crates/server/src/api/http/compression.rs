//! Responses are compressed for clients that accept gzip. Event streams are not: each event has to leave at once.
//! Nor is anything that the model proxy passes on.

use axum::extract::Request;
use axum::http::header::{ACCEPT_ENCODING, CONTENT_DISPOSITION};
use axum::http::{Extensions, HeaderMap, StatusCode, Version};
use crane_core::limits;
use tower_http::CompressionLevel;
use tower_http::compression::predicate::{NotForContentType, SizeAbove};
use tower_http::compression::{CompressionLayer, Predicate};

/// The layer around all routes. It uses the fastest level, since it runs on the threads that execute runs.
pub(in crate::api) fn layer() -> CompressionLayer<impl Predicate + Send + Sync> {
    let is_worth_it = SizeAbove::new(limits::UNCOMPRESSED_BYTES + 1)
        .and(NotForContentType::SSE)
        .and(is_no_file);
    CompressionLayer::new()
        .quality(CompressionLevel::Fastest)
        .compress_when(is_worth_it)
}

/// Excludes file downloads from compression. Most files are compressed already, and a download should show its length.
fn is_no_file(_: StatusCode, _: Version, headers: &HeaderMap, _: &Extensions) -> bool {
    !headers.contains_key(CONTENT_DISPOSITION)
}

/// Rewrites `Accept-Encoding` so that an uncompressed response is always acceptable. The layer would otherwise report
/// 406 after the request has had its effect.
pub(in crate::api) fn accept_plain(mut request: Request) -> Request {
    if crate::api::routes::proxy::address(request.uri().path()).is_some() {
        request.headers_mut().remove(ACCEPT_ENCODING);
    }
    let given = request.headers().get_all(ACCEPT_ENCODING);
    if given.iter().any(|value| value.as_bytes().contains(&b';')) {
        let mut encodings = given
            .iter()
            .filter_map(|value| value.to_str().ok())
            .flat_map(|value| value.split(','));
        let gzip = encodings.find(|one| one.to_ascii_lowercase().contains("gzip"));
        match gzip.and_then(|gzip| gzip.trim().parse().ok()) {
            Some(gzip) => request.headers_mut().insert(ACCEPT_ENCODING, gzip),
            None => request.headers_mut().remove(ACCEPT_ENCODING),
        };
    }
    request
}
