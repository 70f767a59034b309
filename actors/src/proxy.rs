//! The model proxy at the owner of a run: requests in a provider's own format become model calls of a workflow.

mod port;

pub use port::{Fragment, Headers, ParsedRequest, Piece, ProxyRequest, ProxyResponse, Wires};
