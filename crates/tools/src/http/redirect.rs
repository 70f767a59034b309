//! Follows HTTP redirects for the `http` tool. The HTTP client does not follow them itself, so that each new URL is
//! checked against the allowed addresses.
//!
//! Rules: RFC 9110 section 15.4, and the Fetch standard for methods and credentials.

use crane_core::tool::ToolError;
use reqwest::header::{
    CONTENT_ENCODING, CONTENT_LANGUAGE, CONTENT_LENGTH, CONTENT_LOCATION, CONTENT_TYPE, HeaderName,
    LOCATION,
};
use reqwest::{Method, Response, StatusCode};

use super::request::Request;
use super::secrets::Carried;

/// Headers that describe the body, and are removed together with it.
const OF_THE_BODY: [HeaderName; 5] = [
    CONTENT_ENCODING,
    CONTENT_LANGUAGE,
    CONTENT_LENGTH,
    CONTENT_LOCATION,
    CONTENT_TYPE,
];

/// The next request, if the response is a redirect. `carried` has the call's secrets, and the hosts that may get them.
pub(super) fn follow(
    request: &Request,
    response: &Response,
    carried: Carried<'_>,
) -> Result<Option<Request>, ToolError> {
    let status = response.status();
    let Some(location) = response.headers().get(LOCATION) else {
        return Ok(None);
    };
    if !matches!(status.as_u16(), 301 | 302 | 303 | 307 | 308) {
        return Ok(None);
    }
    let unusable = || {
        ToolError::permanent(format!(
            "{} returned {status} with an invalid Location header",
            request.name()
        ))
    };
    let location = std::str::from_utf8(location.as_bytes()).map_err(|_| unusable())?;
    let mut next = request.clone();
    next.url = request.url.join(location).map_err(|_| unusable())?;
    next.url.set_fragment(None);
    if becomes_get(status, &request.method) {
        next.method = Method::GET;
        next.body = None;
        for name in OF_THE_BODY {
            next.headers.remove(name);
        }
    }
    carried.redirect(&request.url, &mut next)?;
    Ok(Some(next))
}

fn becomes_get(status: StatusCode, method: &Method) -> bool {
    match status {
        StatusCode::MOVED_PERMANENTLY | StatusCode::FOUND => *method == Method::POST,
        StatusCode::SEE_OTHER => *method != Method::GET && *method != Method::HEAD,
        _ => false,
    }
}
