//! A node and its HTTP API. The crate `crane` adds the command line, and exports these modules under its own name.
//!
//! ```text
//!   server (sockets, TLS) ──> api (routes, tokens) ──> Node (store + tools + supervision tree + cluster)
//!                                                       ^
//!                                                     config
//! ```
//!
//! No rule of the domain lives here: the crates below decide what a plan may contain, when a step is
//! retried and what is durable. Items that are hidden from the documentation are public only for the command line.

pub mod api;
#[doc(hidden)]
pub mod backup;
pub mod cluster;
pub mod commit;
mod compat;
pub mod config;
pub mod life;
pub mod metrics;
mod model_checks;
#[doc(hidden)]
pub mod model_view;
pub mod node;
pub mod output;
pub mod plan_file;
pub mod plan_view;
#[doc(hidden)]
pub mod process;
pub mod server;
pub mod telemetry;
pub mod token;
pub mod tool_view;
