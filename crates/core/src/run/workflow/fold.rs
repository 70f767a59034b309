//! The fold of a workflow. The machine calls it for the events of workflows, and after each move of a step inside of one.

mod callers;
mod code;
mod end_order;
mod provider_errors;
mod proxied;
mod questions;
mod track;
mod values;
