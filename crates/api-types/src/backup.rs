//! Backups of a node's store, and the rewinds that restoring one causes.

use crane_core::Timestamp;
use crane_core::run::{Rewind, Rewinds};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A backup to make.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewBackup {
    /// An absolute path on the machine of the node, outside its data directory. The directory must be
    /// missing or empty.
    #[schema(example = "/var/backups/crane/monday")]
    pub path: String,
}

/// A backup that a node is writing or has written. `node` and `started_at` identify it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Backup {
    /// The node that writes it.
    pub node: String,
    /// The directory, on the machine of that node.
    pub path: String,
    /// When it was ordered.
    #[schema(value_type = String, format = DateTime)]
    pub started_at: Timestamp,
    /// `running`, `completed` or `failed`.
    pub status: String,
    /// Files in the backup; null unless it has completed.
    pub files: Option<u64>,
    /// Size of the backup in bytes; null unless it has completed.
    pub bytes: Option<u64>,
    /// Why it failed; otherwise null.
    pub error: Option<String>,
}

/// Whether the store has lost what it had acknowledged.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct StoreRewind {
    /// The gravest mark that is not cleared; null if there is none.
    pub shown: Option<RewindMark>,
    /// The marks that the store keeps, oldest first.
    pub marks: Vec<RewindMark>,
}

/// One rewind of the store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct RewindMark {
    /// When it was marked.
    #[schema(value_type = String, format = DateTime)]
    pub at: Timestamp,
    /// `certain`, or `possible` if the store may be whole.
    pub extent: String,
    /// What has marked it.
    pub cause: String,
    /// When an operator has cleared it.
    #[schema(value_type = Option<String>, format = DateTime)]
    pub cleared_at: Option<Timestamp>,
}

/// How a rewind of the store concerns a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct RunRewind {
    /// When the rewind was marked.
    #[schema(value_type = String, format = DateTime)]
    pub marked_at: Timestamp,
    /// `certain`: all at-most-once calls are in doubt. `possible`: only those with `reconcile` are.
    pub extent: String,
    /// Whether an operator has cleared it. Until then, a certain rewind stops deadlines and undos.
    pub cleared: bool,
}

impl From<&Rewinds> for StoreRewind {
    fn from(rewinds: &Rewinds) -> Self {
        let view = |mark: &Rewind| RewindMark {
            at: mark.at,
            extent: mark.extent.as_str().to_owned(),
            cause: mark.cause.to_string(),
            cleared_at: mark.cleared_at,
        };
        Self {
            shown: rewinds.shown().map(view),
            marks: rewinds.all().iter().map(view).collect(),
        }
    }
}
