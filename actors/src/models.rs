//! The language models of a node: the port behind which a provider stands, and the way of one call.
//!
//! ```text
//!   call ──> key ──> gate ──> budgets of the run's labels ──> Model::complete ──> secrets hidden
//!                     │ breaker, permits, rates    │ reserve                           │
//!                     └───────── report <──────────┴──────────── settle <──────────────┘
//! ```
//!
//! Architecture Invariant: a provider works on at most one request of a call. A request whose form it has refused
//! goes the whole way again in the form that was learned from that; only the run repeats anything else.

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
