//! The trait through which a run looks inside proxied model requests without knowing the provider's format. It
//! separates the *prompt* (instructions, tool definitions and sampling settings) from the conversation, so that a
//! recorded answer can still be matched after the prompt was edited. A request's *head* is everything except its
//! messages.
//!
//! A `Piece` is the head or one message, as canonical JSON with its hashes.

use std::collections::BTreeMap;
use std::fmt;

use super::{Piece, StoredAnswer};
use crate::json::Json;
use crate::model::Reply;

/// Reads the pieces of new and stored requests. A run asks only when it compares requests of two code versions,
/// or requests whose tool calls differ.
pub trait Prompts: fmt::Debug + Sync {
    /// The head of a request.
    fn head(&self, head: &Json) -> Head;

    /// The piece of a message, if that is an instruction.
    fn instruction(&self, message: &Json) -> Option<Piece>;

    /// The names of the tools that an answer calls.
    fn called(&self, route: &str, answer: &StoredAnswer) -> Vec<String>;

    /// What an answer says, if it can be read.
    fn said(&self, _route: &str, _answer: &StoredAnswer) -> Option<Reply> {
        None
    }

    /// The ids that an answer gives its tool calls.
    fn given_ids(&self, _route: &str, _answer: &StoredAnswer) -> Vec<String> {
        Vec::new()
    }

    /// The ids of the tool calls in a message.
    fn call_ids(&self, _route: &str, _message: &Json) -> Vec<String> {
        Vec::new()
    }

    /// The messages with the ids of their tool calls and results replaced according to the given map.
    fn with_ids(
        &self,
        _route: &str,
        messages: &[Piece],
        _others: &BTreeMap<String, String>,
    ) -> Vec<Piece> {
        messages.to_vec()
    }
}

/// An implementation has no data, so it must not affect whether two requests are equal.
impl PartialEq for dyn Prompts {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

/// What the head of a request says.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Head {
    /// All of it.
    pub piece: Piece,
    /// The hash of what is not its prompt, such as the model and the schema of the answer.
    pub fixed: u128,
    /// The tools by name. A tool through which the model returns its final answer also has the hash of its schema.
    pub tools: BTreeMap<String, Option<u128>>,
}

impl Head {
    /// A head with these parts.
    pub fn new(piece: Piece, fixed: u128, tools: BTreeMap<String, Option<u128>>) -> Self {
        Self {
            piece,
            fixed,
            tools,
        }
    }
}
