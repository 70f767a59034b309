//! What events record for the model proxy: the key with which a workflow function sends model requests, and the hashes
//! (*terms*) by which a repeated request is matched to its recorded answer.
//!
//! A request's *head* is everything except its messages. If its first messages are those of an earlier call, that call
//! is its *base*, and they are not stored again. A *local call* is a step that runs in the function's own process. The
//! *clock rule* lets two requests match although they mention different current dates or times.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// A run of a function that sends requests to models.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProxySession {
    /// A hash of the hash of its key.
    #[serde(default, rename = "_key")]
    pub key: u128,
    /// The worker's clock when this run of the function began, in milliseconds since 1970.
    pub started_ms: i64,
    /// How far that clock is ahead of the node's.
    pub clock_offset_ms: i64,
    /// How far the worker's zone is ahead of UTC, in seconds.
    pub utc_offset_s: i32,
    /// Whether the clock rule is off.
    pub exact: bool,
    /// Why the worker's token may not call models.
    pub refusal: Option<Arc<str>>,
    /// Whether requests are also matched by their conversation. It is stored only if set, so no field may follow it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub conversation: bool,
}

/// What the fold keeps of a proxied request, so that matching reads no payload. Events have it inside, so it cannot get
/// new fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestTerms {
    /// The hash of the request and of the local call around it.
    pub exact: u128,
    /// The hash of the request and of the local call around it, with all dates and times masked.
    pub masked: u128,
    /// The hash of the request and of the local call around it, with only the times masked that were "now"; `None` if
    /// there was no such time.
    pub clocked: Option<u128>,
    /// The hash of its head, with all times masked.
    pub head: u128,
    /// Whether this call stores that head.
    pub has_head: bool,
    /// The id of the call that has its first messages.
    pub base: Option<Arc<str>>,
    /// How many messages these are.
    pub shared: u32,
    /// For each message that it stores itself, the hash of that and all before it, with all times masked. Early messages
    /// may have 0 instead.
    pub links: Vec<u128>,
    /// How many times it has.
    pub time_count: u32,
    /// The dates and times in the request that differ from those in its base, each with its position.
    pub times: Vec<(u32, Stamp)>,
}

/// A request that has taken the answer to one with another prompt. Events have it inside, so it cannot get new fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RequestMatch {
    /// As [`RequestTerms::masked`].
    pub masked: u128,
    /// All of its times.
    pub times: Vec<Stamp>,
    /// The hash of both prompts; 0 if a fork or a retried run has only asked for an earlier call again.
    pub edit: u128,
}

/// A date or a time in a request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stamp {
    /// As it stands there.
    pub text: Arc<str>,
    /// Whether it lay between the start of the function and the request, by the worker's clock.
    pub is_now: bool,
}

impl RequestMatch {
    pub(super) fn content_bytes(&self) -> usize {
        let times = self.times.iter().map(|stamp| stamp.text.len() + 2);
        2 * size_of::<u128>() + times.sum::<usize>()
    }
}

impl RequestTerms {
    pub(super) fn content_bytes(&self) -> usize {
        let times = self.times.iter().map(|(_, stamp)| stamp.text.len() + 4);
        size_of::<u128>() * (4 + self.links.len()) + times.sum::<usize>()
    }
}
