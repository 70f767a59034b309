//! What goes wrong in a store.

use std::sync::Arc;

use crane_core::{Epoch, RunId, Seq, ShardId};

/// Why a store refused or failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    /// The shard is owned in another epoch; its actors must stop.
    #[error("shard {shard} is owned in another epoch (now {current:?})")]
    Fenced {
        /// The shard.
        shard: ShardId,
        /// Its epoch, if known.
        current: Option<Epoch>,
    },
    /// The run's last event is not the one that the writer expected. The writer must reload the run.
    #[error("run {run} is at event {stored}, the write expected {expected}")]
    Conflict {
        /// The run.
        run: RunId,
        /// Its last stored event.
        stored: Seq,
        /// What the writer expected.
        expected: Seq,
    },
    /// The run was erased, and its id cannot be used again yet.
    #[error("run {0} was erased")]
    Erased(RunId),
    /// Free disk space is below the reserve: no new runs until space returns.
    #[error("free disk space is below the reserve of {reserve} bytes ({free} bytes free)")]
    DiskReserve {
        /// Bytes free.
        free: u64,
        /// Bytes to keep free.
        reserve: u64,
    },
    /// Another process holds the directory.
    #[error(
        "{path} is in use by {holder}. If that is crane serve, add --server URL (or set CRANE_SERVER)."
    )]
    InUse {
        /// The directory.
        path: String,
        /// "process N", or "another process" if its id is not known.
        holder: String,
    },
    /// Stored bytes are damaged.
    #[error("{file} is damaged at offset {offset}: {detail}")]
    Corrupt {
        /// The file.
        file: String,
        /// Where, in bytes.
        offset: u64,
        /// What was found.
        detail: String,
    },
    /// A stored value has a form that this program does not know; the value is as it was.
    #[error("{0}; use the version of crane that wrote it")]
    Schema(String),
    /// A row is not as the write expected; nothing was written. The writer must read it again.
    #[error("row {key:?} of table {table} has changed")]
    RowChanged {
        /// The table.
        table: String,
        /// The row's key.
        key: String,
    },
    /// A write of rows exceeds a limit of `crane_core::limits`; nothing was written.
    #[error("{what} takes {size}, and the limit is {limit}")]
    Limit {
        /// What is too large, with the table's name.
        what: String,
        /// How large it would be.
        size: usize,
        /// What is allowed.
        limit: usize,
    },
    /// Reading or writing files failed.
    #[error("{context}: {source}")]
    Io {
        /// What was being done, with the path.
        context: String,
        /// The system's error.
        source: Arc<std::io::Error>,
    },
    /// The database, or a majority of the members, does not respond; it may do so later.
    #[error("the store is not available: {0}")]
    Unavailable(Arc<str>),
    /// The database answered with an error that will not go away on its own.
    #[error("{context}: {detail}")]
    Database {
        /// What was being done.
        context: String,
        /// The database's error message.
        detail: Arc<str>,
    },
    /// The directory or database must not be used as it is: its format, its settings, its permissions.
    #[error("{0}")]
    Unsuitable(Arc<str>),
    /// The node's lease has run out or was ended: it owns nothing any more, and its actors must
    /// stop. It may acquire shards again, in new epochs.
    #[error("node {node} has lost its lease: {reason}")]
    LeaseLost {
        /// The node.
        node: Arc<str>,
        /// How the lease was lost.
        reason: Arc<str>,
    },
    /// The store has stopped; outcomes of writes in flight are unknown. The process must end.
    #[error("the store has stopped: {0}")]
    Fatal(Arc<str>),
}

impl Error {
    /// A stored `what` has a version other than the one that this program reads.
    pub(crate) fn unknown_version(what: &str, found: u16, read: u16) -> Self {
        Self::Schema(format!(
            "a stored {what} has version {found}, and this version of crane reads version {read}"
        ))
    }
}
