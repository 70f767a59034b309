//! Converts errors into ones that are safe to show to a chat page.
//!
//! The runtime's errors are written for a backend, and may quote inputs, labels, the key of a thread or the names of
//! steps. So a page gets only their kind, with a text that is written here.

use crane_api_types::ErrorType;
use crane_core::plan::Finding;
use crane_router::{ErrorKind, RouteError};

use crate::api::http::error::ApiError;

/// Converts an error of the runtime or the router for a page.
pub(super) fn of(error: impl Into<RouteError>) -> ApiError {
    let error: RouteError = error.into();
    let (error_type, detail) = match error.kind {
        ErrorKind::Invalid => return of_findings(&error),
        ErrorKind::NotFound | ErrorKind::NotInRun => {
            (ErrorType::NotFound, "this chat has no such turn; reload it")
        }
        ErrorKind::Forbidden => (ErrorType::Forbidden, "this pass does not allow that"),
        ErrorKind::Conflict => (
            ErrorType::Conflict,
            "the chat cannot take that now; reload it, and try again when its answer is complete",
        ),
        // In a chat, 410 means that the pass is revoked.
        ErrorKind::Gone => (
            ErrorType::Conflict,
            "the message with this id was erased; send it with a new id",
        ),
        ErrorKind::TooMany => (
            ErrorType::TooManyRequests,
            "too many messages are waiting; try again when some have been answered",
        ),
        ErrorKind::Unavailable => (
            ErrorType::Unavailable,
            "the chat is not available at the moment; send the same request again",
        ),
        ErrorKind::Damaged | ErrorKind::Internal => {
            return ApiError::internal(error.cause.unwrap_or(error.message));
        }
    };
    let mut refusal = ApiError::new(error_type, detail);
    refusal.retry_after = error.retry_after;
    refusal.because(error.cause.unwrap_or(error.message))
}

/// The error that a page gets when the submission of its message fails. A conflict without details keeps its text,
/// which names nothing and says what to do.
pub(super) fn of_submission(error: RouteError) -> ApiError {
    let has_details = error
        .details
        .as_object()
        .is_none_or(|details| !details.is_empty());
    match error.kind {
        ErrorKind::Conflict if !has_details => conflict(&error.message),
        _ => of(error),
    }
}

/// The chat is not in a state for the request.
pub(super) fn conflict(detail: &str) -> ApiError {
    ApiError::new(ErrorType::Conflict, detail)
}

/// Something in the body is wrong.
pub(super) fn invalid(path: &str, message: impl Into<String>) -> ApiError {
    ApiError::invalid(&[Finding {
        path: path.to_owned(),
        message: message.into(),
    }])
}

/// Converts a validation error. Only the findings about the text and the files concern the page's own data.
fn of_findings(error: &RouteError) -> ApiError {
    let all = serde_json::from_value::<Vec<Finding>>(error.details["errors"].clone());
    let own = all.unwrap_or_default().into_iter().filter_map(|found| {
        let path = found.path.strip_prefix("input.")?.to_owned();
        let is_own = matches!(path.split('.').next(), Some("text" | "files"));
        is_own.then_some(Finding { path, ..found })
    });
    match own.collect::<Vec<_>>() {
        own if own.is_empty() => invalid(
            "",
            "the message is too large, or the workflow has changed since the pass was made; shorten the message, or \
             get a new pass",
        ),
        own => ApiError::invalid(&own),
    }
}

#[cfg(test)]
mod tests {
    use crane_actors::submit::SubmitError;
    use crane_core::RunId;
    use crane_core::run::Rejected;

    use super::*;

    fn text(error: &ApiError) -> String {
        serde_json::to_string(&**error).unwrap()
    }

    fn finding(path: &str, message: &str) -> Finding {
        let (path, message) = (path.to_owned(), message.to_owned());
        Finding { path, message }
    }

    #[test]
    fn a_page_gets_the_kind_of_an_error_and_none_of_its_names() {
        let (tenant, job) = ("hidden".to_owned(), RunId::from_bytes([1; 16]));
        for error in [
            RouteError::from(SubmitError::Erasing { tenant, job }),
            RouteError::from(Rejected::MayNotApprove("hidden".to_owned())),
            RouteError::from(Rejected::AsksAgain("hidden".to_owned())),
            RouteError::invalid(&[finding("input.text_of_backend", "\"hidden\" is too long")]),
            RouteError::invalid(&[finding("labels.hidden", "is missing")]),
        ] {
            let (for_backend, for_page) = (ApiError::from(error.clone()), of(error));
            assert!(text(&for_backend).contains("hidden"));
            assert!(!text(&for_page).contains("hidden"), "{}", text(&for_page));
            assert_eq!(for_page.error_type, for_backend.error_type);
        }
    }

    #[test]
    fn a_page_learns_what_is_wrong_with_its_own_text() {
        let findings = [
            finding("input.user", "hidden"),
            finding("input.text", "is too long"),
        ];
        let seen = text(&of(RouteError::invalid(&findings)));
        assert!(
            seen.contains("is too long") && !seen.contains("hidden"),
            "{seen}"
        );
    }
}
