//! The node's side of workers: the tools that they declare, and the tasks (step attempts for workers) of the runs that
//! this node owns. A worker may poll another node. That node then *relays* the worker's session and *claims* tasks for
//! it, and this node sends it a *hint* when there is work. The *sweeper* tells a run that its task waits, was taken or
//! was lost.
//!
//! ```text
//!   RunActor ── offer ──> task queues ── claim, hint ──> the node that the worker polls
//!      ^  └── durable end ──> ^  │  ^                       │
//!      │                         v  └── update, relay ──────┤
//!      ├── waits, taken, lost ── sweeper                    │
//!      └── result ─────────────────────── report <──────────┘
//! ```
//!
//! The journal decides the outcome of an attempt. The queues only follow it, and are filled again from the runs
//! when they are loaded.
//!
//! What never lives here: HTTP, and which node has a run.

pub(crate) mod bodies;
pub(crate) mod catalog;
mod crossed_caps;
pub(crate) mod deployments;
pub(crate) mod doubt_records;
mod entries;
mod files;
mod held;
mod hiding;
pub(crate) mod intake;
pub mod late;
pub(crate) mod late_look_ups;
pub(crate) mod late_warnings;
pub(crate) mod look_ups;
mod needed;
mod proxy;
mod relayed;
pub(crate) mod results;
pub mod service;
pub(crate) mod sweeper;
mod text;
mod thread;
pub(crate) mod trial;
pub(crate) mod upgrades;
#[doc(hidden)]
pub mod validated;

#[doc(hidden)]
pub use crate::tasks::{assignment, definition, suspects};
pub use crate::tasks::{declaration, messages, relay, workflow};

/// Another path of [`service`].
pub mod desk {
    pub use crate::workers::service::TaskService as Desk;
}
