//! Applies events to a workflow's *record*, the calls and values that its function has produced so far. The machine
//! calls this code for the events of workflows, and after each state change of a step inside one.

mod callers;
mod code;
mod end_order;
mod provider_errors;
mod proxied;
mod questions;
mod track;
mod values;
