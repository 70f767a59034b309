//! Why a node does not start.

use crate::tools;

/// Why a node did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The tools cannot be used together.
    #[error(transparent)]
    Tools(#[from] tools::Error),
    /// The store refused.
    #[error(transparent)]
    Store(#[from] crane_store::Error),
    /// An actor did not start.
    #[error("the supervision tree did not start: {0}")]
    Actors(String),
    /// The store has another tenant label than the node.
    #[error(
        "the store separates its tenants by the label {stored:?}, and this node has {}; set [tenants] label = {stored:?}, which cannot be changed for a store",
        .configured.as_ref().map_or_else(|| "none".to_owned(), |label| format!("{label:?}"))
    )]
    TenantLabel {
        /// The label of the store.
        stored: String,
        /// The tenant label in the node's configuration, if it has one.
        configured: Option<String>,
    },
}
