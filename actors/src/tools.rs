//! The tools of a node: the registry, the limits on calling each tool, and the call itself. A call needs a permit from
//! a *gate*, which combines a circuit breaker, a concurrency limit and a rate limit.
//!
//! ```text
//!   Registry ── changes ──> ToolSupervisor ──> ToolActor per tool     grants, alarms, stored breakers
//!      │ get                                       ^
//!      v                                           │ all permits taken, or the breaker is open
//!   ToolEntry ── call: schema ──> acquire ─────────┴──> CallPermit ──> Tool::call ──> report
//!                                    │
//!                                  Gates: one Gate for each endpoint that the tool's calls reach
//! ```

pub(crate) mod actor;
pub(crate) mod call;
pub(crate) mod entry;
pub(crate) mod large_input;
pub(crate) mod model;
pub(crate) mod outage;
pub(crate) mod plans;
pub(crate) mod registry;
pub(crate) mod rows;
pub(crate) mod safeguards;
pub(crate) mod schema;
pub(crate) mod services;
pub(crate) mod sleeping;
pub(crate) mod supervisor;
mod wait_limit;
pub(crate) mod waiting;

pub use crate::admission::Cause;
pub use crate::admission::gate::{EndpointView, LastError};
pub(crate) use registry::Registry;
pub use registry::{Error, ToolSet};
