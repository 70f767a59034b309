//! `/docs`: a page to try the API. It is one file in the program and loads nothing but the OpenAPI
//! document of the node it comes from, so that it works without any other network.

use axum::http::{HeaderName, HeaderValue, header};
use axum::response::Response;

use crate::api::http::routing::{Routes, handlers};

const PAGE: &str = include_str!("docs/page.html");

/// The content security policy, which allows only what is inline in the page, and calls to the node itself.
const POLICY: &str = "default-src 'none'; script-src 'unsafe-inline'; style-src 'unsafe-inline'; \
                      connect-src 'self'; img-src data:; base-uri 'none'; form-action 'none'; \
                      frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'";

pub(super) fn routes() -> Routes {
    Routes::default().under_base(handlers!(get_docs))
}

/// The route at the root of the server, where people look first.
pub(super) fn root_routes() -> Routes {
    Routes::default().at_root(handlers!(get_root_docs))
}

/// Returns a page that describes the API, to try it in a browser.
#[utoipa::path(
    get, path = "/docs", tag = "documents", operation_id = "docs",
    responses((status = OK, body = String, description = "HTML", content_type = "text/html")),
)]
async fn get_docs() -> Response {
    html()
}

/// Returns the same page, at a shorter address.
#[utoipa::path(
    get, path = "/docs", tag = "documents", operation_id = "docs_at_root",
    responses((status = OK, body = String, description = "HTML", content_type = "text/html")),
)]
async fn get_root_docs() -> Response {
    html()
}

fn html() -> Response {
    const HEADERS: [(HeaderName, &str); 3] = [
        (header::CONTENT_TYPE, "text/html; charset=utf-8"),
        (header::CACHE_CONTROL, "no-cache"),
        (header::CONTENT_SECURITY_POLICY, POLICY),
    ];
    let mut response = Response::new(PAGE.into());
    for (name, value) in HEADERS {
        let headers = response.headers_mut();
        headers.insert(name, HeaderValue::from_static(value));
    }
    response
}
