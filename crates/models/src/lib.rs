//! Language models over HTTP: four wire formats and a thin client.
//!
//! ```text
//!   ModelRequest ── wire: body ──> client: POST ──> decoder: events ── wire: read ──> Draft ──> Completion
//!                                     └── an error, also inside of a stream ── failure ──> ModelFailure
//!                                     └── a refusal ── differences, stale ──> the form of later requests
//! ```
//!
//! The [`proxy`] passes on requests that other programs have written.
//!
//! Architecture Invariant: only `client` does I/O, and a provider works on one request for a call. The same
//! conversation gives the same bytes until the provider refuses them, so that its prompt cache is hit.

mod additions;
mod advice;
mod client;
mod decoder;
mod differences;
mod failure;
mod frames;
mod parts;
mod provider;
pub mod proxy;
mod schema;
mod stale;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
mod wire;

pub use additions::Additions;
pub use client::{HttpModel, Timeouts};
pub use provider::{Provider, Wire};

#[cfg(test)]
mod tests;
