//! Answers to requests that no route takes.

use axum::http::{Method, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use crane_api_types::{BASE, ErrorType};
use serde_json::json;

use super::error::{ApiError, shorten};

/// There is no such route.
pub(in crate::api) async fn not_found(uri: Uri) -> ApiError {
    let path = match crate::api::routes::proxy::address(uri.path()) {
        Some(_) => format!("{BASE}/proxy/***"),
        None => shorten(uri.path()),
    };
    ApiError::new(
        ErrorType::NotFound,
        format!("there is no {path}; the routes are in /api/v1/openapi.json"),
    )
    .with(json!({ "path": path }))
}

/// The route has no such method. The router adds the header Allow, which is all that OPTIONS asks
/// for.
pub(in crate::api) async fn method_not_allowed(method: Method) -> Response {
    if method == Method::OPTIONS {
        return StatusCode::NO_CONTENT.into_response();
    }
    let method = shorten(method.as_str());
    ApiError::new(
        ErrorType::MethodNotAllowed,
        format!("{method} is not allowed here; see the header Allow"),
    )
    .with(json!({ "method": method }))
    .into_response()
}
