//! CORS for the routes that a web page of any origin may call: the chat routes, *follow links* (URLs with which a
//! browser watches one run), and the links that answer such a run's questions. Each such request carries its own
//! credential, and the browser adds none, so a foreign page can do only what the holder of that credential can.

use axum::http::{HeaderMap, HeaderValue, Request, header};
use crane_actors::follow_links::{PATH, QUESTION};
use crane_actors::passes;

/// The headers of responses that a page may read, beside those that browsers always show.
pub(in crate::api) const EXPOSED: [&str; 4] = [
    "retry-after",
    "x-total-count",
    crane_api_types::NEXT,
    "x-request-id",
];
/// For how long a browser may keep the response to a preflight request.
pub(in crate::api) const PREFLIGHT_SECONDS: u64 = 600;

/// Whether a path is open to pages of any origin.
pub(in crate::api) fn is_open(path: &str) -> bool {
    let token = path.strip_prefix("/answer/");
    path.starts_with(PATH)
        || path.starts_with(passes::PATH)
        || token.is_some_and(|token| token.starts_with(QUESTION))
}

/// A request for a path that is open to any origin.
#[derive(Debug)]
pub(in crate::api) struct AnyOrigin {
    /// The headers that a preflight request asks for. The clients of chats and the libraries of a page add their own.
    asked: Option<HeaderValue>,
}

impl AnyOrigin {
    /// Returns `None` unless the request's path is open to any origin.
    pub(in crate::api) fn of<B>(request: &Request<B>) -> Option<Self> {
        let asked = request
            .headers()
            .get(header::ACCESS_CONTROL_REQUEST_HEADERS);
        is_open(request.uri().path()).then(|| Self {
            asked: asked.cloned(),
        })
    }

    /// Lets every page read the response, be it an error or the response to a preflight request.
    pub(in crate::api) fn allow(&self, headers: &mut HeaderMap) {
        let fixed = HeaderValue::from_static;
        headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, fixed("*"));
        headers.insert(header::CACHE_CONTROL, fixed("no-store"));
        if let Some(asked) = &self.asked {
            headers.insert(header::ACCESS_CONTROL_ALLOW_HEADERS, asked.clone());
            headers.insert(header::ACCESS_CONTROL_ALLOW_METHODS, fixed("GET, POST"));
            headers.insert(header::ACCESS_CONTROL_MAX_AGE, PREFLIGHT_SECONDS.into());
        } else if let Ok(exposed) = HeaderValue::try_from(EXPOSED.join(", ")) {
            headers.insert(header::ACCESS_CONTROL_EXPOSE_HEADERS, exposed);
        }
    }
}
