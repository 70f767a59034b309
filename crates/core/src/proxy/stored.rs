//! The answer of a proxied call as it is stored, and a whole call as readers get it.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::json::Json;

/// The member that marks the replayed error of a response that broke off.
const BROKEN_OFF: &str = "broken_off";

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
    /// Whether a response with this status is given again. The others depend on the moment or on the node's key.
    pub fn is_recorded(status: u16) -> bool {
        matches!(status, 200..300 | 400 | 405..=407 | 410..=428 | 430..500)
    }

    /// As it is stored.
    pub fn to_json(&self) -> Json {
        serde_json::to_string(self).map_or_else(|_| Json::null(), Json::from_string)
    }

    /// As a replay gets it in place of a response that began, and then broke off.
    pub(crate) fn to_broken_off(&self) -> Json {
        let mut answer = serde_json::json!(self);
        answer[BROKEN_OFF] = true.into();
        Json::from_value(&answer)
    }

    /// Whether this answer, which was read from `stored`, stands for a response that broke off.
    #[doc(hidden)]
    pub fn is_broken_off(&self, stored: &Json) -> bool {
        !Self::is_recorded(self.status) && stored.to_value()[BROKEN_OFF] == true
    }

    /// The answer with this JSON; `None` for a reference, and for an output that a person has assumed.
    pub fn read(stored: &Json) -> Option<Self> {
        serde_json::from_str(stored.as_str()).ok()
    }
}

/// A proxied call, put together from what it and earlier calls have stored.
#[derive(Clone, Debug, PartialEq)]
pub struct Exchange {
    /// As [`RequestDigest::route`](super::RequestDigest::route).
    pub route: Arc<str>,
    /// The text of the request's head.
    pub head: Json,
    /// Those of its messages.
    pub messages: Vec<Json>,
    /// Its answer, if one is recorded.
    pub answer: Option<StoredAnswer>,
}
