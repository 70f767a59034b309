//! The part of the model proxy that runs on the node that owns a run. A workflow's code sends requests in a provider's
//! own format to the proxy, which records each as a model call of that workflow.
//!
//! ```text
//!   request ── parse, choose the model ──> run actor ─┬─ recorded ──────────────────────────> LiveResponse
//!                                                     ├─ running ───────────────────────────>   │    ^
//!                                                     └─ new ── sync ── step actor ── provider ─│────┘
//!   readers, at this node or another <──────────────────────────────────────────────────────────┘
//! ```
//!
//! A call belongs to its step actor and not to a client, so it outlives the worker that has asked.
//!
//! Architecture Invariant: no reader gets the end of a response before the end of its step is durable.

pub(crate) mod caller;
pub(crate) mod calls;
pub(crate) mod choice;
mod fallbacks;
mod hiding;
pub(crate) mod live;
pub(crate) mod messages;
pub(crate) mod order;
mod patience;
pub(crate) mod prefixes;
mod readers;
pub(crate) mod relay;

use std::sync::Arc;
use std::sync::atomic::AtomicU64;

pub use crate::ports::wires::{
    Continued, Fragment, Headers, ParsedRequest, Piece, Prefix, ProxyRequest, ProxyResponse, Wires,
};
pub use live::{Chunk, LiveResponse, ResponseHead};
pub use messages::{AnsweredBy, ProxyCall, ProxySender, Refusal, RefusalKind};

/// What a node keeps for the proxy.
#[derive(Debug)]
pub(crate) struct Proxy {
    pub(crate) wires: Option<Arc<dyn Wires>>,
    pub(crate) readers: Arc<readers::RemoteReaders>,
    pub(crate) arrivals: Arc<order::Arrivals>,
    pub(crate) prefixes: Arc<prefixes::Prefixes>,
    pub(crate) replaced_keys: caller::ReplacedKeys,
    pub(crate) fallbacks: fallbacks::Fallbacks,
    /// The counter that gives each request to a run its *ticket*, a unique number.
    pub(crate) tickets: AtomicU64,
    /// Counts the requests in progress at a provider, each of which holds a clone.
    relays: Arc<()>,
}

impl Proxy {
    pub(crate) fn new(wires: Option<Arc<dyn Wires>>) -> Self {
        Self {
            wires,
            readers: readers::RemoteReaders::new(),
            arrivals: Arc::default(),
            prefixes: Arc::default(),
            replaced_keys: caller::ReplacedKeys::default(),
            fallbacks: fallbacks::Fallbacks::default(),
            tickets: AtomicU64::new(0),
            relays: Arc::default(),
        }
    }

    /// Whether a request is at its provider.
    pub(crate) fn is_relaying(&self) -> bool {
        Arc::strong_count(&self.relays) > 1
    }
}
