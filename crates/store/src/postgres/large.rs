//! Reads the *large table*, the key-value table that holds the rows of threads, and checks whether all nodes are new
//! enough to use it. Writes go through the database function `large_writes`.

use std::sync::atomic::Ordering;

use crane_core::{Json, limits};

use super::connect::Params;
use super::reads::{json_of, query, unreadable};
use super::shared::Shared;
use super::types::{from_text, to_text};
use crate::{Error, Row, RowQuery};

/// Writes rows, with the parameters that [`super::rows::Call`] collects.
pub(crate) const WRITES: &str = "SELECT outcome, size, (SELECT note_commit($11, $12)) \
     FROM large_writes($1, $2, $3, $4, $5, $6, $7, $8, $9, $10)";
const ROW: &str = "SELECT value FROM large_rows WHERE key = $1";
/// The rows from $1 to $2 without $3, at most $4. With both ends, the index is read only between them.
const ROWS: &str = "SELECT key, value FROM large_rows \
     WHERE key >= $1 AND key < $2 AND key IS DISTINCT FROM $3 ORDER BY key LIMIT $4";
const IS_UPGRADED: &str = "SELECT has_large_table() OR NOT has_older_node()";

/// One row.
pub(crate) async fn row(shared: &Shared, key: &str) -> Result<Option<Json>, Error> {
    let key = to_text(key);
    let rows = query(shared, "rows", ROW, &[&&*key]).await?;
    rows.first().map(|row| json_of(row, 0)).transpose()
}

/// A page of rows.
pub(crate) async fn rows(shared: &Shared, wanted: &RowQuery) -> Result<Vec<Row>, Error> {
    let after = match &wanted.after {
        Some((Some(_), _)) => return Ok(Vec::new()),
        Some((None, key)) => Some(to_text(key)),
        None => None,
    };
    let (prefix, after) = (to_text(&wanted.prefix), after.as_deref());
    let from = after.unwrap_or_default().max(&*prefix);
    // The range ends at the prefix followed by more `char::MAX` than any key has room for.
    let last = char::MAX.to_string();
    let until = format!(
        "{prefix}{}",
        last.repeat(limits::ROW_KEY_BYTES / last.len() + 1)
    );
    let limit = i64::try_from(wanted.limit).unwrap_or(i64::MAX);
    let params: Params<'_> = &[&from, &until, &after, &limit];
    let rows = query(shared, "rows", ROWS, params).await?;
    let read = |row: &tokio_postgres::Row| {
        Ok(Row {
            shard: None,
            key: from_text(row.try_get(0).map_err(unreadable)?),
            value: json_of(row, 1)?,
        })
    };
    rows.iter().map(read).collect()
}

/// Whether every node with a lease supports the large table. The database also checks this for each write.
pub(crate) async fn is_upgraded(shared: &Shared) -> Result<bool, Error> {
    let rows = query(shared, "read the nodes", IS_UPGRADED, &[]).await?;
    let answer = rows.first().map(|row| row.try_get(0)).transpose();
    let is_upgraded = answer.map_err(unreadable)?.unwrap_or(false);
    shared.is_upgraded.store(is_upgraded, Ordering::Relaxed);
    Ok(is_upgraded)
}
