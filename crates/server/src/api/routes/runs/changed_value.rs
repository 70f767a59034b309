//! Reads the header by which the sender of an input, a signal or an answer says that its value arrives changed.

use std::sync::Arc;

use axum::http::HeaderMap;
use crane_router::RouteError;
use percent_encoding::percent_decode;

use crate::api::state::Api;

const HEADER: &str = "crane-changed-value";

/// The message of the warning that the run is to get. A faulty header is repaired, since a warning fails no request.
pub(super) async fn read(api: &Api, headers: &HeaderMap) -> Result<Option<Arc<str>>, RouteError> {
    let Some(sent) = headers.get(HEADER).filter(|sent| !sent.is_empty()) else {
        return Ok(None);
    };
    let message = percent_decode(sent.as_bytes()).decode_utf8_lossy();
    Ok(Box::pin(api.node.runtime().changed_value(message.into_owned())).await?)
}
