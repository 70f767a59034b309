//! What a user can repeat: an ended run in a new round, or the next attempt of a call before its time.

mod once;
mod options;
mod redo;
mod reopen;
mod try_now;
