//! The gate for callers that are bound to a tenant.

use axum::http::request::Parts;
use crane_api_types::ErrorType;

use super::error::ApiError;
use super::state::Api;
use crate::token::Bound;

/// Lets a request of a bound caller pass, or refuses it.
pub(super) async fn gate(_: &Api, _: &Bound, _: &mut Parts) -> Result<(), ApiError> {
    let detail = "this request is closed to a caller that is bound to a tenant";
    Err(ApiError::new(ErrorType::Forbidden, detail))
}
