//! Encodes the router's requests and responses for the gateway, which carries them between nodes in an *envelope*. Each
//! message has a kind and a body, and the body has its own version.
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

/// The message kind of the calls that a node forwards for workers. They have their own format.
pub(crate) const WORK: u16 = 48;
/// The message kind of the requests for a node's report about itself. They are plain JSON.
pub(crate) const REPORT: u16 = 49;
/// The message kind for cluster-wide limits (*caps*). These messages are plain JSON.
pub(crate) const CAPS: u16 = 57;
/// The message kind of the requests that a node is to relay to another node.
const RELAY: u16 = 50;
/// The message kind of the calls that a node forwards for the model proxy. They have their own format.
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

/// Checks the version byte, and returns the bytes after it.
fn versioned(bytes: &[u8]) -> Result<&[u8], NotUnderstood> {
    match bytes.split_first() {
        Some((&VERSION, rest)) => Ok(rest),
        Some((version, _)) => Err(NotUnderstood::new(format!(
            "version {version} is not known, only {VERSION}"
        ))),
        None => Err(NotUnderstood::new("it is empty")),
    }
}
