//! A provider-independent summary (*digest*) of a request to the model proxy. The run uses it to match the request
//! against recorded ones, and to estimate its cost.
//!
//! A request is split into *pieces*: its *head*, which is everything except the messages, and each message. Pieces are
//! also hashed with their dates and times masked, for the *clock rule*, which lets requests match although the current
//! time in them differs.

use std::sync::Arc;

use super::Prompts;
use crate::json::Json;

/// A collision-resistant hash of 128 bits.
pub fn fingerprint(text: &[u8]) -> u128 {
    let mut first = [0; 16];
    first.copy_from_slice(&blake3::hash(text).as_bytes()[..16]);
    u128::from_le_bytes(first)
}

/// The hash of two hashes, in this order.
pub(crate) fn joined(first: u128, second: u128) -> u128 {
    fingerprint([first.to_le_bytes(), second.to_le_bytes()].as_flattened())
}

/// A request to a model. Two requests are equal if their `route`, `model`, `previous_response` and pieces are.
#[derive(Clone, Debug, PartialEq)]
pub struct RequestDigest {
    /// Names the route, and whatever else in the address changes the response. A stored request is read by it.
    pub route: Arc<str>,
    /// The model as the request names it.
    pub model: Arc<str>,
    /// The provider's id for the response that it continues. It is not in the head, which would differ in each turn.
    pub previous_response: Option<Arc<str>>,
    /// All but the messages: the system prompt (also if it is written as the first messages), tools and settings.
    pub head: Piece,
    /// The messages, in their order.
    pub messages: Vec<Piece>,
    /// The results of the client's tools in the messages, in their order.
    pub tool_results: Vec<ToolResult>,
    /// About how many tokens the model reads, without those of the response that it continues.
    pub input_tokens: u64,
    /// The client's limit of each answer, in tokens.
    pub max_output: Option<u64>,
    /// The lowest limit that the provider would accept with this request; 0 for any.
    pub least_output: u64,
    /// How many answers it asks for; 0 for embeddings.
    pub answers: u64,
    /// Separates the request's prompt from its conversation; `None` for embeddings.
    pub prompts: Option<&'static dyn Prompts>,
}

/// The head of a request, or one of its messages.
#[derive(Clone, Debug, PartialEq)]
pub struct Piece {
    /// Its canonical text, which is stored: sorted keys, and no fields that are ignored.
    pub json: Json,
    /// The [`fingerprint`] of that text.
    pub exact: u128,
    /// The fingerprint of the text with a mask in place of each of its `times`. It does not depend on other pieces.
    pub masked: u128,
    /// The times in it to which the clock rule may apply, in the order of the text.
    pub times: Vec<WrittenTime>,
}

impl Piece {
    /// A piece without times.
    pub fn plain(json: Json) -> Self {
        let exact = fingerprint(json.as_str().as_bytes());
        Self {
            json,
            exact,
            masked: exact,
            times: Vec::new(),
        }
    }
}

/// A date or a time in a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WrittenTime {
    /// As it stands there.
    pub text: Arc<str>,
    /// Its beginning in milliseconds since 1970. One without a zone is read as UTC.
    pub from_ms: i64,
    /// Its length by its precision: a day for a date, a minute for a time without seconds.
    pub width_ms: i64,
    /// Whether it names its zone. If not, it may also be meant in the worker's.
    pub has_zone: bool,
}

/// The result of a tool in a request.
#[derive(Clone, Debug, PartialEq)]
pub struct ToolResult {
    /// The position of its message, from 0.
    pub message: usize,
    /// The provider's id for the call, if it has one.
    pub call_id: Option<Arc<str>>,
    /// The tool; empty if the request does not have the call, as with `previous_response`.
    pub name: Arc<str>,
    /// The arguments of the call; `null` if the request does not have them.
    pub arguments: Json,
    /// Whether the request marks it as an error.
    pub is_error: bool,
}
