//! The line of a thread: one turn at a time, in the order of their numbers, with a state that each hands on.
//!
//! ```text
//!   submit, retry ── entry ──> line (rows) <── keeper ── AdmitTurn, JoinEnded ──> the run
//!   run actor: queued, ended ──> local ──────────^
//!
//!   delayed ──> entry ──> holder ── its run has ended: settle ──> turn, state, open
//!                 └────── cancelled, or taken by the holder ──────────^
//! ```
//!
//! Architecture Invariant: a run has its place before it exists, and keeps it until it is settled. Only the owner of its
//! shard may decide that it will never come.

pub(crate) mod entry;
pub(crate) mod erasing;
mod handover;
mod heads;
pub(crate) mod keeper;
mod line;
pub(super) mod local;
mod lookup;
pub(crate) mod marks;
mod pieces;
mod places;
pub(crate) mod reading;
mod replacing;
mod rows;
pub(crate) mod sent;
mod settle;
mod state;
pub(crate) mod updates;
pub(crate) mod upkeep;
pub(crate) mod view;
pub(crate) mod waiting;
