//! What a node tells the others about its [suspects](crane_core::quarantine::suspects), since one worker runs the tasks of all
//! nodes. Nodes of different releases exchange these types as JSON, so fields may only be added.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use crane_core::{RunId, Timestamp, ToolName};
use serde::{Deserialize, Serialize};

use super::messages::SessionId;

/// The suspects of one node. Each report replaces the previous one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SuspectReport {
    /// How many suspects each session is running.
    pub(crate) running: BTreeMap<SessionId, usize>,
    /// For each tool and worker group, the suspect that is to run next.
    pub(crate) next: Vec<NextSuspect>,
}

impl SuspectReport {
    /// Whether the node has no suspect that concerns others.
    pub fn is_empty(&self) -> bool {
        self.running.is_empty() && self.next.is_empty()
    }
}

/// A suspect that is first in its line, or that will be once its dead worker is given up.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NextSuspect {
    pub(crate) tool: ToolName,
    pub(crate) group: Option<Arc<str>>,
    /// When its lost attempt began.
    pub(crate) taken_at: Timestamp,
    pub(crate) run: RunId,
}

impl NextSuspect {
    /// The lowest rank goes first, as within a line.
    pub(crate) fn rank(&self) -> (Reverse<Timestamp>, RunId) {
        (Reverse(self.taken_at), self.run)
    }
}
