//! What the model proxy and a run say to each other.
//!
//! ```text
//!   request ── RequestDigest ─> Command::Proxy ─> Turn::proxied ─┬─ Recorded: the stored answer
//!                                                                ├─ Running:  follow that call; a new one has an effect
//!                                                                └─ Refused, UnknownKey
//!   Effect::StartStep with Forwarding ──> provider ──> Outcome::Forwarded or Outcome::Unanswered
//! ```
//!
//! Only the data is here, and none of it depends on a wire. The decisions are in `run/workflow/proxy`.

mod digest;
mod prompts;
mod stored;

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::ids::{Address, Attempt, StepIndex};
use crate::json::Json;
use crate::model::{Completion, ModelFailure};

pub(crate) use digest::joined;
pub use digest::{Piece, RequestDigest, ToolResult, WrittenTime, fingerprint};
pub use prompts::{Head, Prompts};
#[doc(hidden)]
pub use stored::ReplayedAnswer;
pub use stored::{Exchange, StoredAnswer};

/// The member `proxy` of an entry: this run of the function will send requests to models.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Opening {
    /// The SHA-256 of the key in its address, as 64 hexadecimal digits.
    pub key_sha256: Arc<str>,
    /// The worker's clock when this run of the function began, in milliseconds since 1970.
    pub started_ms: i64,
    /// The worker's clock when it sent the entry.
    pub now_ms: i64,
    /// How far the worker's zone is ahead of UTC, in seconds.
    #[serde(default)]
    pub utc_offset_s: i32,
    /// Whether the clock rule is off.
    #[serde(default)]
    pub exact: bool,
    /// Whether a request may take the answer that another code version has got for another prompt.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub conversation: bool,
    /// Set by the node: why the worker's token may not call models.
    #[serde(default, rename = "_refusal", skip_serializing_if = "Option::is_none")]
    pub refusal: Option<Arc<str>>,
}

/// A request on its way to the run.
#[derive(Clone, Debug)]
pub struct ProxyInput {
    /// Chosen by the run's actor, and different for each input. The answer and the effect have it.
    pub ticket: u64,
    /// The step of the function.
    pub step: StepIndex,
    /// Its attempt.
    pub attempt: Attempt,
    /// As [`Opening::key_sha256`], of the key in the request's address.
    pub key_sha256: Arc<str>,
    /// The id of the local call in which the request is made.
    pub parent: Option<Arc<str>>,
    /// The client's id for the request. A repeat of an id gets the call of its first try.
    pub request_id: Option<Arc<str>>,
    /// Whether the client says that it has sent this request before.
    pub is_retry: bool,
    /// The name of its model, which has the [entry](crate::model::entry_of) that serves it.
    pub model: Arc<str>,
    /// What it asks; `None` for a request that is no step, such as for a count of tokens. That only gets
    /// [`ProxyAnswer::Allowed`] or a refusal.
    pub digest: Option<Arc<RequestDigest>>,
}

/// What a request gets. One that waits for a place or for room in a budget gets it in a later turn.
#[derive(Clone, Debug, PartialEq)]
pub enum ProxyAnswer {
    /// The record has its answer.
    Recorded {
        /// The call.
        call: ProxiedCall,
        /// A [`StoredAnswer`] as JSON, or a [reference](Json::reference) to one.
        answer: Json,
    },
    /// This attempt of a call answers it. If the request has started it, the same turn has the effect; else it joins.
    Running(ProxiedCall),
    /// It has no digest, and may be forwarded.
    Allowed,
    /// The attempt runs, but no entry has brought this key yet. Nothing has changed, and it may be sent again.
    UnknownKey,
    /// It is not made.
    Refused(Refusal),
}

/// An attempt of a proxied call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProxiedCall {
    /// Its step.
    pub step: StepIndex,
    /// The attempt.
    pub attempt: Attempt,
    /// Its address.
    pub address: Address,
}

/// Why a run does not make a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// A budget has no room for it, and the attempt of the function ends.
    Budget,
    /// The key or the attempt has ended.
    Ended,
    /// The worker's token may not call models, for this reason.
    Denied(Arc<str>),
    /// Too many requests wait already. It may be sent again.
    Unavailable,
    /// It is wrong in this way.
    Invalid(Arc<str>),
}

/// What an attempt of a proxied call sends. Its [`ModelCall`](crate::model::ModelCall) has the model and the estimate,
/// and an empty request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Forwarding {
    /// The ticket of the `ProxyInput` whose request is sent.
    pub ticket: u64,
    /// The limit of each answer that must be put into the request, in tokens; `None` if the request stays as it is.
    pub limit: Option<u64>,
}

/// A provider's whole response to a proxied call.
#[derive(Clone, Debug, PartialEq)]
pub struct Forwarded {
    /// The response, without secrets. The run keeps it if its status [is recorded](StoredAnswer::is_recorded).
    pub answer: StoredAnswer,
    /// What it means. Of a reply the run only asks whether it has calls.
    pub result: Result<Completion, ModelFailure>,
}
