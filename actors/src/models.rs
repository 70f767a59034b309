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
pub(crate) mod entry;
mod forward;
pub(crate) mod ledger;
pub(crate) mod port;

pub(crate) use call::{Calling, ModelCalled, call};
pub(crate) use forward::forward;
pub use port::{
    LabelBudget, Model, ModelContext, ModelHeaders, ModelLocation, ModelOptions, ModelSettings,
    OnText,
};
