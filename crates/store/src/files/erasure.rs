//! Removes uploaded files immediately when their runs or their tenant are erased.
//!
//! Normally a periodic [sweep](super::Survey) gives a file that no run, thread or stored plan refers to (*names*) a
//! *mark*, a row that says since when it is unused, and removes the file a day later. Erasure first *condemns* a file:
//! it marks it as unused since 1970. From then on the rules of the sweep apply. The file stays if a run names it, and
//! the next sweep finishes whatever a crash interrupted.

use std::collections::{BTreeMap, BTreeSet};

use crane_core::file::FileId;
use crane_core::{Timestamp, limits};
use futures_util::future::try_join_all;

use super::TABLES;
use super::record::{FileRecord, MARKS, RECORDS, mark_key, record_key, table, table_name, to_row};
use crate::{Error, Row, RowQuery, RowWrite, RunStore, Write, commit};

/// The time in the mark of a condemned file.
const FOR_EVER: Timestamp = Timestamp(0);

/// Condemns files, before the runs that name them are erased.
///
/// # Errors
/// When the store fails.
pub async fn condemn(store: &dyn RunStore, files: &[FileId]) -> Result<(), Error> {
    for some in files.chunks(limits::SWEPT_FILES) {
        try_join_all(some.iter().map(|file| condemn_one(store, *file))).await?;
    }
    Ok(())
}

async fn condemn_one(store: &dyn RunStore, file: FileId) -> Result<(), Error> {
    // A run can name an id that no file has.
    let Some(record) = store.row(&table(file), &record_key(file)).await? else {
        return Ok(());
    };
    let mark = BTreeMap::from([(mark_key(file), Some(to_row(&FOR_EVER)))]);
    let write = RowWrite {
        expected: BTreeMap::from([(record_key(file), Some(record))]),
        ..RowWrite::new(table(file), mark)
    };
    match commit(store, Write::Rows(write)).await {
        Err(Error::RowChanged { .. }) => Ok(()),
        written => written,
    }
}

/// All condemned files.
///
/// # Errors
/// When the store fails.
pub async fn condemned(store: &dyn RunStore) -> Result<Vec<FileId>, Error> {
    let mark = to_row(&FOR_EVER);
    find(store, MARKS, |row| row.value == mark).await
}

/// Removes those of the files that no run names and that are not `kept`. Returns their number.
///
/// # Errors
/// When the store fails.
pub async fn remove_unnamed(
    store: &dyn RunStore,
    files: &[FileId],
    kept: &BTreeSet<FileId>,
) -> Result<usize, Error> {
    let mut removed = 0;
    for some in files.chunks(limits::SWEPT_FILES) {
        // Condemn them again, since a sweep may have seen the runs before they were erased, and cleared the marks.
        condemn(store, some).await?;
        let named = BTreeSet::from_iter(store.files().named(some.to_vec()).await?);
        let settled = some.iter().map(|file| {
            let stays = named.contains(file) || kept.contains(file);
            settle(store, *file, stays)
        });
        removed += try_join_all(settled).await?.into_iter().sum::<usize>();
    }
    Ok(removed)
}

/// Removes a condemned file, or only its mark if `stays` is set. It does nothing if a run named the file meanwhile.
/// Returns the number of files removed.
async fn settle(store: &dyn RunStore, file: FileId, stays: bool) -> Result<usize, Error> {
    if store.row(&table(file), &record_key(file)).await?.is_none() {
        return Ok(0);
    }
    let mut write = removal(file);
    write.expected = BTreeMap::from([(mark_key(file), Some(to_row(&FOR_EVER)))]);
    if stays {
        write.rows.remove(&record_key(file));
    }
    match commit(store, Write::Rows(write)).await {
        Ok(()) if !stays => store.files().release_chunks(Some(file)).await.map(|()| 1),
        Ok(()) | Err(Error::RowChanged { .. }) => Ok(0),
        Err(error) => Err(error),
    }
}

/// Removes all files of a tenant, also those that are named or still being uploaded. Returns their number.
///
/// # Errors
/// When the store fails.
pub async fn remove_of_tenant(store: &dyn RunStore, tenant: &str) -> Result<usize, Error> {
    let is_own = |row: &Row| {
        FileRecord::parse(&row.value).is_ok_and(|record| record.tenant.as_deref() == Some(tenant))
    };
    let files = find(store, RECORDS, is_own).await?;
    for some in files.chunks(limits::SWEPT_FILES) {
        let remove = |file: &FileId| commit(store, Write::Rows(removal(*file)));
        try_join_all(some.iter().map(remove)).await?;
    }
    store.files().release_chunks(None).await?;
    Ok(files.len())
}

fn removal(file: FileId) -> RowWrite {
    let rows = [(record_key(file), None), (mark_key(file), None)];
    RowWrite::new(table(file), rows.into())
}

/// The files of all tables whose row with this prefix `is_wanted`.
async fn find(
    store: &dyn RunStore,
    prefix: &str,
    is_wanted: impl Fn(&Row) -> bool,
) -> Result<Vec<FileId>, Error> {
    let mut files = Vec::new();
    for number in 0..TABLES {
        let query = RowQuery::page(table_name(number), prefix, None, usize::MAX);
        for row in store.rows(query).await? {
            let file = row.key.strip_prefix(prefix).filter(|_| is_wanted(&row));
            files.extend(file.and_then(|file| file.parse::<FileId>().ok()));
        }
    }
    Ok(files)
}
