//! API types for operating a node: changing its log filter, and shutting it down.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The log filter of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct LogLevel {
    /// Directives, separated by commas: a level (`off`, `error`, `warn`, `info`, `debug`, `trace`),
    /// or a part of the program and its level, such as `crane_actors=debug`.
    #[schema(
        max_length = 1024,
        pattern = r"^([A-Za-z_][A-Za-z0-9_:-]*=)?(off|error|warn|info|debug|trace)(,([A-Za-z_][A-Za-z0-9_:-]*=)?(off|error|warn|info|debug|trace))*$",
        example = "info,crane=debug"
    )]
    pub filter: String,
}

/// A node that is shutting down.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Draining {
    /// `draining`: running steps may finish, and in a cluster other nodes take over. `closing`: no step
    /// is running any more.
    pub phase: String,
}
