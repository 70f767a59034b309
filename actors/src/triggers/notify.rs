//! Subscriptions, and the way of a notification from a run's turn to its receiver.
//!
//! ```text
//!   turn ──> mark ── sync ──> append ── sync ──> deliveries are created ──> mark is deleted       outbox
//!             │                                        ^        │
//!             └── left over ──> journal ───────────────┘        │                                 sweeper
//!                                                               v
//!                        a run: the stored plan, or one step that signs and posts                 attempt
//! ```
//!
//! A mark is durable before the events that it announces, so none is missed. A delivery is created only from durable
//! events, and its id follows from them, so creating it twice is harmless.

mod attempt;
pub(crate) mod delivery;
mod lanes;
pub(crate) mod listing;
mod mark;
mod outbox;
pub(crate) mod signature;
pub(crate) mod state;
pub mod subscription;
mod sweeper;

pub use crate::ports::courier;
pub(crate) use attempt::attempt;
pub(crate) use outbox::{Outbox, append, commit};
pub(crate) use sweeper::start_sweeping;
