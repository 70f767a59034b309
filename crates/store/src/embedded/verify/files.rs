//! Verifies that every uploaded file has all of its chunks.

use std::collections::BTreeMap;

use crane_core::file::FileId;

use super::Report;
use crate::embedded::payloads::PayloadDir;
use crate::embedded::snapshots::Snapshots;
use crate::files::{self, FileRecord};
use crate::rows::RowData;
use crate::{Error, RowWrite};

/// The uploaded files of a store: those in the snapshots, updated by the writes in the journal.
#[derive(Default)]
pub(super) struct KnownFiles(BTreeMap<FileId, FileRecord>);

/// The rows in the snapshots. Unreadable rows are reported by the check of the snapshots.
pub(super) fn rows_of(snapshots: &Snapshots) -> RowData {
    let mut rows = RowData::default();
    for (key, value) in snapshots.contents().unwrap_or_default().rows {
        let _ = rows.load(&key, &value);
    }
    rows
}

impl KnownFiles {
    /// The files in these rows.
    pub(super) fn of(rows: &RowData) -> Self {
        let records = files::records_in(rows).filter_map(|row| FileRecord::parse(&row).ok());
        Self(records.map(|record| (record.id, record)).collect())
    }

    /// Follows the next write of the journal.
    pub(super) fn apply(&mut self, write: &RowWrite) -> Result<(), Error> {
        for (file, row) in files::changed_records(write) {
            match row {
                Some(row) => self.0.insert(file, FileRecord::parse(row)?),
                None => self.0.remove(&file),
            };
        }
        Ok(())
    }

    /// Reads all chunks, and reports the first damaged one of each file.
    pub(super) fn check(&self, dir: &PayloadDir, report: &mut Report) -> Result<(), Error> {
        for record in self.0.values() {
            report.files += 1;
            let place = dir.chunks(record.id).display().to_string();
            for number in 0..record.chunks() {
                let read = dir.read_chunk(record.id, number);
                if let Some(finding) = record.finding(&place, number, read)? {
                    report.findings.push(finding);
                    break;
                }
            }
        }
        Ok(())
    }
}
