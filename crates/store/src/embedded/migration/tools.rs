//! Collects, for a migration, what stateful tools stored in a directory of format 1: their rows, and their *receipts*
//! (idempotency keys with their results).

use std::collections::{BTreeMap, HashMap};

use crane_core::{Json, RunId};

use crate::embedded::live::RunMap;
use crate::{Error, Receipt, RowWrite, Table, format1};

/// A table, and the key of a row or a receipt in it.
type Key = (Table, String);

/// The tools' rows and receipts from sled, with the later writes of the journal applied.
#[derive(Default)]
pub(super) struct Tools {
    /// Writes whose journal record is below this number are already in sled.
    pub(super) lsn: u64,
    rows: BTreeMap<Key, Option<Json>>,
    /// The receipts, each with its position in the order in which they were recorded.
    receipts: HashMap<Key, (u64, Receipt)>,
    by_run: RunMap<Vec<Key>>,
    next_order: u64,
}

impl Tools {
    /// Adds an item of sled.
    pub(super) fn load(&mut self, key: &[u8], value: &[u8]) -> Result<(), Error> {
        let (write, order) = format1::tool_item(key, value)?;
        self.put(write, order);
        Ok(())
    }

    /// Adds a write of the journal.
    pub(super) fn apply(&mut self, write: RowWrite) {
        self.put(write, self.next_order);
    }

    fn put(&mut self, write: RowWrite, order: u64) {
        let table = write.table;
        if &*table.name == format1::BREAKERS {
            return;
        }
        if let Some(receipt) = write.receipt {
            let key = (table.clone(), receipt.key.clone());
            // A repeat changes nothing.
            if self.receipts.contains_key(&key) {
                return;
            }
            if let Some(run) = receipt.run {
                self.by_run.entry(run).or_default().push(key.clone());
            }
            self.receipts.insert(key, (order, receipt));
            self.next_order = self.next_order.max(order.saturating_add(1));
        }
        let rows = write.rows.into_iter();
        self.rows
            .extend(rows.map(|(key, value)| ((table.clone(), key), value)));
    }

    /// Drops the receipts of a run that retention has removed.
    pub(super) fn forget_run(&mut self, run: RunId) {
        for key in self.by_run.remove(&run).unwrap_or_default() {
            self.receipts.remove(&key);
        }
    }

    /// The writes that give an empty store the same rows and receipts.
    pub(super) fn into_writes(self) -> impl Iterator<Item = RowWrite> {
        let rows = self.rows.into_iter().filter(|(_, value)| value.is_some());
        let rows = rows.map(|((table, key), value)| RowWrite::new(table, [(key, value)].into()));
        let mut receipts = Vec::from_iter(self.receipts);
        receipts.sort_unstable_by_key(|(_, (order, _))| *order);
        let receipts = receipts.into_iter().map(|(key, (_, receipt))| RowWrite {
            receipt: Some(receipt),
            ..RowWrite::new(key.0, BTreeMap::new())
        });
        rows.chain(receipts)
    }
}
