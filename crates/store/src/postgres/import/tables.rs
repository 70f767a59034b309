//! Copies the key-value tables of an embedded store into PostgreSQL: their rows, their *receipts* (the saved results of
//! idempotent writes), and the contents of the files that their rows describe.

use std::collections::BTreeMap;

use crane_core::{Json, RunId, Timestamp, limits};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};

use super::{Copier, failed, verify};
use crate::figures::scan::InMemory as _;
use crate::files::{self, Chunk, FileRecord};
use crate::postgres::reads::query;
use crate::postgres::types::{Time, Uuid};
use crate::tables::{ERASED, FILES, REPLICA, THREADS};
use crate::{Error, Receipt, Row, RowQuery, RowWrite, RunStore as _, Table, Write, commit};

/// Inserts the tombstones (*marks*) of erased runs. They need their own statement, because a store otherwise writes one
/// only while it erases the run.
const PUT_MARKS: &str = "INSERT INTO erased_runs SELECT * FROM unnest($1::uuid[], $2::timestamptz[]) \
     ON CONFLICT (run_id) DO UPDATE SET erased_at = excluded.erased_at RETURNING 1";

/// How the copy treats a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    /// The table has the same form in every store, and is copied as it is.
    Plain,
    /// The table's rows are the tombstones of erased runs, and some of its receipts hold the scores of runs.
    Erased,
    /// The table describes the source store itself, and is not copied.
    Local,
}

/// The kind of a table; `None` for an unknown internal table, which may have another form in PostgreSQL.
fn kind_of(name: &str) -> Option<Kind> {
    match name {
        ERASED => Some(Kind::Erased),
        REPLICA => Some(Kind::Local),
        _ => (name.starts_with(FILES) || !name.starts_with("crane:")).then_some(Kind::Plain),
    }
}

/// Copies and verifies the tables whose names are `wanted`.
pub(super) async fn copy(copier: &Copier<'_>, wanted: fn(&str) -> bool) -> Result<(), Error> {
    let mut tables = copier.source.look(|_, rows| rows.table_names());
    tables.push(Table::shared(THREADS));
    tables.retain(|table| wanted(&table.name));
    stream::iter(tables)
        .map(Ok::<_, Error>)
        .try_for_each_concurrent(limits::COPY_READS, |table| async move {
            let copied = copy_table(copier, &table).await;
            copied.map_err(|error| failed("table", &table.name, &error))
        })
        .await
}

async fn copy_table(copier: &Copier<'_>, table: &Table) -> Result<(), Error> {
    let unknown = || Error::Schema("this version of crane does not know it".to_owned());
    let kind = kind_of(&table.name).ok_or_else(unknown)?;
    if kind == Kind::Local {
        return Ok(());
    }
    let mut page = RowQuery {
        shards: table.shard.map(|shard| vec![shard]),
        ..RowQuery::shared(table.name.clone())
    };
    loop {
        let rows = read_page(copier, page.clone()).await?;
        let Some(last) = rows.last() else {
            return copy_receipts(copier, table, kind).await;
        };
        if kind == Kind::Erased {
            copy_marks(copier, &rows).await?;
        } else {
            copy_rows(copier, table, &rows).await?;
            page.limit = rows.len();
            verify(copier.target.rows(page.clone()).await? == rows, "rows")?;
        }
        page.after = Some((last.shard, last.key.clone()));
        copier.count(|done| done.rows += rows.len());
    }
}

/// Reads as many rows as fit into one write. They are read one by one, since each may have many megabytes.
async fn read_page(copier: &Copier<'_>, mut next: RowQuery) -> Result<Vec<Row>, Error> {
    let (mut rows, mut bytes) = (Vec::new(), 0);
    next.limit = 1;
    while rows.len() < limits::WRITE_ROWS
        && bytes < limits::STATEMENT_BYTES
        && let Some(row) = copier.source.rows(next.clone()).await?.pop()
    {
        bytes += row.key.len() + row.value.size();
        next.after = Some((row.shard, row.key.clone()));
        rows.push(row);
    }
    Ok(rows)
}

/// An empty write to `table`. It carries a shard's ownership epoch (its *fence*) even if all nodes share the table, so
/// that a delayed write of a killed copy attempt cannot land in the next attempt.
fn write_to(copier: &Copier<'_>, table: &Table) -> Result<RowWrite, Error> {
    Ok(RowWrite {
        fence: Some(copier.fence(table.shard.unwrap_or_default())?),
        ..RowWrite::new(table.clone(), BTreeMap::new())
    })
}

async fn copy_rows(copier: &Copier<'_>, table: &Table, rows: &[Row]) -> Result<(), Error> {
    let mut write = write_to(copier, table)?;
    (write.rows).extend(
        rows.iter()
            .map(|row| (row.key.clone(), Some(row.value.clone()))),
    );
    commit(copier.target, Write::Rows(write.clone())).await?;
    for record in files::changed_records(&write).filter_map(|(_, row)| row) {
        copy_file(copier, record).await?;
    }
    Ok(())
}

async fn copy_file(copier: &Copier<'_>, record: &Json) -> Result<(), Error> {
    let record = FileRecord::parse(record)?;
    for number in 0..record.chunks() {
        let chunk = Chunk {
            file: record.id,
            number,
            bytes: files::read_chunk(copier.source, &record, number)
                .await?
                .into(),
        };
        copier.target.files().put_chunk(chunk.clone()).await?;
        let stored = files::read_chunk(copier.target, &record, number).await?;
        verify(chunk.bytes == stored, "contents of files")?;
    }
    copier.count(|done| done.files += 1);
    Ok(())
}

async fn copy_marks(copier: &Copier<'_>, rows: &[Row]) -> Result<(), Error> {
    let parse = |row: &Row| {
        let at = Timestamp(row.value.as_str().parse().ok()?);
        Some((Uuid(row.key.parse::<RunId>().ok()?), Time(at)))
    };
    let (runs, times): (Vec<Uuid>, Vec<Time>) = rows.iter().filter_map(parse).unzip();
    let stored = query(
        &copier.target.shared,
        "mark erased runs",
        PUT_MARKS,
        &[&runs, &times],
    )
    .await?;
    verify(stored.len() == rows.len(), "marks")
}

/// Copies the receipts of a table. Receipts without a run keep the order in which they will be forgotten. Scores and
/// digests are left out: scores were copied with their runs, and readers make digests again.
async fn copy_receipts(copier: &Copier<'_>, table: &Table, kind: Kind) -> Result<(), Error> {
    let next =
        |last: Option<&Receipt>| copier.source.look(|_, rows| rows.next_receipt(table, last));
    let receipts = std::iter::successors(next(None), |last| next(Some(last)))
        .filter(|receipt| kind != Kind::Erased || !receipt.key.starts_with("score/"))
        .filter(|receipt| !crate::rows::digests::is_digest(table, &receipt.key));
    stream::iter(receipts)
        .map(Ok::<_, Error>)
        .try_for_each_concurrent(limits::COPY_RECEIPTS, |receipt| async move {
            let mut write = write_to(copier, table)?;
            write.receipt = Some(receipt.clone());
            commit(copier.target, Write::Rows(write)).await?;
            let stored = copier.target.receipt(table, &receipt.key).await?;
            verify(stored == Some(receipt.result), "receipts")?;
            copier.count(|done| done.rows += 1);
            Ok(())
        })
        .await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_copy_knows_every_table_of_rows() {
        let constants = include_str!("../../tables.rs").split(": &str = \"").skip(1);
        let names = Vec::from_iter(constants.filter_map(|rest| rest.split('"').next()));
        assert!(names.contains(&ERASED) && names.contains(&THREADS));
        for name in names {
            assert!(kind_of(name).is_some(), "teach the copy the table {name}");
            // The source cannot list the tables that it keeps on disk.
            assert_eq!(Table::shared(name).is_large(), name == THREADS, "{name}");
        }
        assert_eq!(kind_of("crane:new"), None);
    }
}
