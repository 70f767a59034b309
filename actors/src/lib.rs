//! The supervision tree of a Crane node.
//!
//! ```text
//!   Runtime (typed handle)
//!      │ messages
//!   NodeSupervisor
//!    |- JournalActor                 watches the store
//!    |- ToolSupervisor
//!    |   `- ToolActor per tool       queues, alarms and durable state of the tool's gates
//!    `- RunShard x n                 slots, timers, restarts, passivation
//!        `- RunActor per active run  one turn = decide, append, apply, effects
//!            `- StepActor per running step
//! ```
//!
//! What this crate guarantees, beside what the store does:
//! * No effect, reply or published event before its events are durable (but pure steps: see `run`).
//! * A panic of a tool, a step, a run or a shard is contained by its supervisor; only a failing
//!   store, or a shard that fails again and again, ends the node.
//! * Any actor's memory can be lost at any await without losing an accepted run.
//! * Shards may come and go ([`Owning::Leased`]): what was started in one epoch of a shard neither
//!   writes nor starts anything in another.
//!
//! Architecture Invariant: no message of this crate is remotable; the cluster's gateway is the
//! only actor other nodes can reach.

pub mod activity;
pub mod admission;
pub mod caps;
pub mod clock;
pub mod erasure;
pub mod files;
pub mod follow;
pub mod follow_links;
pub mod hooks;
pub mod links;
pub mod memory;
pub mod metrics;
pub mod models;
pub mod notify;
pub mod planner;
pub mod probe;
pub mod proxy;
pub mod runs;
pub mod runtime;
pub mod schedules;
pub mod secrets;
pub mod spans;
pub mod stored_plans;
pub mod submit;
pub mod supervision;
mod texts;
pub mod tool;
pub mod tools;
pub mod workers;

mod alarms;
mod background;
mod bulk;
mod concurrency;
pub mod conversations;
mod error;
mod evaluation;
mod hub;
mod job;
mod journal;
mod large_input;
mod lease;
mod mailbox;
mod options;
pub mod payloads;
mod planning;
mod plans;
mod quarantine;
mod queued;
mod random;
mod run;
mod services;
mod shard;
mod shards;
mod shared_rows;
mod sleeping;
mod step;
mod supervisor;
pub mod tenants;
mod term;
mod viewer;
mod waiting;

pub use runtime::{Leased, Options, Owning, Restore, Runtime};

#[cfg(test)]
mod tests;
