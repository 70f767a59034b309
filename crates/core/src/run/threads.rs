//! The part that one run plays in a thread.
//!
//! Suppose that a user sends three chat messages in a row. Each becomes a run, and waits in the thread's queue, its
//! *line*. The line, which is outside the run machine, admits the first run as the thread's current *turn* and hands it
//! the thread's state. Normally the other two become turns afterward.
//!
//! The first turn can instead take their messages with an inbox call. Their runs then *join* it, and end as it does. A
//! user may cancel such a run just as it is asked to join, and only that run's own journal decides which came first.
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
//! | [`earlier`] | the calls of earlier turns that this one must not repeat unnoticed |
//! | [`stop`] | stopping a turn |

mod admission;
mod earlier;
mod gather;
mod inbox;
mod state;
mod stop;
mod transitions;

pub use earlier::EarlierCall;
pub(super) use gather::{InboxTerms, NextLook};
pub(super) use inbox::Inbox;
pub(super) use state::TurnFacts;
pub(super) use transitions::{accepts, apply};
