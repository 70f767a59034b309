//! Errors: every route uses the same form.

use crane_core::plan::Finding;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use utoipa::ToSchema;

use crate::names;

/// An error response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ApiError {
    /// The kind of error, for programs.
    #[schema(value_type = names::ErrorType)]
    pub error_type: ErrorType,
    /// What is wrong and what to do, for people.
    pub detail: String,
    /// More for programs, by type: `errors` with the findings of a `validation_error`, `run_id` of a
    /// run that was not found, and so on.
    #[serde(default)]
    #[schema(value_type = Object)]
    pub details: Map<String, Value>,
}

impl ApiError {
    /// All findings of a `validation_error`; empty for other errors.
    pub fn findings(&self) -> Vec<Finding> {
        let errors = self.details.get("errors").cloned().unwrap_or_default();
        serde_json::from_value(errors).unwrap_or_default()
    }

    /// The calls with an unknown outcome that a refused fork may repeat; empty for other errors.
    pub fn unknown_outcomes(&self) -> Vec<String> {
        let steps = self.details.get("unknown_outcomes").cloned();
        serde_json::from_value(steps.unwrap_or_default()).unwrap_or_default()
    }
}

/// The kind of an error. It decides the status code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ErrorType {
    /// 400: a query parameter, a header or the syntax of the body is invalid.
    BadRequest,
    /// 401: the token is missing or wrong.
    Unauthorized,
    /// 403: the request comes from another origin or for another host, or the token has no right to it.
    Forbidden,
    /// 404: unknown route, or what it names does not exist.
    NotFound,
    /// 404: unknown run.
    RunNotFound,
    /// 404: unknown tool.
    ToolNotFound,
    /// 405: the route has no such method.
    MethodNotAllowed,
    /// 409: the run is not in a state for it, or the key was used for another request.
    Conflict,
    /// 410: the link has expired, or the run was erased.
    Gone,
    /// 413: the body is too large.
    PayloadTooLarge,
    /// 415: the route does not accept this type of body.
    UnsupportedMediaType,
    /// 422: the body is well-formed but not valid; `details.errors` lists all findings.
    ValidationError,
    /// 429: the node has no room for more at the moment.
    TooManyRequests,
    /// 500: the node failed.
    Internal,
    /// 503: the node cannot do it at the moment.
    Unavailable,
    /// A type of a later version.
    #[serde(other)]
    Other,
}

impl ErrorType {
    /// All types that a server of this version sends.
    pub const ALL: [Self; 15] = [
        Self::BadRequest,
        Self::Unauthorized,
        Self::Forbidden,
        Self::NotFound,
        Self::RunNotFound,
        Self::ToolNotFound,
        Self::MethodNotAllowed,
        Self::Conflict,
        Self::Gone,
        Self::PayloadTooLarge,
        Self::UnsupportedMediaType,
        Self::ValidationError,
        Self::TooManyRequests,
        Self::Internal,
        Self::Unavailable,
    ];

    /// The type as it is sent.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::BadRequest => "bad_request",
            Self::Unauthorized => "unauthorized",
            Self::Forbidden => "forbidden",
            Self::NotFound => "not_found",
            Self::RunNotFound => "run_not_found",
            Self::ToolNotFound => "tool_not_found",
            Self::MethodNotAllowed => "method_not_allowed",
            Self::Conflict => "conflict",
            Self::Gone => "gone",
            Self::PayloadTooLarge => "payload_too_large",
            Self::UnsupportedMediaType => "unsupported_media_type",
            Self::ValidationError => "validation_error",
            Self::TooManyRequests => "too_many_requests",
            Self::Internal => "internal",
            Self::Unavailable => "unavailable",
            Self::Other => "other",
        }
    }

    /// The status code of responses with this type.
    pub fn status(self) -> u16 {
        match self {
            Self::BadRequest => 400,
            Self::Unauthorized => 401,
            Self::Forbidden => 403,
            Self::NotFound | Self::RunNotFound | Self::ToolNotFound => 404,
            Self::MethodNotAllowed => 405,
            Self::Conflict => 409,
            Self::Gone => 410,
            Self::PayloadTooLarge => 413,
            Self::UnsupportedMediaType => 415,
            Self::ValidationError => 422,
            Self::TooManyRequests => 429,
            Self::Internal | Self::Other => 500,
            Self::Unavailable => 503,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn types_are_sent_by_their_names() {
        for kind in ErrorType::ALL {
            assert_eq!(serde_json::to_value(kind).unwrap(), json!(kind.as_str()));
        }
        let later: ErrorType = serde_json::from_value(json!("payment_required")).unwrap();
        assert_eq!(later, ErrorType::Other);
    }

    #[test]
    fn findings_come_from_the_details() {
        let error: ApiError = serde_json::from_value(json!({
            "error_type": "validation_error", "detail": "2 errors", "details": { "errors": [
                { "path": "plan.steps[0].tool", "message": "unknown" },
                { "path": "", "message": "empty" },
            ] },
        }))
        .unwrap();
        assert_eq!(error.findings().len(), 2);
        assert_eq!(error.findings()[0].path, "plan.steps[0].tool");
        let bare = json!({ "error_type": "conflict", "detail": "no" });
        let bare: ApiError = serde_json::from_value(bare).unwrap();
        assert_eq!(bare.findings(), []);
    }
}
