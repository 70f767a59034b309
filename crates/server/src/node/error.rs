//! The reasons for which a node does not open.

use crane_actors::runtime::StartError;
use crane_store::replicated::DAMAGED_LOG;

use crate::cluster;

/// Why a node did not open.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The store refused, such as a directory that another process holds.
    #[error(transparent)]
    Store(#[from] crane_store::Error),
    /// The supervision tree did not start.
    #[error(transparent)]
    Start(#[from] StartError),
    /// The system refused a thread.
    #[error("the store cannot be opened: {0}")]
    Thread(String),
    /// The runs are in PostgreSQL, where only serving nodes work on them.
    #[error(
        "the runs are in PostgreSQL (store.url), where only serving nodes work: ask one of them with \
         --server"
    )]
    Shared,
    /// The database was not reachable for as long as a node waits for it.
    #[error("{error}; it was tried for {patience}")]
    Away {
        /// How long the node waited, as readable text.
        patience: String,
        /// The last error of the store.
        error: crane_store::Error,
    },
    /// Another living node already has this name.
    #[error(
        "a node called {0} is alive in this cluster already; give this one another name (node.name)"
    )]
    NameTaken(String),
    /// The node could not join its cluster.
    #[error(transparent)]
    Cluster(#[from] cluster::StartError),
}

impl OpenError {
    /// Whether stored bytes are damaged, so that the node cannot start until a person has repaired them.
    pub fn is_damage(&self) -> bool {
        let (Self::Store(error) | Self::Start(StartError::Store(error))) = self else {
            return false;
        };
        match error {
            crane_store::Error::Unsuitable(reason) => reason.starts_with(DAMAGED_LOG),
            other => matches!(other, crane_store::Error::Corrupt { .. }),
        }
    }
}
