//! Steps that wait for a time, a signal or a person, and what is sent to them.

mod approvers;
mod arrival;
mod early;
pub(super) mod open_waits;
pub(super) mod signal;
pub(super) mod signals;
mod unfit;
