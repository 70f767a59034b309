//! Reads idempotency keys, by which a repeated request is recognized, from request headers.

use axum::http::HeaderMap;
use crane_core::limits;

use super::error::ApiError;

/// The header of a key that the client has chosen.
pub(in crate::api) const IDEMPOTENCY: &str = "Idempotency-Key";
/// The header with which services number their webhooks (Standard Webhooks); a repeated one keeps its
/// number.
pub(in crate::api) const WEBHOOK: &str = "webhook-id";

/// The key in the header `name`, if there is one.
pub(in crate::api) fn read(headers: &HeaderMap, name: &str) -> Result<Option<String>, ApiError> {
    let mut given = headers.get_all(name).iter();
    let Some(key) = given.next() else {
        return Ok(None);
    };
    if given.next().is_some() {
        return Err(ApiError::header(name, "is given twice"));
    }
    let length = key.as_bytes().len();
    if length > limits::REQUEST_KEY_BYTES {
        let limit = limits::REQUEST_KEY_BYTES;
        let detail = format!("is {length} characters long, the limit is {limit}");
        return Err(ApiError::header(name, detail));
    }
    match key.to_str() {
        Ok(text) if !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_graphic()) => {
            Ok(Some(text.to_owned()))
        }
        _ => Err(ApiError::header(
            name,
            "must be 1 to 255 visible ASCII characters, without blanks",
        )),
    }
}
