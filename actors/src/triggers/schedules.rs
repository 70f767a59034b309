//! Schedules: stored plans that start by the clock, once for each tick.
//!
//! ```text
//!   state    the row of a schedule: its rule, the last tick, what was skipped
//!   ticker   a task for each schedule whose shard this node owns: sleep ──> Runs::ensure ──> state
//! ```

pub mod state;
pub(crate) mod ticker;
