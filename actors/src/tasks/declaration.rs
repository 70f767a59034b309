//! The public types that describe a tool or workflow which a worker has declared. The runtime itself works with the
//! types in `definition.rs`.

use std::sync::Arc;
use std::time::Duration;

use crane_core::breaker::BreakerPolicy;
use crane_core::{ToolName, limits};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::workflow::Workflow;
pub use crate::tools::safeguards::Safeguards;

/// The settings that a worker declares for a tool, apart from its input schema.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Declaration {
    /// What it does, for people and planners.
    pub description: String,
    /// JSON Schema of its output, for people and planners. Read it only with [`Declaration::declared_output`].
    pub output_schema: Option<Value>,
    /// Longest time of a task, from when a worker takes it.
    pub timeout: Duration,
    /// Whether a repeat changes nothing and costs nothing.
    pub pure: bool,
    /// Whether a repeat with the same key has no further effect.
    pub idempotent: bool,
    /// How long a worker may be silent before its tasks are lost.
    pub lease: Duration,
    /// Tasks of one node that workers may hold at once.
    pub max_parallel: Option<usize>,
    /// Tasks that one node gives out in a second.
    pub rate_limit: Option<u32>,
    /// When its breaker opens and closes.
    pub breaker: BreakerPolicy,
    /// Its settings, if it is a workflow.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub workflow: Option<Workflow>,
}

/// All that is known of a declared tool.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ToolRecord {
    /// Its name.
    pub name: ToolName,
    /// Increases with each change. Of two records, the one with the higher revision wins.
    pub revision: i64,
    /// Whether it was deleted. The record stays, so that runs which need the tool wait for it.
    pub is_deleted: bool,
    /// Its last declaration.
    pub declaration: Declaration,
    /// The last schemas of its input with their hashes, the newest first.
    pub schemas: Vec<(Arc<str>, Value)>,
}

/// Why a tool was not declared or deleted.
#[derive(Debug, thiserror::Error)]
pub enum DeclareError {
    /// The name belongs to Crane.
    #[error("the name \"{0}\" belongs to a built-in tool, which cannot be declared or deleted")]
    Reserved(ToolName),
    /// The name begins with that of an MCP server.
    #[error(
        "the name \"{0}\" belongs to a configured MCP server, and cannot be declared or deleted; choose another prefix"
    )]
    OfServer(ToolName),
    /// A part of the declaration is not valid.
    #[error("{0}")]
    Invalid(crane_core::plan::Finding),
    /// The limit on the number of declared tools is reached.
    #[error(
        "{} tools are declared already; delete one first",
        limits::DECLARED_TOOLS
    )]
    TooMany,
    /// The store failed.
    #[error(transparent)]
    Store(#[from] crane_store::Error),
}
