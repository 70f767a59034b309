//! The in-memory contents of the key-value tables, for every store except PostgreSQL: their rows, and their *receipts*,
//! which are the saved results of writes with an idempotency key.
//!
//! ```text
//!   check ──> (journal) ──> apply ──> rows, receipts ──> take_dirty ──> (sled) ──> load
//! ```
//!
//! Everything is in memory and bounded by `crane_core::limits`. A receipt is kept as long as the run
//! that made the write; those that no run made are forgotten oldest first.
//!
//! What never lives here: files, locks, epochs. A write is checked before it is made durable and
//! applied after that; applying never fails, so that what was acknowledged is replayed, also when the
//! limits have become smaller.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::ops::Bound;
use std::sync::Arc;

use crane_core::limits;
use crane_core::{Json, RunId, ShardId};
use serde::{Deserialize, Serialize};

use super::digests::{Sizes, is_digest};
use super::{Receipt, Row, RowQuery, RowWrite, Table};
use crate::Error;
use crate::scores::receipts::ScoreIndex;
use crate::tables::ERASED;

/// The rows and receipts of all tables.
#[derive(Debug, Default)]
pub struct RowData {
    pub(super) tables: BTreeMap<Table, TableData>,
    /// The receipts each run has left behind.
    by_run: HashMap<RunId, HashSet<ReceiptId>>,
    /// The index of the receipts that hold the scores of runs.
    scores: ScoreIndex,
    /// The sizes of the receipts that hold *digests*, the cached summaries of long ended runs.
    digests: Sizes,
    /// The sequence number of the next receipt.
    pub(super) order: u64,
    /// What has changed since the last [`RowData::take_dirty`].
    pub(super) dirty: BTreeSet<Item>,
}

/// Table and idempotency key.
type ReceiptId = (Table, Arc<str>);

#[derive(Debug, Default)]
pub(super) struct TableData {
    pub(super) rows: BTreeMap<Arc<str>, Json>,
    /// Bytes of keys and rows.
    pub(super) bytes: usize,
    pub(super) receipts: BTreeMap<Arc<str>, Remembered>,
    /// The keys of the receipts that belong to no run, by their sequence numbers.
    loose: BTreeMap<u64, Arc<str>>,
}

/// A receipt in memory. This is also its stored form.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Remembered {
    run: Option<RunId>,
    pub(super) order: u64,
    value: Json,
}

/// Something that is stored under a key of its own.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Item {
    Row { table: Table, key: Arc<str> },
    Receipt { table: Table, key: Arc<str> },
}

impl RowData {
    /// Whether `write` changes anything: a repeat does not, and succeeds.
    ///
    /// # Errors
    /// [`Error::RowChanged`] when a row is not as expected, [`Error::Limit`] naming what is too large.
    pub fn check(&self, write: &RowWrite) -> Result<bool, Error> {
        let table = self.tables.get(&write.table);
        let receipt = write.receipt.as_ref();
        if receipt.is_some_and(|receipt| self.receipt(&write.table, &receipt.key).is_some()) {
            return Ok(false);
        }
        if let Some(new) = receipt.filter(|receipt| is_digest(&write.table, &receipt.key))
            && let Some(oldest) = self.digests.surplus(new.result.size())
            && *new.key < **oldest
        {
            // The digests are at their limit, and this one would be evicted at once.
            return Ok(false);
        }
        let stored = |key: &str| table.and_then(|table| table.rows.get(key));
        if write.table.is_large() {
            // The *large table* holds the rows of threads, and has no limit on its total size. Only the in-memory store
            // keeps it here.
            check_size(write)?;
        }
        let is_new = check_expected(write, |key, value| Ok(stored(key) == value))??;
        if !is_new || write.table.is_large() {
            return Ok(is_new);
        }
        check_size(write)?;
        // A write that only deletes is always accepted, even if the table exceeds the current limits.
        if write.rows.values().all(Option::is_none) {
            return Ok(true);
        }
        let mut rows = table.map_or(0, |table| table.rows.len());
        let mut bytes = table.map_or(0, |table| table.bytes);
        for (key, value) in &write.rows {
            let old = stored(key);
            rows -= usize::from(old.is_some());
            bytes -= old.map_or(0, |old| key.len() + old.size());
            rows += usize::from(value.is_some());
            bytes += value.as_ref().map_or(0, |value| key.len() + value.size());
        }
        within(write, "the number of rows", rows, limits::TABLE_ROWS)?;
        within(write, "all rows", bytes, limits::TABLE_BYTES)?;
        Ok(true)
    }

    /// Applies a write; `false` when it is a repeat by its receipt, which changes nothing.
    pub fn apply(&mut self, write: &RowWrite) -> bool {
        let name = self.name(&write.table);
        let table = self.tables.entry(name.clone()).or_default();
        let receipt = write.receipt.as_ref();
        if receipt.is_some_and(|receipt| table.receipts.contains_key(&*receipt.key)) {
            return false;
        }
        for (key, value) in &write.rows {
            let key: Arc<str> = key.as_str().into();
            table.set_row(&key, value.clone());
            self.dirty.insert(Item::Row {
                table: name.clone(),
                key,
            });
        }
        let Some(receipt) = receipt else {
            return true;
        };
        let key: Arc<str> = receipt.key.as_str().into();
        let order = self.order;
        self.order += 1;
        self.dirty.insert(Item::Receipt {
            table: name.clone(),
            key: Arc::clone(&key),
        });
        let remembered = Remembered {
            run: receipt.run,
            order,
            value: receipt.result.clone(),
        };
        self.remember(&name, key, remembered);
        true
    }

    /// The result that the write to `table` with this idempotency key returned.
    pub fn receipt(&self, table: &Table, key: &str) -> Option<Json> {
        let remembered = self.tables.get(table)?.receipts.get(key)?;
        Some(remembered.value.clone())
    }

    /// Whether a receipt whose key begins with `prefix` is of a run for which `counts` is true.
    pub(crate) fn any_receipt(
        &self,
        table: &Table,
        prefix: &str,
        counts: impl FnMut(RunId) -> bool,
    ) -> bool {
        let Some(table) = self.tables.get(table) else {
            return false;
        };
        let from = (Bound::Included(prefix), Bound::Unbounded);
        let receipts = table.receipts.range::<str, _>(from);
        receipts
            .take_while(|(key, _)| key.starts_with(prefix))
            .filter_map(|(_, remembered)| remembered.run)
            .any(counts)
    }

    /// Writes that restore the receipts of a run, and change no row.
    pub(crate) fn receipts_of(&self, run: RunId) -> impl Iterator<Item = RowWrite> {
        let ids = self.by_run.get(&run).into_iter().flatten();
        ids.filter_map(move |(table, key)| {
            let receipt = Receipt {
                key: key.to_string(),
                run: Some(run),
                result: self.receipt(table, key)?,
            };
            Some(RowWrite {
                receipt: Some(receipt),
                ..RowWrite::new(table.clone(), BTreeMap::new())
            })
        })
    }

    /// The tables that were ever written to.
    pub(crate) fn table_names(&self) -> Vec<Table> {
        self.tables.keys().cloned().collect()
    }

    /// The receipt of a table that follows `last`: first those without a run, oldest first, and then the others by key.
    pub(crate) fn next_receipt(&self, table: &Table, last: Option<&Receipt>) -> Option<Receipt> {
        let table = self.tables.get(table)?;
        let (order, from) = match last {
            None => (0, Bound::Unbounded),
            Some(last) if last.run.is_some() => (u64::MAX, Bound::Excluded(last.key.as_str())),
            Some(last) => (table.receipts.get(&*last.key)?.order + 1, Bound::Unbounded),
        };
        let (key, remembered) = match table.loose.range(order..).next() {
            Some((_, key)) => table.receipts.get_key_value(key)?,
            None => (table.receipts.range::<str, _>((from, Bound::Unbounded)))
                .find(|(_, remembered)| remembered.run.is_some())?,
        };
        Some(Receipt {
            key: key.to_string(),
            run: remembered.run,
            result: remembered.value.clone(),
        })
    }

    /// The values of the scores of all runs.
    pub(crate) fn scores(&self) -> &ScoreIndex {
        &self.scores
    }

    /// Whether no table has a row.
    pub fn is_empty(&self) -> bool {
        self.tables.values().all(|table| table.rows.is_empty())
    }

    /// Whether a table has a row.
    pub(crate) fn has_rows(&self, table: &Table) -> bool {
        self.tables
            .get(table)
            .is_some_and(|table| !table.rows.is_empty())
    }

    /// One row.
    pub fn row(&self, table: &Table, key: &str) -> Option<Json> {
        self.tables.get(table)?.rows.get(key).cloned()
    }

    /// The rows that are asked for.
    pub fn rows(&self, query: &RowQuery) -> Vec<Row> {
        let mut shards: Vec<Option<ShardId>> = match &query.shards {
            None => vec![None],
            Some(shards) => shards.iter().copied().map(Some).collect(),
        };
        shards.sort_unstable();
        shards.dedup();
        let mut found = Vec::new();
        for shard in shards {
            let start = match &query.after {
                Some((last, _)) if *last > shard => continue,
                Some((last, key)) if *last == shard && **key >= *query.prefix => {
                    Bound::Excluded(key.as_str())
                }
                Some(_) | None => Bound::Included(query.prefix.as_str()),
            };
            let name = query.table.clone();
            let Some(table) = self.tables.get(&Table { name, shard }) else {
                continue;
            };
            let rows = table.rows.range::<str, _>((start, Bound::Unbounded));
            let rows = rows.take_while(|(key, _)| key.starts_with(&query.prefix));
            let rows = rows.take(query.limit - found.len());
            found.extend(rows.map(|(key, value)| Row {
                shard,
                key: key.to_string(),
                value: value.clone(),
            }));
        }
        found
    }

    /// Forgets the receipts of writes that `run` made; it exists no more.
    pub fn forget_run(&mut self, run: RunId) {
        self.scores.forget(run);
        for (table, key) in self.by_run.remove(&run).unwrap_or_default() {
            self.forget(table, key);
        }
    }

    /// Removes the digests of runs that no longer exist. The write of a digest may have raced with retention.
    pub(crate) fn retain_digests(&mut self, exists: impl Fn(RunId) -> bool) {
        let marks = Table::shared(ERASED);
        let run = |key: &str| self.tables.get(&marks)?.receipts.get(key)?.run;
        let left = (self.digests.keys()).filter(|key| !run(key).is_some_and(&exists));
        let left = Vec::from_iter(left.cloned());
        for key in left {
            self.forget(marks.clone(), key);
        }
    }

    /// Forgets one receipt of a run.
    fn forget(&mut self, table: Table, key: Arc<str>) {
        if is_digest(&table, &key) {
            self.digests.remove(&key);
        }
        let data = self.tables.get_mut(&table);
        if let Some(run) = data.and_then(|data| data.receipts.remove(&key)?.run)
            && let Some(receipts) = self.by_run.get_mut(&run)
            && receipts.remove(&(table.clone(), Arc::clone(&key)))
            && receipts.is_empty()
        {
            self.by_run.remove(&run);
        }
        self.dirty.insert(Item::Receipt { table, key });
    }

    pub(super) fn remember(&mut self, name: &Table, key: Arc<str>, remembered: Remembered) {
        let table = self.tables.entry(name.clone()).or_default();
        match remembered.run {
            Some(run) => {
                match is_digest(name, &key) {
                    true => self.digests.add(Arc::clone(&key), remembered.value.size()),
                    false => self.scores.note(name, run, &remembered.value),
                }
                let receipts = self.by_run.entry(run).or_default();
                receipts.insert((name.clone(), Arc::clone(&key)));
            }
            None => {
                table.loose.insert(remembered.order, Arc::clone(&key));
            }
        }
        table.receipts.insert(key, remembered);
        if table.loose.len() > limits::LOOSE_RECEIPTS
            && let Some((_, key)) = table.loose.pop_first()
        {
            table.receipts.remove(&key);
            self.dirty.insert(Item::Receipt {
                table: name.clone(),
                key,
            });
        }
        while let Some(key) = self.digests.surplus(0).cloned() {
            self.forget(Table::shared(ERASED), key);
        }
    }

    /// Returns the `Table` key that is already in memory, if there is one, so that its name is shared.
    pub(super) fn name(&self, table: &Table) -> Table {
        let known = self.tables.get_key_value(table);
        known.map_or(table, |(name, _)| name).clone()
    }
}

impl TableData {
    pub(super) fn set_row(&mut self, key: &Arc<str>, value: Option<Json>) {
        let size = |value: &Json| key.len() + value.size();
        self.bytes += value.as_ref().map_or(0, size);
        let old = match value {
            Some(value) => self.rows.insert(Arc::clone(key), value),
            None => self.rows.remove(key),
        };
        self.bytes -= old.as_ref().map_or(0, size);
    }
}

/// Checks a write's expected rows. Returns true if they match, false if the write is a repeat, and otherwise
/// [`Error::RowChanged`]. `holds` says whether a row has a given value; its error is the outer one.
pub(crate) fn check_expected(
    write: &RowWrite,
    holds: impl Fn(&str, Option<&Json>) -> Result<bool, Error>,
) -> Result<Result<bool, Error>, Error> {
    for (key, value) in &write.expected {
        if holds(key, value.as_ref())? {
            continue;
        }
        // The small ones first, which are cheaper to read.
        let mut rows = Vec::from_iter(&write.rows);
        rows.sort_by_key(|(_, value)| value.as_ref().map(Json::size));
        let mut is_repeat = !rows.is_empty();
        for (key, value) in rows {
            is_repeat = is_repeat && holds(key, value.as_ref())?;
        }
        return Ok(is_repeat.then_some(false).ok_or_else(|| Error::RowChanged {
            table: write.table.name.to_string(),
            key: key.clone(),
        }));
    }
    Ok(Ok(true))
}

/// Checks the limits that a write can break on its own.
///
/// # Errors
/// [`Error::Limit`] naming what is too large.
pub(crate) fn check_size(write: &RowWrite) -> Result<(), Error> {
    let within = |what, size, limit| within(write, what, size, limit);
    within("the name", write.table.name.len(), limits::ROW_KEY_BYTES)?;
    let (row_bytes, write_bytes) = match write.table.is_large() {
        true => {
            super::large::check(write)?;
            (limits::LARGE_ROW_BYTES, limits::LARGE_WRITE_BYTES)
        }
        false => (limits::ROW_BYTES, limits::WRITE_BYTES),
    };
    let mut bytes = 0;
    if let Some(receipt) = &write.receipt {
        let key = receipt.key.len();
        within("an idempotency key", key, limits::ROW_KEY_BYTES)?;
        bytes += receipt.result.size();
    }
    let count = write.rows.len() + write.expected.len();
    within("the number of rows of a write", count, limits::WRITE_ROWS)?;
    for (key, value) in write.rows.iter().chain(&write.expected) {
        within("a row's key", key.len(), limits::ROW_KEY_BYTES)?;
        let size = value.as_ref().map_or(0, Json::size);
        within("a row", size, row_bytes)?;
        bytes += key.len() + size;
    }
    within("a write", bytes, write_bytes)
}

pub(super) fn within(write: &RowWrite, what: &str, size: usize, limit: usize) -> Result<(), Error> {
    if size <= limit {
        return Ok(());
    }
    Err(Error::Limit {
        what: format!("{what} of table {}", write.table.name),
        size,
        limit,
    })
}
