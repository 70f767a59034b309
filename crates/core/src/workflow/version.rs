//! Types for routing a workflow's function by code version: which version a run prefers for its next attempt, and which
//! versions workers serve.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::ids::{Seq, ToolName};

/// The code version of a worker, if it has one.
pub(crate) type Version = Option<Arc<str>>;

/// Which workers should get the next attempt of a function.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct VersionWish {
    /// Whether a worker has run the function before. If not, the attempt goes to workers that take new runs.
    pub has_begun: bool,
    /// The version that the rest of the function's run has, or is moving to. Workers of this version are preferred if
    /// they serve the workflow.
    pub shared: Option<Arc<str>>,
    /// The version to use if `shared` does not apply. While a worker has this version, no other version gets the
    /// attempt.
    pub pinned: Option<Arc<str>>,
    pub(crate) held_by: Vec<Option<Arc<str>>>,
}

impl VersionWish {
    /// Whether the function diverged and was held under this version, so that any other version is preferred.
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
    /// Only `compat/commands.rs` uses this, for the released input that has no other place for a renewed call.
    pub(crate) renewed: Option<RenewedCall>,
}

impl ServedVersion {
    /// Workers of this group serve the workflow in this version.
    pub fn new(workflow: ToolName, group: Option<Arc<str>>, version: Arc<str>) -> Self {
        Self {
            workflow,
            group,
            version,
            renewed: None,
        }
    }
}

/// Tells a child run that the function in its parent has made the child's call again (*renewed* it), so that the call
/// now belongs to that function's current code version.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RenewedCall(pub(crate) Caller);

/// The function that has called a workflow. It is stored as it stands here.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Caller {
    pub(crate) workflow: ToolName,
    /// The code version that has made the call last.
    pub(crate) version: Version,
    /// The event at which the function made the call again, or 0 if it has not.
    pub(crate) renewed: Seq,
}
