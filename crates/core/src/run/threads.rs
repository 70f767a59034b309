//! Threads, as one run sees them. Each message for a thread is a run, and a run that the thread admits is a *turn*.
//!
//! The thread's queue, its *line*, is outside the run machine and decides whose turn it is. A turn can also take
//! messages that wait behind it, whose runs then *join* it. Only the journal of such a run decides whether it was joined
//! or cancelled first.
//!
//! ```text
//!   run_addressed ──> queued ── turn_admitted ──> a turn like any run ──> state_set, run_completed
//!                      │  ^                         ├── an inbox call: messages_taken
//!           run_joined │  │ run_released            └── a page stops it: run_cancel_requested, text_stopped
//!                      v  │
//!                     joined ── the turn has ended ──> it ends as the turn did
//! ```
//!
//! | module | job |
//! |---|---|
//! | [`state`] | what a run knows of its thread |
//! | [`transitions`] | when each event may occur, and how it changes that state |
//! | [`admission`] | the decisions to admit, join and release a run, and to set the thread's state |
//! | [`inbox`], [`gather`] | the record of the messages that a turn has taken, and the wait for more |
//! | [`stop`] | stopping a turn |

mod admission;
mod gather;
mod inbox;
mod state;
mod stop;
mod transitions;

pub(super) use gather::{InboxTerms, NextLook};
pub(super) use inbox::Inbox;
pub(super) use state::TurnFacts;
pub(super) use transitions::{accepts, apply};
