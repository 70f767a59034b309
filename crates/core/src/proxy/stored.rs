//! The stored form of a provider's response to a call through the model proxy, and the whole request and response as
//! reassembled for readers. A request's *head* is everything except its messages.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::json::Json;

/// The response of a provider. Its JSON is the output of the call's step.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredAnswer {
    /// The HTTP status.
    pub status: u16,
    /// The header `Content-Type`.
    pub content_type: String,
    /// How the body is packed, such as `deflate+base64`; `None` if it is the provider's text. The run does not read it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encoding: Option<String>,
    /// The body.
    pub body: String,
}

impl StoredAnswer {
    /// Whether a response with this status is recorded and replayed. Other statuses depend on the moment or on the
    /// node's API key.
    pub fn is_recorded(status: u16) -> bool {
        matches!(status, 200..300 | 400 | 405..=407 | 410..=428 | 430..500)
    }

    /// As it is stored.
    pub fn to_json(&self) -> Json {
        serde_json::to_string(self).map_or_else(|_| Json::null(), Json::from_string)
    }

    /// Parses a stored answer. Returns `None` for a reference to a payload, and for an output that a person supplied in
    /// place of the call's own.
    pub fn read(stored: &Json) -> Option<Self> {
        serde_json::from_str(stored.as_str()).ok()
    }
}

/// A recorded response, as the proxy gets it for a request that is sent again.
#[derive(Clone, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub struct ReplayedAnswer {
    /// The provider's answer, or the error that the caller got in its place.
    pub response: StoredAnswer,
    /// Whether it is the error for a response that began, and then broke off.
    pub is_broken_off: bool,
}

/// A proxied call, put together from what it and earlier calls have stored.
#[derive(Clone, Debug, PartialEq)]
pub struct Exchange {
    /// As [`RequestDigest::route`](super::RequestDigest::route).
    pub route: Arc<str>,
    /// The text of the request's head.
    pub head: Json,
    /// The text of each of its messages.
    pub messages: Vec<Json>,
    /// Its answer, if one is recorded.
    pub answer: Option<StoredAnswer>,
}
