//! Checks a request for a new run, and makes the submission that its shard gets.

mod checker;
mod claims;
mod opening;
mod pass;
mod workflow;

pub(crate) use checker::{Checker, check};
pub(crate) use opening::{hand_on, opening};
pub(crate) use pass::{check_pass, takes};
