//! Backups of a node's store.

use crane_core::Timestamp;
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
