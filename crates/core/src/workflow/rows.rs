//! What a transaction of a rewound run reports about `crane_transactions`, the table in the application's database that
//! has a row for each committed transaction. `run/rewinds/rows.rs` explains what the run does with it.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// The report of a transaction that has found no row of its own, and was stopped before its function began. It is stored
/// in a note as it stands here.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MissingRow {
    /// The SDK's name for the table, which is the same in all workers.
    pub table: Arc<str>,
    /// The rows of the run in that table, oldest first, if the transaction has searched for them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rows: Option<Vec<TransactionRow>>,
}

/// The row of a committed transaction.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TransactionRow {
    /// The reference of its call.
    pub reference: Arc<str>,
    /// When it was written, as the database prints that.
    pub created_at: Arc<str>,
    /// The text of the call's result, unless that is long.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub result: Option<Arc<str>>,
}
