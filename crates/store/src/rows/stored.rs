//! Keys and values under which rows and receipts are stored outside the journal.
//!
//! ```text
//!   key:    'r' or 'k' | shard u16 | length of the table's name u16 | name | row's or idempotency key
//!   value:  version u16 | body        as everything in codec.rs
//! ```
//!
//! Numbers in keys are big endian; the shard of a shared table is the highest number.

use crane_core::{Json, ShardId};
use serde::{Deserialize, Serialize};

use super::data::{Item, Remembered};
use super::{RowData, Table};
use crate::{Error, codec};

const ROW: u8 = b'r';
const RECEIPT: u8 = b'k';
const SHARED: u16 = u16::MAX;

/// A row as it is stored.
#[derive(Serialize, Deserialize)]
struct StoredRow {
    value: Json,
}

/// A key, and its value or `None` when it is to be removed.
pub type StoredItem = (Vec<u8>, Option<Vec<u8>>);

impl RowData {
    /// Everything that has changed since the last call, by key. When writing it fails, give it
    /// back with [`RowData::mark_dirty`].
    pub fn take_dirty(&mut self) -> Vec<StoredItem> {
        std::mem::take(&mut self.dirty)
            .into_iter()
            .map(|item| (item.to_key(), self.stored(&item)))
            .collect()
    }

    /// Notes again what [`RowData::take_dirty`] returned and could not be written; keys that it
    /// did not return are ignored.
    pub fn mark_dirty<'a>(&mut self, keys: impl IntoIterator<Item = &'a [u8]>) {
        self.dirty
            .extend(keys.into_iter().filter_map(Item::from_key));
    }

    /// Loads what was stored.
    ///
    /// # Errors
    /// [`Error::Corrupt`] or [`Error::Schema`] when key or value do not decode.
    pub fn load(&mut self, key: &[u8], value: &[u8]) -> Result<(), Error> {
        let item = Item::from_key(key).ok_or_else(|| Error::Corrupt {
            file: "rows".to_owned(),
            offset: 0,
            detail: format!("the key {key:02x?} is malformed"),
        })?;
        match item {
            Item::Row { table, key } => {
                let StoredRow { value } = codec::get("row", value)?;
                let name = self.name(&table);
                let data = self.tables.entry(name).or_default();
                data.set_row(&key, Some(value));
            }
            Item::Receipt { table, key } => {
                let remembered: Remembered = codec::get("receipt", value)?;
                self.order = self.order.max(remembered.order.saturating_add(1));
                let name = self.name(&table);
                self.remember(&name, key, remembered);
            }
        }
        Ok(())
    }

    /// The stored form of an item; `None` when it was removed.
    fn stored(&self, item: &Item) -> Option<Vec<u8>> {
        let mut value = Vec::new();
        match item {
            Item::Row { table, key } => {
                let row = self.tables.get(table)?.rows.get(key)?.clone();
                codec::put(&StoredRow { value: row }, &mut value);
            }
            Item::Receipt { table, key } => {
                codec::put(self.tables.get(table)?.receipts.get(key)?, &mut value);
            }
        }
        Some(value)
    }
}

impl Item {
    fn to_key(&self) -> Vec<u8> {
        let (kind, table, key) = match self {
            Self::Row { table, key } => (ROW, table, key),
            Self::Receipt { table, key } => (RECEIPT, table, key),
        };
        let shard = table.shard.map_or(SHARED, |shard| shard.0);
        // Names were checked to be far shorter.
        let length = u16::try_from(table.name.len()).unwrap_or(u16::MAX);
        let mut bytes = Vec::with_capacity(5 + table.name.len() + key.len());
        bytes.push(kind);
        bytes.extend_from_slice(&shard.to_be_bytes());
        bytes.extend_from_slice(&length.to_be_bytes());
        bytes.extend_from_slice(table.name.as_bytes());
        bytes.extend_from_slice(key.as_bytes());
        bytes
    }

    fn from_key(key: &[u8]) -> Option<Self> {
        let ([kind, shard @ .., high, low], rest) = key.split_first_chunk::<5>()?;
        let shard = u16::from_be_bytes(*shard);
        let length = u16::from_be_bytes([*high, *low]);
        let (name, key) = rest.split_at_checked(length.into())?;
        let table = Table {
            name: str::from_utf8(name).ok()?.into(),
            shard: (shard != SHARED).then_some(ShardId(shard)),
        };
        let key = str::from_utf8(key).ok()?.into();
        match *kind {
            ROW => Some(Self::Row { table, key }),
            RECEIPT => Some(Self::Receipt { table, key }),
            _ => None,
        }
    }
}
