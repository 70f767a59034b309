//! Health checks.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The process responds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Live {
    /// Always true.
    pub alive: bool,
}

/// Whether a node is ready for work.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Ready {
    /// Whether all checks passed.
    pub ready: bool,
    /// `application`: the node is not shutting down. `shards` and `journal`: they respond. `cluster`,
    /// for a member of one: it has joined, and other nodes reach it.
    pub checks: BTreeMap<String, bool>,
}

/// The condition of a node or a part of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum Condition {
    /// Everything works.
    Healthy,
    /// It works with restrictions.
    Degraded,
    /// It does not work.
    Unhealthy,
}

/// The outcome of one check.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Check {
    /// The condition of this part.
    pub status: Condition,
    /// What is wrong; null when healthy.
    pub detail: Option<String>,
    /// Duration of the check, where it was measured.
    pub duration_ms: Option<f64>,
}

/// The process and its machine.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct System {
    /// The operating system.
    pub os: String,
    /// The processor architecture.
    pub arch: String,
    /// Processors that the process may use.
    pub cpus: usize,
    /// Process id.
    pub pid: u32,
    /// Seconds since the start.
    pub uptime_seconds: f64,
    /// Memory in use by the process; null where the system does not report it.
    pub memory_bytes: Option<u64>,
}

/// The condition of a node, part by part.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Health {
    /// The worst of the checks.
    pub status: Condition,
    /// The version.
    pub version: String,
    /// The commit that it was built from.
    pub commit: String,
    /// The name of the node.
    pub node: String,
    /// The process and its machine.
    pub system: System,
    /// `application`, `shards`, `journal`, `storage`, `tools`, `cluster` for a member of one, and `rewind` until
    /// a rewind of the store is cleared.
    pub checks: BTreeMap<String, Check>,
}
