//! Outgoing notifications: subscriptions, and how a run's events reach a subscriber. A *turn* is one batch of a run's
//! events, a *mark* is an outbox row for that batch, and a *delivery* is a run that sends one message.
//!
//! ```text
//!   turn ──> mark ── sync ──> append ── sync ──> deliveries are created ──> mark is deleted       outbox
//!             │                                        ^        │
//!             └── left over ──> journal ───────────────┘        │                                 sweeper
//!                                                               v
//!                        a run: the stored plan, or one step that signs and posts                 attempt
//! ```
//!
//! The outbox row is synced before its batch of events, so the sweeper finds undelivered notifications after a crash. A
//! delivery is created only from durable events, and its id is derived from them, so creating it twice is harmless.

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
