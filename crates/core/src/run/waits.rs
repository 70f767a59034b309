//! Steps that wait for a time, a signal or a person, and the signals and answers that end them.
//!
//! In this code, a person's answer is a signal too. `arrival` decides whether the run accepts a signal at all, `early`
//! finds the step that it is for, and `approvers` checks its sender. The signal is then recorded, and stays in the
//! buffer of `signals` until `signal` ends a wait with it. `one_by_one` decides when that happens to the waits of a
//! workflow's function.

mod approvers;
mod arrival;
mod early;
pub(super) mod names;
mod one_by_one;
pub(super) mod open_waits;
pub(super) mod signal;
pub(super) mod signals;
mod unfit;
