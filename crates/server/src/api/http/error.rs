//! `ApiError`, the single format of all error responses of the API.
//!
//! Architecture Invariant: every text of an error is truncated here, so no handler has to know which parts of a message
//! repeat a name from the request.

use std::ops::Deref;

use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use crane_api_types::ErrorType;
use crane_core::plan::Finding;
use crane_core::{foreign, refusal};
use crane_router::{ErrorKind, RouteError};
use serde_json::{Map, Value, json};

/// An error response on its way to the client.
#[derive(Clone, Debug, PartialEq)]
pub struct ApiError {
    /// What the client reads. Boxed, since errors are returned by value everywhere.
    body: Box<crane_api_types::ApiError>,
    /// Seconds after which it may be tried again, as the header Retry-After.
    pub retry_after: Option<u64>,
    /// The cause, for the log and not for the client.
    pub cause: Option<String>,
}

impl Deref for ApiError {
    type Target = crane_api_types::ApiError;

    fn deref(&self) -> &Self::Target {
        &self.body
    }
}

/// Why a request failed, on its way to the log as an extension of the response.
#[derive(Clone, Debug)]
pub(in crate::api) struct Failure {
    /// The text that the client gets.
    pub(in crate::api) detail: String,
    /// What only the log contains.
    pub(in crate::api) cause: Option<String>,
}

impl ApiError {
    /// An error without details.
    pub fn new(error_type: ErrorType, detail: impl Into<String>) -> Self {
        let is_passing = matches!(
            error_type,
            ErrorType::TooManyRequests | ErrorType::Unavailable
        );
        let body = crane_api_types::ApiError {
            error_type,
            detail: refusal::cut(&detail.into()).into_owned(),
            details: Map::new(),
        };
        Self {
            body: Box::new(body),
            retry_after: is_passing.then_some(1),
            cause: None,
        }
    }

    /// A query parameter that is wrong; `detail` follows its name, such as "must be ...".
    pub fn parameter(name: &str, detail: impl std::fmt::Display) -> Self {
        let name = shorten(name);
        Self::new(
            ErrorType::BadRequest,
            format!("query parameter {name} {detail}"),
        )
        .with(json!({ "parameter": name }))
    }

    /// A header that is wrong.
    pub fn header(name: &str, detail: impl std::fmt::Display) -> Self {
        Self::new(ErrorType::BadRequest, format!("header {name}: {detail}"))
            .with(json!({ "header": name }))
    }

    /// Adds machine-readable details, which are a JSON object.
    #[must_use]
    pub fn with(mut self, mut details: Value) -> Self {
        foreign::rewrite_texts(&mut details, &refusal::cut);
        if let Value::Object(details) = details {
            self.body.details = details;
        }
        self
    }

    /// The error with its cause, for the log.
    #[must_use]
    pub fn because(mut self, cause: impl std::fmt::Display) -> Self {
        self.cause = Some(cause.to_string());
        self
    }

    /// The request is well-formed but invalid. `findings` lists everything that is wrong with it.
    pub fn invalid(findings: &[Finding]) -> Self {
        RouteError::invalid(findings).into()
    }

    /// The node is shutting down.
    pub fn stopping() -> Self {
        RouteError::stopping().into()
    }

    /// An internal failure; its cause is only for the operator.
    pub fn internal(cause: impl std::fmt::Display) -> Self {
        Self::new(
            ErrorType::Internal,
            "the node failed; look for this x-request-id in its log",
        )
        .because(cause)
    }

    /// There is no such run.
    pub fn run_not_found(id: impl std::fmt::Display) -> Self {
        let id = shorten(&id.to_string());
        Self::new(ErrorType::RunNotFound, format!("Run not found: {id}"))
            .with(json!({ "run_id": id }))
    }

    /// There is no such tool.
    pub fn tool_not_found(name: &str) -> Self {
        let name = shorten(name);
        Self::new(ErrorType::ToolNotFound, format!("Tool not found: {name}"))
            .with(json!({ "tool": name }))
    }
}

impl From<RouteError> for ApiError {
    fn from(error: RouteError) -> Self {
        let error_type = match error.kind {
            ErrorKind::Invalid => ErrorType::ValidationError,
            ErrorKind::NotFound => ErrorType::RunNotFound,
            ErrorKind::NotInRun => ErrorType::NotFound,
            ErrorKind::Forbidden => ErrorType::Forbidden,
            ErrorKind::Conflict => ErrorType::Conflict,
            ErrorKind::Gone => ErrorType::Gone,
            ErrorKind::TooMany => ErrorType::TooManyRequests,
            ErrorKind::Unavailable => ErrorType::Unavailable,
            ErrorKind::Damaged => ErrorType::Internal,
            ErrorKind::Internal => {
                return Self::internal(error.cause.unwrap_or(error.message));
            }
        };
        Self {
            retry_after: error.retry_after,
            cause: error.cause,
            ..Self::new(error_type, error.message).with(*error.details)
        }
    }
}

/// Truncates a text that came from outside, so that an error can quote it.
pub(in crate::api) fn shorten(text: &str) -> String {
    const CHARS: usize = 80;
    let mut shown: String = text.chars().take(CHARS).collect();
    if shown.len() < text.len() {
        shown.push('…');
    }
    shown
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let status = StatusCode::from_u16(self.error_type.status());
        let status = status.unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let (retry_after, cause, body) = (self.retry_after, self.cause, *self.body);
        let failure = status.is_server_error().then(|| Failure {
            detail: body.detail.clone(),
            cause,
        });
        let is_unauthorized = body.error_type == ErrorType::Unauthorized;
        let mut response = (status, axum::Json(body)).into_response();
        let headers = response.headers_mut();
        if let Some(seconds) = retry_after {
            headers.insert(header::RETRY_AFTER, HeaderValue::from(seconds));
        }
        if is_unauthorized {
            let scheme = HeaderValue::from_static("Bearer");
            headers.insert(header::WWW_AUTHENTICATE, scheme);
        }
        if let Some(failure) = failure {
            response.extensions_mut().insert(failure);
        }
        response
    }
}
