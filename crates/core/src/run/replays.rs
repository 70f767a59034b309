//! Replays: forks that call nothing outside but models, ask nobody, and skip time.
//!
//! A replay takes the result of each call from the run that it repeats, its *source*. A call for which the source has no
//! result is a *miss*, at which the replay diverges and fails.
//!
//! ```text
//!   run_forked ──> run_replayed ──> running ──┬── all steps have ended ──> it ends as any run does
//!                                    │  ^     └── replay_diverged ──────> run_failed
//!                                    └──┘
//!                   step_kept, step_approximated, calls_reused, skipped time
//! ```
//!
//! | module | job |
//! |---|---|
//! | [`mode`] | the table of what the machine does differently in a replay |
//! | [`state`], [`index`], [`end_order`] | what a replay knows of its source, and how far it has followed it |
//! | [`transitions`] | when the events of a replay may occur |
//! | [`decide`] | diverging, skipping time, and reporting the calls that a function has reused |
//!
//! Reading a source and serving its results need the memory of a fork, so they are in `fork/replay`.

mod decide;
mod end_order;
mod index;
mod mode;
mod state;
mod transitions;

pub(super) use end_order::Reveal;
pub(super) use index::SourceIndex;
pub(super) use state::Replay;
pub(super) use transitions::{ReplayEvent, accepts};
