//! The binary: command line, wiring, telemetry, bench.
//!
//! ```text
//!   cli ──> session ──> Node (store + tools + planner + supervision tree) ──> Runtime
//!    ├───> crane-client ──> the API of another process
//!    │         └── live view: follows the events of a run, of either
//!    ├── plan_file: files to JSON, findings to lines
//!    └── output: the only writer of standard output and standard error
//! ```
//!
//! No rule of the domain lives here: the crates below decide what a plan may contain, when a step is
//! retried and what is durable.

pub mod api;
mod backup;
pub mod bench;
pub mod cli;
pub mod client;
pub mod cluster;
pub mod config;
pub mod life;
pub mod live;
pub mod metrics;
mod model_view;
pub mod node;
pub mod output;
pub mod plan_file;
pub mod plan_view;
mod process;
pub mod route;
pub mod server;
pub mod telemetry;
pub mod token;
pub mod tool_view;
