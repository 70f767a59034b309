//! The messages between the model proxy and a run. A workflow's function sends its model requests through the proxy, so
//! that the run can record each answer, and return it again when the function is replayed.
//!
//! ```text
//!   request ── RequestDigest ─> Command::Proxy ─> Turn::proxied ─┬─ Recorded: the stored answer
//!                                                                ├─ Running:  follow that call; a new one has an effect
//!                                                                └─ Refused, UnknownKey
//!   Effect::StartStep with Forwarding ──> provider ──> Outcome::Forwarded or Outcome::Unanswered
//! ```
//!
//! Only the data is here, and none of it depends on a provider's format. The decisions are in `run/workflow/proxy`.
//!
//! The recorded calls of a workflow are its *record*, and an *entry* is a message in which the function reports its new
//! calls and results. A *local call* is a step that runs in the function's own process.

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

/// The `proxy` member of an entry that a worker sends to the run. It announces that this execution of the function will
/// send model requests.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Opening {
    /// The SHA-256 of the key in the function's proxy URL, as 64 hexadecimal digits.
    pub key_sha256: Arc<str>,
    /// The worker's clock when this execution of the function began, in milliseconds since 1970.
    pub started_ms: i64,
    /// The worker's clock when it sent the entry.
    pub now_ms: i64,
    /// How far the worker's zone is ahead of UTC, in seconds.
    #[serde(default)]
    pub utc_offset_s: i32,
    /// Whether the clock rule is off. That rule lets requests match although they mention different current dates or
    /// times.
    #[serde(default)]
    pub exact: bool,
    /// Whether a request may reuse the answer that another code version got for the same messages with a different
    /// prompt.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub conversation: bool,
    /// Set by the node: why the worker's token may not call models.
    #[serde(default, rename = "_refusal", skip_serializing_if = "Option::is_none")]
    pub refusal: Option<Arc<str>>,
}

/// A request on its way to the run.
#[derive(Clone, Debug)]
pub struct ProxyInput {
    /// A number that the run's actor chooses, different for each input. The run's response and its effect carry it too.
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
    /// The name of the request's model, which includes the [entry](crate::model::entry_of) in the node's model settings
    /// that serves it.
    pub model: Arc<str>,
    /// The content of the request. It is `None` for a request that is not recorded as a step, such as a token count,
    /// which only gets [`ProxyAnswer::Allowed`] or a refusal.
    pub digest: Option<Arc<RequestDigest>>,
}

/// The run's response to a request. A request that waits for a concurrency slot or for budget gets its response in a
/// later turn.
#[derive(Clone, Debug, PartialEq)]
pub enum ProxyAnswer {
    /// The record has its answer.
    Recorded {
        /// The call.
        call: ProxiedCall,
        /// A [`StoredAnswer`] as JSON, or a [reference](Json::reference) to one.
        answer: Json,
    },
    /// This attempt of a call will answer the request. If the request started it, the same turn has the effect that
    /// makes the call; otherwise the request joins an attempt in progress.
    Running(ProxiedCall),
    /// It has no digest, and may be forwarded.
    Allowed,
    /// The attempt is running, but the worker has not announced this key yet. Nothing has changed, and the request may
    /// be sent again.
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
