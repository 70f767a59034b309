//! Concurrency keys: no more runs of a key are active than its limit, and the others wait in order.
//!
//! ```text
//!   submit, retry ── entry ──> line (shared rows) <── keeper ── Input::Admit ──> the run
//!   run actor: queued, ended ──> local ──────────────────^
//! ```
//!
//! A [`thread`] is a line with one place, whose runs also hand on a state.

mod backoff;
pub(crate) mod entry;
pub(crate) mod keeper;
mod line;
pub(crate) mod local;
pub(crate) mod scope;
pub(crate) mod thread;
