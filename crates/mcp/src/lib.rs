//! The Model Context Protocol (MCP) in both directions, with and without the `initialize` handshake.
//!
//! ```text
//!   step ──> tool NAME.tool ──> client ──> a child process, or a URL
//!   an MCP client ──> /mcp, crane mcp ──> server ──> requests of the HTTP API
//! ```
//!
//! Architecture Invariant: only this crate names `rmcp`. It has no rules about runs or roles.

pub mod client;
mod lines;
pub mod server;

/// How Crane introduces itself.
fn identity() -> rmcp::model::Implementation {
    rmcp::model::Implementation::new("crane", env!("CARGO_PKG_VERSION"))
}
