//! Records which runs refer to (*name*) which uploaded files, so that the garbage collection of files (the *sweep*)
//! keeps those. Each reference is stored as a *receipt*, a small keyed record in a table that is deleted together with
//! its run.
//!
//! References are found by searching the bytes of an append, instead of examining its events one by one. That covers
//! every place where a run can hold JSON text, such as inputs, outputs, plans and questions, and a new kind of event
//! cannot be forgotten here.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use crane_core::file::{FILE_KEY, FileId, files_in};
use crane_core::{Json, RunId};
use memchr::memmem::Finder;

use super::record::{is_file_table, mark_key, table};
use crate::catalog::Catalog;
use crate::rows::RowData;
use crate::{Append, Error, Receipt, RowWrite, RunStore, Write};

static KEY: LazyLock<Finder<'static>> = LazyLock::new(|| Finder::new(FILE_KEY));

/// Records the files that an append names. Call it right before submitting the append. Every store makes these writes
/// durable no later than the append, and they fail only if the append does, so nobody waits for them.
pub fn name_files(store: &dyn RunStore, append: &Append) {
    let payloads = append.payloads.iter();
    let texts = payloads.map(|payload| payload.value.as_str().as_bytes());
    let mut files = BTreeSet::new();
    for text in texts.chain([append.events.bytes.as_slice()]) {
        if let Some(first) = KEY.find(text) {
            // Start at the quote before the key.
            let rest = String::from_utf8_lossy(&text[first.saturating_sub(1)..]);
            files.extend(files_in(&rest));
        }
    }
    for file in files {
        let write = RowWrite {
            fence: Some(append.fence),
            ..naming(file, append.run)
        };
        store.submit(Write::Rows(write), Box::new(drop));
    }
}

/// Whether a run has named a file.
///
/// # Errors
/// When the store fails.
pub async fn is_named_by(store: &dyn RunStore, file: FileId, run: RunId) -> Result<bool, Error> {
    let receipt = store.receipt(&table(file), &receipt_key(file, run)).await?;
    Ok(receipt.is_some())
}

/// The write that records that a run names a file. It also deletes the row that marks the file as unused. A sweep
/// removes a file only if that row is unchanged, so only one of the two writes can win.
pub(super) fn naming(file: FileId, run: RunId) -> RowWrite {
    RowWrite {
        receipt: Some(Receipt {
            key: receipt_key(file, run),
            run: Some(run),
            result: Json::null(),
        }),
        ..RowWrite::new(table(file), BTreeMap::from([(mark_key(file), None)]))
    }
}

/// Whether a write is one by which a run names a file.
pub(crate) fn is_naming(write: &RowWrite) -> bool {
    write.receipt.is_some() && is_file_table(&write.table)
}

/// Whether a run that exists names the file. A receipt alone is not enough, since the run's first append may have
/// failed after it.
pub(crate) fn named_in(rows: &RowData, catalog: &Catalog, file: FileId) -> bool {
    rows.any_receipt(&table(file), &format!("{file}/"), |run| {
        catalog.get(run).is_some()
    })
}

/// The files that these runs have named.
pub(crate) fn named_by(rows: &RowData, runs: &[RunId]) -> Vec<FileId> {
    let receipts = runs.iter().flat_map(|run| rows.receipts_of(*run));
    let namings = receipts.filter(is_naming).filter_map(|write| write.receipt);
    namings
        .filter_map(|receipt| file_of_receipt(&receipt.key))
        .collect()
}

/// The file in the key of a receipt.
pub(crate) fn file_of_receipt(key: &str) -> Option<FileId> {
    key.split_once('/')?.0.parse().ok()
}

fn receipt_key(file: FileId, run: RunId) -> String {
    format!("{file}/{run}")
}
