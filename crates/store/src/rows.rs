//! Rows: small durable values by table and key, for everything that is not a run.
//!
//! ```text
//!   table of a shard   written by the shard's owner alone, under its epoch; goes where the shard goes
//!   shared table       written by every node; `expected` keeps them from overwriting each other
//! ```
//!
//! A write changes several rows of one table as a whole or not at all. Values are JSON text; who
//! writes them gives them a version. A store may keep all rows in memory, except those of the
//! [large table](crate::tables::THREADS).

mod change;
mod data;
pub(crate) mod digests;
mod large;
pub mod rewinds;
mod stored;

use std::collections::BTreeMap;
use std::sync::Arc;

use crane_core::{Epoch, Json, RunId, ShardId};
use serde::{Deserialize, Serialize};

use crate::{Error, Fence};
pub use change::{Conflicts, get_or_create, update};
pub use data::RowData;
pub(crate) use data::{check_expected, check_size};
pub(crate) use large::needs_upgrade;
pub use stored::StoredItem;

/// Identifies a table by its name and, unless it is shared, its shard.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Table {
    /// The name of the tool, or of the part of Crane, whose rows these are.
    pub name: Arc<str>,
    /// The shard; `None` for a table that all nodes share.
    pub shard: Option<ShardId>,
}

impl Table {
    /// The table that all nodes share.
    pub fn shared(name: impl Into<Arc<str>>) -> Self {
        Self {
            name: name.into(),
            shard: None,
        }
    }

    /// The table of a shard.
    pub fn of(shard: ShardId, name: impl Into<Arc<str>>) -> Self {
        Self {
            name: name.into(),
            shard: Some(shard),
        }
    }
}

/// A change of rows of one table, made as a whole or not at all. Stored as it stands here: new fields
/// go to the end, with `#[serde(default)]`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RowWrite {
    /// The table.
    pub table: Table,
    /// Rows to put (`Some`) or to delete (`None`).
    pub rows: BTreeMap<String, Option<Json>>,
    /// An idempotency key and result to remember, so that a repeat changes nothing and returns the same result.
    pub receipt: Option<Receipt>,
    /// The proof of shard ownership (shard and epoch) under which the write is made. Only a shard's owner can write the
    /// shard's table. Any node can write a shared table, but a write with a fence succeeds only while that fence is
    /// valid.
    #[serde(skip)]
    pub fence: Option<Fence>,
    /// What rows must hold (`None`: they must not exist), else the write fails with
    /// [`Error::RowChanged`]. When all `rows` are already as the write would make them, it is a repeat
    /// and succeeds.
    #[serde(skip)]
    pub expected: BTreeMap<String, Option<Json>>,
}

/// The saved result of a write, under its idempotency key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Receipt {
    /// A second write to the table with the same key changes nothing.
    pub key: String,
    /// The run on whose behalf it is made, if any; the receipt lives as long as it.
    pub run: Option<RunId>,
    /// What the caller returned, for a repeat of the call.
    pub result: Json,
}

impl RowWrite {
    /// A write without conditions.
    pub fn new(table: Table, rows: BTreeMap<String, Option<Json>>) -> Self {
        Self {
            table,
            rows,
            receipt: None,
            fence: None,
            expected: BTreeMap::new(),
        }
    }

    /// The fence, which must be that of the table's shard if it has one.
    ///
    /// # Errors
    /// [`Error::Fenced`] without the right one.
    pub(crate) fn valid_fence(&self) -> Result<Option<Fence>, Error> {
        match (self.table.shard, self.fence) {
            (Some(shard), fence) if fence.is_none_or(|fence| fence.shard != shard) => {
                Err(Error::Fenced {
                    shard,
                    current: None,
                })
            }
            (_, fence) => Ok(fence),
        }
    }

    /// Checks the fence against the epochs that count now.
    ///
    /// # Errors
    /// [`Error::Fenced`].
    pub(crate) fn check_fence(&self, current: impl Fn(ShardId) -> Epoch) -> Result<(), Error> {
        let Some(Fence { shard, epoch }) = self.valid_fence()? else {
            return Ok(());
        };
        let current = current(shard);
        if epoch == current && current > Epoch(0) {
            return Ok(());
        }
        Err(Error::Fenced {
            shard,
            current: Some(current),
        })
    }
}

/// Which rows to read: ordered by shard and key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RowQuery {
    /// The name of the table.
    pub table: Arc<str>,
    /// The shards whose tables are read; `None` for the shared table.
    pub shards: Option<Vec<ShardId>>,
    /// Only keys that begin like this.
    pub prefix: String,
    /// Only rows after this one, which is the last row of the previous page.
    pub after: Option<(Option<ShardId>, String)>,
    /// Rows to return at most.
    pub limit: usize,
}

impl RowQuery {
    /// All rows of the shared table of this name.
    pub fn shared(table: impl Into<Arc<str>>) -> Self {
        Self {
            table: table.into(),
            shards: None,
            prefix: String::new(),
            after: None,
            limit: usize::MAX,
        }
    }

    /// A page of the rows of a shared table whose keys are `prefix` and a name: the first behind the name `after`.
    pub fn page(
        table: impl Into<Arc<str>>,
        prefix: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Self {
        Self {
            prefix: prefix.to_owned(),
            after: after.map(|name| (None, format!("{prefix}{name}"))),
            limit,
            ..Self::shared(table)
        }
    }

    /// All rows of the tables that these shards have under this name.
    pub fn of(shards: Vec<ShardId>, table: impl Into<Arc<str>>) -> Self {
        Self {
            shards: Some(shards),
            ..Self::shared(table)
        }
    }
}

/// A row that was read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    /// The shard whose table it is in.
    pub shard: Option<ShardId>,
    /// Its key.
    pub key: String,
    /// Its value.
    pub value: Json,
}

#[cfg(test)]
mod tests;
