//! Which node has a run, and how a request about it gets there. Every caller that concerns runs goes
//! through the [`Router`]; requests of other nodes arrive at the [`Dispatcher`].
//!
//! ```text
//!   API, actors ──> Router ──> Routing ──> forwarder ──┬──> local ──> Runtime
//!                                              ^       └──> another node: Dispatcher ──> local
//!                                              └────────────── response ───────────────────┘
//! ```
//!
//! Without a connection to the owner, the forwarder sends through a third node (`relay`).
//!
//! A node alone is a cluster of one: all runs are its own, so that each request is answered by `local`
//! at the first attempt.
//!
//! What never lives here: who owns a shard (see [`ClusterView`]), what a run may do (the runtime
//! decides), HTTP. The node that refuses a request writes the error as users read it ([`RouteError`]),
//! so that all nodes answer alike.

mod alone;
mod attempts;
mod caps;
mod cluster_view;
mod compat;
pub mod condition;
mod dispatch;
mod error;
mod forwarder;
mod frontend;
mod inspection;
mod local;
mod protocol;
mod reader_cache;
mod relay;
pub mod render;
mod reports;
mod responder;
mod router;
mod routing;
mod runs;
mod tail;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;
mod wire;

pub use caps::{CapLink, CapUsage};
pub use cluster_view::{ClusterView, NodeLife, Peer, Place};
pub use compat::Worked;
pub use dispatch::Dispatcher;
pub use error::{ErrorKind, RouteError};
#[doc(hidden)]
pub use frontend::WorkReply;
pub use frontend::{ProxyReader, WorkerFrontend, WorkerFrontend as Door};
pub use inspection::Inspection;
pub use local::repeats::PossibleEffect;
pub use protocol::{ListedRun, Outline, RunPage, RunValue, StepQuery, Stop, View, Wait};
pub use reports::{ChangeCursor, Gathered, Reports};
#[doc(hidden)]
pub use router::UndoRequest;
pub use router::{Accepted, BulkOrder, CaseSelection, Router, WaitPage, WaitPosition, WaitQuery};
pub use tail::{StreamItem, Tail};
