//! Builds a workflow's *record* from the run's events. The record has the calls and values that the workflow's function
//! has produced so far, so that the function gets the same results when it runs again from the top.
//!
//! The machine calls this code for the events of workflows, and after each state change of a step inside one. Begin
//! with `track`, which follows the calls, and `code`, which follows the function itself.

mod callers;
mod code;
mod drops;
mod end_order;
mod equal_calls;
mod next_attempt;
mod provider_errors;
mod proxied;
mod questions;
mod track;
mod unfinished;
mod values;
