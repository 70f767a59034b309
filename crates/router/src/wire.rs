//! Questions and answers as bytes of the gateway's envelope: a kind and a body each, the body with a
//! version of its own.
//!
//! ```text
//!   ask     kind (of the envelope), version(1) JSON
//!   answer  version(1) code(1) ...       numbers are big endian
//! ```
//!
//! The run, the trace and the deadline travel in the envelope. What is not understood is an error
//! with a text, never a guess.

mod bodies;
pub(crate) mod relayed;
mod request;
mod response;
#[cfg(test)]
mod tests;

pub(crate) use request::{decode, encode};
pub(crate) use response::{decode_response, encode_response};

/// The kind of the calls that a frontend makes for workers; they have a form of their own.
pub(crate) const WORK: u16 = 48;
/// The kind of the requests for what a node knows of itself; they are plain JSON.
pub(crate) const REPORT: u16 = 49;
/// The kind of the messages about caps; they are plain JSON.
pub(crate) const CAPS: u16 = 57;
/// The kind of the requests that a node is to send to another one.
const RELAY: u16 = 50;
/// The kind of the calls that a frontend makes for the model proxy; they have a form of their own.
pub(crate) const PROXY: u16 = crane_cluster::gateway::envelope::WAITS | 60;

/// The only version so far.
const VERSION: u8 = 1;

/// Bytes that are not a valid request or response of this version.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub(crate) struct NotUnderstood(String);

impl NotUnderstood {
    fn new(text: impl std::fmt::Display) -> Self {
        Self(text.to_string())
    }
}

/// What follows the version.
fn versioned(bytes: &[u8]) -> Result<&[u8], NotUnderstood> {
    match bytes.split_first() {
        Some((&VERSION, rest)) => Ok(rest),
        Some((version, _)) => Err(NotUnderstood::new(format!(
            "version {version} is not known, only {VERSION}"
        ))),
        None => Err(NotUnderstood::new("it is empty")),
    }
}
