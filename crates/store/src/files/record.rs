//! The metadata of an uploaded file (`FileRecord`), the rows in which it is stored, and functions that read a file.

use crane_core::file::{FileId, FileRef};
use crane_core::{Json, Timestamp};
use serde::{Deserialize, Serialize};

use super::CHUNK_BYTES;
use crate::embedded::Finding;
use crate::rows::RowData;
use crate::tables::FILES;
use crate::{Error, RowQuery, RowWrite, RunStore, Table};

/// Number of tables with files.
pub const TABLES: u16 = 256;
pub(super) const RECORDS: &str = "file/";
pub(super) const MARKS: &str = "unused/";

/// What is known of a file. It is stored as JSON, so new fields need a default.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileRecord {
    /// Which file it is.
    pub id: FileId,
    /// Its name for people.
    pub name: String,
    /// Its media type.
    #[serde(rename = "type")]
    pub media_type: String,
    /// The length of its content; `None` while it is being uploaded.
    pub(super) bytes: Option<u64>,
    /// When its upload ended, or was last known to be in progress.
    pub stored_at: Timestamp,
    /// The tenant that owns it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
}

impl FileRecord {
    /// The length of its content.
    pub fn size(&self) -> u64 {
        self.bytes.unwrap_or(0)
    }

    /// The reference by which a JSON value names this file.
    pub fn reference(&self) -> FileRef {
        FileRef {
            id: self.id,
            name: self.name.clone(),
            media_type: self.media_type.clone(),
            bytes: self.size(),
        }
    }

    /// The number of its chunks.
    pub fn chunks(&self) -> u32 {
        u32::try_from(self.size().div_ceil(CHUNK_BYTES as u64)).unwrap_or(u32::MAX)
    }

    pub(crate) fn parse(row: &Json) -> Result<Self, Error> {
        serde_json::from_str(row.as_str())
            .map_err(|error| Error::Schema(format!("a stored file has an unknown form ({error})")))
    }

    /// Requires that what was read as the chunk `number` is there, and has the right length.
    fn check_chunk(&self, number: u32, read: Option<Vec<u8>>) -> Result<Vec<u8>, Error> {
        let offset = u64::from(number) * CHUNK_BYTES as u64;
        let length = self.size().saturating_sub(offset).min(CHUNK_BYTES as u64);
        let whole = read.filter(|bytes| bytes.len() as u64 == length);
        whole.ok_or_else(|| Error::Corrupt {
            file: format!("file {}", self.id),
            offset,
            detail: "a chunk is missing".to_owned(),
        })
    }

    /// The finding, if any, that a check of the store reports for a chunk that it has `read` from `place`.
    ///
    /// # Errors
    /// The error in `read`, unless it reports damage.
    pub(crate) fn finding(
        &self,
        place: &str,
        number: u32,
        read: Result<Option<Vec<u8>>, Error>,
    ) -> Result<Option<Finding>, Error> {
        match read.and_then(|read| self.check_chunk(number, read)) {
            Ok(_) => Ok(None),
            Err(Error::Corrupt { detail, .. }) => Ok(Some(Finding {
                file: place.to_owned(),
                offset: None,
                run: None,
                detail: format!("file {} is damaged at chunk {number}: {detail}", self.id),
            })),
            Err(error) => Err(error),
        }
    }
}

/// The record of a file; `None` if the file is unknown, or its upload has not ended.
///
/// # Errors
/// When the store fails.
pub async fn record(store: &dyn RunStore, file: FileId) -> Result<Option<FileRecord>, Error> {
    let row = store.row(&table(file), &record_key(file)).await?;
    let record = row.as_ref().map(FileRecord::parse).transpose()?;
    Ok(record.filter(|record| record.bytes.is_some()))
}

/// One of the [chunks](FileRecord::chunks) of a file.
///
/// # Errors
/// When the store fails; [`Error::Corrupt`] if the chunk is damaged or gone.
pub async fn read_chunk(
    store: &dyn RunStore,
    record: &FileRecord,
    number: u32,
) -> Result<Vec<u8>, Error> {
    record.check_chunk(number, store.files().chunk(record.id, number).await?)
}

/// The table with the rows and receipts of a file.
pub(super) fn table(file: FileId) -> Table {
    Table::shared(table_name(file.0.to_be_bytes()[0].into()))
}

pub(super) fn table_name(number: u16) -> String {
    format!("{FILES}{number:02x}")
}

pub(super) fn is_file_table(table: &Table) -> bool {
    table.name.starts_with(FILES)
}

pub(super) fn record_key(file: FileId) -> String {
    format!("{RECORDS}{file}")
}

pub(super) fn mark_key(file: FileId) -> String {
    format!("{MARKS}{file}")
}

/// Encodes a record or a time as the value of a row.
pub(super) fn to_row(value: &impl Serialize) -> Json {
    // Serializing plain data cannot fail.
    serde_json::to_string(value).map_or_else(|_| Json::null(), Json::from_trusted)
}

/// Whether a file has a row, and so needs its chunks.
pub(crate) fn has_record(rows: &RowData, file: FileId) -> bool {
    rows.row(&table(file), &record_key(file)).is_some()
}

/// The rows of all records.
pub(crate) fn records_in(rows: &RowData) -> impl Iterator<Item = Json> {
    let query = |number| RowQuery::page(table_name(number), RECORDS, None, usize::MAX);
    let found = (0..TABLES).flat_map(move |number| rows.rows(&query(number)));
    found.map(|row| row.value)
}

/// The files whose records a write changes, each with its new row.
pub(crate) fn changed_records(write: &RowWrite) -> impl Iterator<Item = (FileId, Option<&Json>)> {
    let rows = is_file_table(&write.table).then_some(&write.rows);
    rows.into_iter()
        .flatten()
        .filter_map(|(key, row)| Some((key.strip_prefix(RECORDS)?.parse().ok()?, row.as_ref())))
}
