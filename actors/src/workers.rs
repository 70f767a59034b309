//! Tools that workers carry out: their declarations, and the tasks of the runs that this node owns.
//!
//! ```text
//!   RunActor ── offer ──> Board: a queue for each tool ── claim ──> the node that the worker asks
//!      ^  └── durable end of the attempt ──> ^    ^                        │
//!      │                                     │    └── visit, watch ────────┤
//!      ├── waits, taken, lost, timed out ── sweeper                        │
//!      └── result ─────────────────────────────────── report <─────────────┘
//! ```
//!
//! The journal decides the outcome of an attempt. The board only follows it, and is filled again from the runs
//! when they are loaded.
//!
//! What never lives here: HTTP, and which node has a run.

pub(crate) mod board;
pub(crate) mod catalog;
pub mod declaration;
pub mod desk;
mod entries;
mod files;
mod hiding;
pub(crate) mod intake;
pub mod messages;
pub(crate) mod results;
pub(crate) mod sweeper;
mod text;
pub(crate) mod token;
pub(crate) mod trial;
pub mod workflow;
