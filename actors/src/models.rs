//! Calls language models. Each call passes the model's *gate* (its circuit breaker and its limits on concurrency and
//! rate), reserves money from the daily budgets of the run's labels, and goes to the provider through the trait
//! `Model`.
//!
//! ```text
//!   call ──> key ──> gate ──> budgets of the run's labels ──> Model::complete ──> secrets hidden
//!                     │ breaker, permits, rates    │ reserve                           │
//!                     └───────── report <──────────┴──────────── settle <──────────────┘
//! ```
//!
//! Architecture Invariant: a provider works on at most one request of a call. If it refuses the form of a request, and
//! the client learns another form from that, the request goes through all stages again. Only the run repeats anything
//! else.

mod call;
mod files;
mod forward;
pub(crate) mod ledger;
mod outage;
pub(crate) mod planning;
pub(crate) mod proxy;
mod reasoning;
mod scripted;
pub(crate) mod services;

pub use crate::ports::model::{
    Advice, LabelBudget, Model, ModelContext, ModelHeaders, ModelLocation, ModelOptions,
    ModelSettings, OnText,
};
pub(crate) use call::{Calling, ModelCalled, call, unnamed};
pub(crate) use forward::forward;
pub(crate) use reasoning::ReasoningWriter;
