//! The layout of a run's steps as a graph of boxes and edges, for drawing it.

use crane_core::{Seq, StepStatus};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::names::StepStatusName;
use crate::run::StepCounts;

/// The steps of a run in columns and rows. No box changes its row while the run grows.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct RunGraph {
    /// The last event that it includes; 0 for a plan that does not run.
    #[schema(value_type = u64)]
    pub seq: Seq,
    /// Its width.
    pub columns: u32,
    /// Its height.
    pub rows: f64,
    /// Boxes and frames; each frame comes before what is in it.
    pub nodes: Vec<GraphNode>,
    /// Dependencies, always between nodes with the same parent.
    pub edges: Vec<GraphEdge>,
    /// The members of frames, and of boxes for steps that are alike.
    pub groups: Vec<GraphGroup>,
}

/// A box for one or more steps, or a frame around other nodes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct GraphNode {
    /// The address of its step, with `*` for all items or turns.
    pub id: String,
    /// A short name.
    pub label: String,
    /// `tool`, `wait`, `group`, `plan`, `for_each`, `until`, `agent`, `alike`, `calls` or `turns`.
    pub kind: String,
    /// The tool of its steps.
    pub tool_name: Option<String>,
    /// Its left edge in the whole drawing, from 0.
    pub column: u32,
    /// Its top in the whole drawing, a multiple of 0.5.
    pub row: f64,
    /// Its width.
    pub columns: u32,
    /// Its height.
    pub rows: f64,
    /// The number of frames around it.
    pub depth: u32,
    /// The frame around it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parent: Option<String>,
    /// Whether it is a frame, whose first half row is free for the label.
    pub frame: bool,
    /// The most urgent status of its steps; for a loop or group its own.
    #[schema(value_type = StepStatusName)]
    pub status: StepStatus,
    /// Its steps by status.
    pub counts: StepCounts,
    /// The addresses of the steps that it stands for so far.
    pub steps: Vec<String>,
    /// The value for `under` that shows its inside.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub under: Option<String>,
}

/// A dependency.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct GraphEdge {
    /// The node that must end first.
    pub from: String,
    /// The node that waits for it.
    pub to: String,
}

/// A node that has members.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct GraphGroup {
    /// The node.
    pub id: String,
    /// Its kind.
    pub kind: String,
    /// The nodes in the frame, or those that the box replaces.
    pub members: Vec<String>,
}
