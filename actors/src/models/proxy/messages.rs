//! The model proxy's messages between the node that receives a request and the node that owns its run. Nodes send them
//! as JSON, so fields can be added but not changed or removed.

use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use crane_core::tool::{ErrorKind, ToolError};
use crane_core::{Address, Attempt, limits};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::caller::CallerHeaders;
use crate::ports::wires::ProxyRequest;

/// The workflow function that sent a request, as the request's URL identifies it. The URL has a token `KEY.TASK`, with
/// a secret key and the function's task, and the id of the enclosing call, if any.
#[derive(Clone, Serialize, Deserialize)]
pub struct ProxySender {
    /// The task of the function.
    pub task: String,
    /// The hash of its key, in hexadecimal digits. The key itself stays at the node that gets the request.
    pub(crate) key_sha256: String,
    /// The id of the call in the worker, such as a step, inside which the request was made.
    pub(crate) parent: Option<String>,
    /// The client's headers. A node of an earlier release ignores them.
    #[serde(default)]
    pub(crate) headers: CallerHeaders,
}

impl ProxySender {
    /// Parses the token `KEY.TASK` and the id of the enclosing call, which is `-` if there is none.
    ///
    /// # Errors
    /// If either is malformed. The text shows neither.
    pub fn read(token: &str, parent: &str) -> Result<Self, Refusal> {
        let decode = |text: &str| String::from_utf8(URL_SAFE_NO_PAD.decode(text).ok()?).ok();
        let read = || {
            let (key, task) = token.split_once('.')?;
            let parent = match parent {
                "-" => None,
                id => Some(decode(id).filter(|id| id.len() <= limits::CALL_ID_BYTES)?),
            };
            Some(Self {
                task: decode(task)?,
                key_sha256: hex::encode(Sha256::digest(key)),
                parent,
                headers: CallerHeaders::default(),
            })
        };
        read().ok_or_else(|| {
            Refusal::invalid(
                "invalid address of the model proxy; use the one that model_url() returns",
            )
        })
    }

    /// Adds what the request's headers say: the client's key, its account, the request that this one follows, and the
    /// headers that entries of `[models]` have `forwarded`.
    ///
    /// # Errors
    /// If one of them is too long. The text does not show it.
    pub fn with_headers(
        self,
        header: impl Fn(&str) -> Option<String>,
        forwarded: &[String],
    ) -> Result<Self, Refusal> {
        let headers = CallerHeaders::read(header, forwarded)?;
        Ok(Self { headers, ..self })
    }
}

impl fmt::Debug for ProxySender {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ProxySender").finish_non_exhaustive()
    }
}

/// A proxied request, with the metadata that Crane reads from its URL and headers.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ProxyCall {
    /// Who sends it.
    pub sender: ProxySender,
    /// The provider's base URL, to which the client meant to send the request.
    pub origin: Option<String>,
    /// The id of the request, which stays the same when it is repeated.
    pub id: String,
    /// Whether its client says that it is a repeat.
    pub is_retry: bool,
    /// The request.
    pub request: ProxyRequest,
}

/// The step that answers a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AnsweredBy {
    /// Its address.
    pub step: Address,
    /// Its attempt.
    pub attempt: Attempt,
}

/// Why a request has no complete response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refusal {
    /// For programs.
    pub kind: RefusalKind,
    /// For people.
    pub message: String,
}

/// The kinds of a [`Refusal`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RefusalKind {
    /// A budget has no room for the call.
    Budget,
    /// The function's attempt has ended, or the key does not belong to that attempt.
    Ended,
    /// The worker's token may not call the model.
    Denied,
    /// The request is malformed, or names no model of the node.
    Invalid,
    /// The provider is unreachable, silent, or has broken off. It is the only failure that is not Crane's own.
    Provider,
    /// The node does not own the run, and has done nothing.
    Elsewhere,
    /// The run or the model cannot be reached at the moment.
    #[serde(other)]
    Unavailable,
}

impl Refusal {
    /// A refusal with a custom message.
    pub fn new(kind: RefusalKind, message: impl Into<String>) -> Self {
        let message = message.into();
        Self { kind, message }
    }

    /// The refusal of a request that is wrong.
    pub fn invalid(message: impl Into<String>) -> Self {
        Self::new(RefusalKind::Invalid, message)
    }

    /// The refusal of a request that could not be sent because of `error`.
    pub(crate) fn of_unsent(error: &ToolError) -> Self {
        match error.kind {
            ErrorKind::Budget => RefusalKind::Budget.into(),
            ErrorKind::Permanent => Self::invalid(&*error.message),
            _ => Self::new(RefusalKind::Unavailable, &*error.message),
        }
    }
}

impl From<RefusalKind> for Refusal {
    /// These texts have no digits: frameworks search errors for status codes, and would sleep and try again.
    fn from(kind: RefusalKind) -> Self {
        let message = match kind {
            RefusalKind::Budget => {
                "the budget of this run has no room for the call; `crane runs show` tells which limit was reached, \
                 and `crane runs retry --budget` adds to it once the run has failed"
            }
            RefusalKind::Ended => {
                "this attempt of the workflow has ended, and makes no further calls"
            }
            RefusalKind::Denied => {
                "the worker's token may not call this model; add it to the token's calls"
            }
            RefusalKind::Invalid => "the request is not valid",
            RefusalKind::Provider => "the provider has not answered",
            RefusalKind::Elsewhere | RefusalKind::Unavailable => {
                "the run cannot be reached at the moment; try again"
            }
        };
        Self::new(kind, message)
    }
}
