//! The links that pages of every origin may use: follow links, and the links to their questions. Each is a proof of its
//! own, and a browser adds no credentials to it, so a foreign page can do with it only what its holder can.

use axum::http::{HeaderMap, HeaderValue, header};
use crane_actors::follow_links::{PATH, QUESTION};

/// Whether a path is that of such a link.
pub(super) fn is_open(path: &str) -> bool {
    let token = path.strip_prefix("/answer/");
    path.starts_with(PATH) || token.is_some_and(|token| token.starts_with(QUESTION))
}

/// Lets every page read a response, be it an error or the response to a browser's preflight request.
pub(super) fn allow(headers: &mut HeaderMap) {
    for (name, value) in [
        (header::ACCESS_CONTROL_ALLOW_ORIGIN, "*"),
        (
            header::ACCESS_CONTROL_ALLOW_HEADERS,
            "cache-control, content-type, idempotency-key, last-event-id",
        ),
        (header::CACHE_CONTROL, "no-store"),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
}
