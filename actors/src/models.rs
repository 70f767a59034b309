//! The language models of a node: the port behind which a provider stands, and the way of one call.
//!
//! ```text
//!   call ──> key ──> gate ──> budgets of the run's labels ──> Model::complete ──> secrets hidden
//!                     │ breaker, permits, rates    │ reserve                           │
//!                     └───────── report <──────────┴──────────── settle <──────────────┘
//! ```
//!
//! Architecture Invariant: a call is at most one request. Only the run repeats it or asks another model.

mod call;
pub(crate) mod entry;
pub(crate) mod ledger;
pub(crate) mod port;

pub(crate) use call::{Calling, ModelCalled, call};
pub use port::{
    LabelBudget, Model, ModelContext, ModelLocation, ModelOptions, ModelSettings, OnText,
};
