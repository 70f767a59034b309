//! Concurrency keys: no more runs of a key are active than its limit, and the others wait in order.
//!
//! ```text
//!   submit, retry ── entry ──> line (shared rows) <── keeper ── Command::Admit ──> the run
//!   run actor: queued, ended ──> local ──────────────────^
//! ```
//!
//! A [thread](super::threads) is a line with one place, whose runs also hand on a state.

pub(super) mod backoff;
pub(crate) mod delayed;
pub(crate) mod entry;
pub(crate) mod keeper;
pub(super) mod line;
pub(crate) mod local;
pub(crate) mod scope;
