//! Code versions: what a run asks of the worker for its next attempt, and what workers offer.

use std::sync::Arc;

use crate::ids::ToolName;

/// Which workers should get the next attempt of a function.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct VersionWish {
    /// Whether a worker has had the function before. If not, it is for those that take new runs.
    pub has_begun: bool,
    /// While a worker has this version, no other gets the attempt.
    pub pinned: Option<Arc<str>>,
    pub(crate) held_by: Vec<Option<Arc<str>>>,
}

impl VersionWish {
    /// Whether this version has held the function, so that any other comes before it.
    pub fn was_held_by(&self, version: Option<&Arc<str>>) -> bool {
        self.held_by.iter().any(|held| held.as_ref() == version)
    }
}

/// A version in which workers serve a workflow.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct ServedVersion {
    /// The name of the workflow.
    pub workflow: ToolName,
    /// The group of these workers.
    pub group: Option<Arc<str>>,
    /// Their code version.
    pub version: Arc<str>,
}

impl ServedVersion {
    /// Workers of this group serve the workflow in this version.
    pub fn new(workflow: ToolName, group: Option<Arc<str>>, version: Arc<str>) -> Self {
        Self {
            workflow,
            group,
            version,
        }
    }
}
