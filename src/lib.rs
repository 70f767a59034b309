//! The command line, and the paths of everything that a program needs to embed a node.
//!
//! ```text
//!   cli ──> session ──> Node (crane-server) ──> Runtime
//!    ├───> crane-client ──> the API of another process
//!    │         └── live view: follows the events of a run, of either
//!    ├── plan_file: files to JSON, findings to lines
//!    └── output: the only writer of standard output and standard error
//! ```
//!
//! No rule of the domain lives here: the crates below decide what a plan may contain, when a step is
//! retried and what is durable.

pub mod cli;
pub mod client;
pub mod live;
pub mod route;

#[doc(inline)]
pub use crane_bench as bench;
#[doc(inline)]
pub use crane_server::{
    api, cluster, commit, config, life, metrics, node, output, plan_file, plan_view, server,
    telemetry, token, tool_view,
};
use crane_server::{backup, model_view, process};
