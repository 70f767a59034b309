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
//! A folder uses only those below it, and `tests/it/architecture/layout.rs` checks that.
//!
//! ```text
//!   the boundary   compat      adapters for released types and functions
//!                  codec       packed forms, for the store and for other nodes
//!   the handle     runtime
//!   the tree       node > shard > run > step                       and, further down, tools
//!   features       jobs        bulk actions, erasures, evaluations
//!                  workers     the service that workers poll
//!                  triggers    requests, stored plans, schedules, hooks, subscriptions, concurrency keys
//!   in between     mail        messages and addresses of the actors; readers of a run's events
//!   calls          models      calls of models, the proxy, planning
//!                  tasks       declared tools, the queues of their tasks, the sessions of workers
//!                  tools       the tools' actors and their calls
//!   the base       observe     metrics, activity
//!                  admission   slots, gates, caps, tenants, the quarantine
//!                  ports       traits and options that other crates fill
//!                  support     clock, memory, payloads, files, terms
//! ```
//!
//! Shared state is layered in the same way. The `Services` in a folder's `services.rs` holds that folder's state and
//! dereferences to the layer below, so a function takes the lowest layer that it needs.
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

pub mod admission;
mod codec;
mod compat;
mod jobs;
mod mail;
pub mod models;
mod node;
mod observe;
mod ports;
mod run;
pub mod runtime;
mod shard;
mod step;
mod support;
mod tasks;
pub mod tools;
mod triggers;
pub mod workers;

pub use jobs::erasure;
pub use mail::{follow, follow_links, runs, submit};
pub use node::probe;
pub use observe::{activity, metrics, supervision};
pub use ports::{links, planner, secrets, spans, tool};
pub use run::conversations;
pub use runtime::{Leased, Options, Owning, Restore, Runtime};
pub use support::{clock, files, memory, payloads, supervised};
pub use triggers::{hooks, notify, passes, schedules, stored_plans};

// These live inside folders that are public themselves, where `pub mod` would give each a second public path.

/// Limits on calls that hold for a whole cluster.
pub mod caps {
    pub use crate::admission::caps::*;
}

/// What a chat page sees of one run of a thread.
pub mod chat {
    pub use crate::runtime::transcript::*;
    pub use crane_core::run::view::chat::*;
}

/// The model proxy: requests in a provider's own format become model calls of a workflow.
pub mod proxy {
    pub use crate::models::proxy::*;
}

/// Which tenant a run belongs to, and the tenants' weights and costs.
pub mod tenants {
    pub use crate::admission::tenants::*;
}

#[cfg(test)]
mod tests;
