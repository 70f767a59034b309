//! Reads and changes a store's rewind *marks*. A mark records that the store lost acknowledged writes, for example in a
//! restore, so that runs do not blindly repeat at-most-once calls. All marks are in one shared row, in every kind of
//! store.

use crane_core::run::{Extent, Rewinds};
use crane_core::{Json, Timestamp};

use crate::tables::REWINDS;
use crate::{Error, Filter, Listing, Page, RowWrite, RunStore, Table, rows};

/// The key of the row in [`REWINDS`].
pub const KEY: &str = "marks";

/// The marks of a store, of which most stores have none.
///
/// # Errors
/// The row of the marks cannot be read.
pub async fn read(store: &dyn RunStore) -> Result<Rewinds, Error> {
    let row = store.row(&Table::shared(REWINDS), KEY).await?;
    parse(row.as_ref())
}

/// Adds a mark, and returns all marks. The new mark's time is after the acceptance of every run, even if `now` is not.
///
/// # Errors
/// The errors of [`rows::update`].
pub async fn mark(
    store: &dyn RunStore,
    now: Timestamp,
    extent: Extent,
    cause: &str,
) -> Result<Rewinds, Error> {
    let at = after_all_runs(store, now).await?;
    change(store, &|marks: &mut Rewinds| marks.mark(at, extent, cause)).await
}

/// Clears all marks, and returns them. If all are cleared already, it writes nothing.
///
/// # Errors
/// The errors of [`rows::update`].
pub async fn clear(store: &dyn RunStore, now: Timestamp) -> Result<Rewinds, Error> {
    change(store, &|marks: &mut Rewinds| marks.clear(now)).await
}

/// The time for a new mark.
pub(crate) async fn after_all_runs(
    store: &dyn RunStore,
    now: Timestamp,
) -> Result<Timestamp, Error> {
    let all = Filter {
        skips_total: true,
        ..Filter::default()
    };
    Ok(after(&store.list(all, Page::new(0, 1)).await?, now))
}

/// The time for a new mark: `now`, or just after the newest run's creation if that is later. `newest` is the top of the
/// list of all runs.
pub(crate) fn after(newest: &Listing, now: Timestamp) -> Timestamp {
    let times = newest.runs.iter().map(|(_, run)| run.created_at.0 + 1);
    times.map(Timestamp).fold(now, Ord::max)
}

/// The marks in the row.
pub(crate) fn parse(row: Option<&Json>) -> Result<Rewinds, Error> {
    let parsed = row.map(|row| serde_json::from_str(row.as_str()));
    let unknown = |error| {
        Error::Schema(format!(
            "the marks of rewinds have an unknown form ({error})"
        ))
    };
    Ok(parsed.transpose().map_err(unknown)?.unwrap_or_default())
}

/// The row with these marks.
pub(crate) fn encode(marks: &Rewinds) -> Json {
    Json::from_value(&serde_json::json!(marks))
}

/// Changes the marks, and returns them.
pub(crate) async fn change(
    store: &dyn RunStore,
    edit: &(dyn Fn(&mut Rewinds) + Sync),
) -> Result<Rewinds, Error> {
    let stage = move |mut write: RowWrite| async move {
        let row = store.row(&write.table, KEY).await?;
        let before = parse(row.as_ref())?;
        let mut marks = before.clone();
        edit(&mut marks);
        if marks != before {
            write.expected.insert(KEY.to_owned(), row);
            write.rows.insert(KEY.to_owned(), Some(encode(&marks)));
        }
        Ok::<_, Error>((write, marks))
    };
    rows::update(store, REWINDS, stage).await
}
