//! Stores the contents of uploaded files in pieces (*chunks*), as rows of `file_chunks`.
//!
//! These writes need no ownership check (fence), since only one upload knows the file's id. They use the read
//! connections, so that no append waits behind them. Each statement is safe to repeat.

use crane_core::Json;
use crane_core::file::FileId;
use tokio_postgres::Row;

use super::connect::{Conn, Params};
use super::problem::Problem;
use super::reads::query;
use super::shared::Shared;
use crate::Error;
use crate::blocks::Block;
use crate::embedded::Report;
use crate::files::{self, Chunk, FileRecord};

/// The condition that the chunk `c` belongs to no file.
macro_rules! without_row {
    () => {
        "NOT EXISTS (SELECT FROM table_rows r WHERE r.name = 'crane:files:' || left(c.file_id, 2) \
         AND r.shard = -1 AND r.key = 'file/' || c.file_id)"
    };
}

const PUT: &str = "INSERT INTO file_chunks (file_id, number, checksum, data) \
     VALUES ($1, $2, $3, $4) ON CONFLICT DO NOTHING";
const GET: &str = "SELECT checksum, data FROM file_chunks WHERE file_id = $1 AND number = $2";
/// Selects the files that a run or a row of the large table still refers to. The keys of such references contain the
/// file's id and a slash, and the key range ends at `0`, the character after the slash.
const NAMED: &str =
    "SELECT f.id FROM unnest($1::text[]) WITH ORDINALITY AS f (id, place), LATERAL (
        SELECT FROM receipts t JOIN runs r ON r.run_id = t.run_id
        WHERE t.name = 'crane:files:' || left(f.id, 2) AND t.shard = -1
          AND t.key > f.id || '/' AND t.key < f.id || '0'
        UNION ALL
        SELECT FROM large_rows l WHERE l.key >= 'file/' || f.id || '/' AND l.key < 'file/' || f.id || '0'
        LIMIT 1
    ) named ORDER BY f.place";
const UNUSED: &str = concat!(
    "SELECT c.file_id FROM (SELECT DISTINCT file_id FROM file_chunks) c WHERE ",
    without_row!()
);
const RELEASE: &str = concat!(
    "DELETE FROM file_chunks c WHERE c.file_id = $1 AND ",
    without_row!()
);
const RECORDS: &str = "SELECT value FROM table_rows \
     WHERE name LIKE 'crane:files:%' AND shard = -1 AND key LIKE 'file/%'";

/// Makes a chunk durable.
pub(crate) async fn put(shared: &Shared, chunk: &Chunk) -> Result<(), Error> {
    let (id, number) = (chunk.file.to_string(), i64::from(chunk.number));
    let data: &[u8] = &chunk.bytes;
    let checksum = checksum(chunk.file, chunk.number, data);
    let params: Params<'_> = &[&id, &number, &checksum, &data];
    query(shared, "write a file", PUT, params).await.map(drop)
}

/// Reads a chunk and verifies its checksum.
pub(crate) async fn get(
    shared: &Shared,
    file: FileId,
    number: u32,
) -> Result<Option<Vec<u8>>, Error> {
    let (id, place) = (file.to_string(), i64::from(number));
    let rows = query(shared, "read a file", GET, &[&id, &place]).await?;
    checked(file, number, &rows)
}

/// The files among `files` that an existing run or a row of the large table names.
pub(crate) async fn named(shared: &Shared, files: &[FileId]) -> Result<Vec<FileId>, Error> {
    let ids: Vec<String> = files.iter().map(FileId::to_string).collect();
    ids_in(&query(shared, "sweep files", NAMED, &[&ids]).await?)
}

/// Removes the chunks of one file or of all, unless the file has a row.
pub(crate) async fn release(shared: &Shared, file: Option<FileId>) -> Result<(), Error> {
    let unused = match file {
        Some(file) => vec![file],
        None => ids_in(&query(shared, "sweep files", UNUSED, &[]).await?)?,
    };
    for file in unused {
        query(shared, "sweep files", RELEASE, &[&file.to_string()]).await?;
    }
    Ok(())
}

/// Reads all chunks, and reports the first damaged one of each file.
pub(crate) async fn verify(conn: &Conn, report: &mut Report) -> Result<(), Problem> {
    for row in conn.query(RECORDS, &[]).await? {
        let record = FileRecord::parse(&Json::from_string(row.try_get(0)?))?;
        report.files += 1;
        let id = record.id.to_string();
        for number in 0..record.chunks() {
            let rows = conn.query(GET, &[&id, &i64::from(number)]).await?;
            let read = checked(record.id, number, &rows);
            if let Some(finding) = record.finding("file_chunks", number, read)? {
                report.findings.push(finding);
                break;
            }
        }
    }
    Ok(())
}

fn checksum(file: FileId, number: u32, data: &[u8]) -> i64 {
    let block = Block {
        hash: &files::place_of(file, number),
        total: data.len(),
        number: 0,
        data,
    };
    block.checksum().into()
}

/// Extracts the chunk from the result of [`GET`], and verifies its checksum.
fn checked(file: FileId, number: u32, rows: &[Row]) -> Result<Option<Vec<u8>>, Error> {
    let Some(row) = rows.first() else {
        return Ok(None);
    };
    let data: Vec<u8> = row.try_get(1).map_err(unreadable)?;
    if row.try_get::<_, i64>(0).map_err(unreadable)? == checksum(file, number, &data) {
        return Ok(Some(data));
    }
    Err(Error::Corrupt {
        file: format!("file {file}"),
        offset: u64::from(number) * files::CHUNK_BYTES as u64,
        detail: "a chunk fails its checksum".to_owned(),
    })
}

fn ids_in(rows: &[Row]) -> Result<Vec<FileId>, Error> {
    let mut ids = Vec::with_capacity(rows.len());
    for row in rows {
        let id: &str = row.try_get(0).map_err(unreadable)?;
        ids.extend(id.parse::<FileId>());
    }
    Ok(ids)
}

fn unreadable(error: tokio_postgres::Error) -> Error {
    Problem::from(error).into_error("a file cannot be read")
}
