//! Undos of a run.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// How far a run has taken its steps back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct UndoCounts {
    /// Steps that were undone.
    pub completed: u32,
    /// Steps whose undo has failed; `POST /runs/{id}/undo` repeats these.
    pub failed: u32,
    /// Steps whose undo runs or is yet to run.
    pub pending: u32,
}
