//! API types of the model proxy, which records the requests that a workflow's code sends to model providers: the
//! providers that it supports, and the request with which a workflow's function enables it.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The providers whose requests the model proxy takes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ProxyProviders {
    /// The providers of the entries in `[models]`, and the official provider of each wire that an entry uses.
    pub providers: Vec<ProxyProvider>,
}

/// A provider.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
pub struct ProxyProvider {
    /// `openai`, `anthropic` or `gemini`.
    pub wire: String,
    /// The URL to which clients add a route, such as `https://api.openai.com/v1`.
    pub base_url: String,
    /// The headers, in lower case, that its entries take from the caller. Send credentials only in these.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub forward_headers: Vec<String>,
    /// What the proxy takes for it and older nodes refuse: the routes `responses/compact` and `interactions`, and the
    /// version `v1beta1`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accepts: Vec<String>,
}

/// Opens the model proxy for one run of a function. It ends the key of an earlier one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ProxyOpening {
    /// The SHA-256 of the key in the proxy's address, in 64 hexadecimal digits.
    #[schema(pattern = "^[0-9a-f]{64}$")]
    pub key_sha256: String,
    /// The worker's clock when this run of the function began, in milliseconds since 1970.
    pub started_ms: i64,
    /// The worker's clock when the entry was sent, in milliseconds since 1970.
    pub now_ms: i64,
    /// The seconds by which the worker's time zone is ahead of UTC.
    #[serde(default)]
    pub utc_offset_s: i32,
    /// Whether requests that differ in the current time count as different.
    #[serde(default)]
    pub exact: bool,
    /// Whether a request may take the answer that another code version has got for other instructions, tool definitions
    /// or sampling settings. Send it only if the task has `rules`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub conversation: bool,
}
