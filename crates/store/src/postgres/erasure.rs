//! Erases runs in PostgreSQL, and finds the runs and files that must be erased with them. An erased run leaves a
//! tombstone (*mark*) in `erased_runs`.
//!
//! Like retention, erasing needs no fence: it locks the row of an ended run, which an append that reopens the run locks
//! too. Each statement may be repeated.

use crane_core::file::FileId;
use crane_core::{RunId, limits};
use tokio_postgres::Row;

use super::batch::json_labels;
use super::connect::Params;
use super::problem::Problem;
use super::reads::query;
use super::shared::Shared;
use super::sql;
use super::types::{Time, Uuid, status_of};
use crate::{Error, LabelQuery, LabeledRun, files};

/// Erases ended runs and adds their marks. A run that changed while the statement waited for its lock stays, since the
/// statement's snapshot lacks its newest events.
const ERASE: &str = "WITH seen AS MATERIALIZED (
        SELECT run_id, seq FROM runs WHERE run_id = ANY ($1)
    ), old AS MATERIALIZED (
        SELECT r.run_id FROM runs r JOIN seen ON seen.run_id = r.run_id AND seen.seq = r.seq
        WHERE r.run_id = ANY ($1) AND r.status + 0 >= 10 ORDER BY r.run_id FOR UPDATE OF r
    ), events AS (
        DELETE FROM journal WHERE run_id = ANY (ARRAY(SELECT run_id FROM old))
    ), released AS (
        UPDATE payload_references SET named = false, upload_epoch = NULL
        WHERE run_id = ANY (ARRAY(SELECT run_id FROM old))
    ), forgotten AS (
        DELETE FROM receipts WHERE run_id = ANY (ARRAY(SELECT run_id FROM old))
    ), marked AS (
        INSERT INTO erased_runs (run_id, erased_at) SELECT run_id, $2::timestamptz FROM old
        ON CONFLICT (run_id) DO UPDATE SET erased_at = excluded.erased_at
    )
    DELETE FROM runs WHERE run_id = ANY (ARRAY(SELECT run_id FROM old))";

/// A row if the run $1 has a mark.
pub(super) const MARK: &str = "SELECT 1 FROM erased_runs WHERE run_id = $1";

/// Removes old marks. It also removes what was [attached](crate::attach) to a run while the run was being erased.
const UNMARK: &str = "WITH crossed AS (DELETE FROM receipts t USING erased_runs e \
     WHERE t.name = 'crane:erased' AND t.run_id = e.run_id) \
     DELETE FROM erased_runs WHERE run_id IN \
     (SELECT run_id FROM erased_runs WHERE erased_at < $1 ORDER BY erased_at LIMIT $2) RETURNING 1";

/// Finds runs by label. `OFFSET 0` keeps the limit from making the planner scan all runs in the hope of an early match.
const LABELED: &str =
    "SELECT r.run_id, r.status, r.parent FROM unnest($1::text[]) l (label), LATERAL (
        SELECT run_id, status, labels ->> '=parent' AS parent FROM runs
        WHERE labels @> l.label::jsonb AND (status + 0 < 10 OR NOT $2) OFFSET 0
    ) r LIMIT $3";

const NAMINGS: &str =
    "SELECT key FROM receipts WHERE run_id = ANY ($1) AND starts_with(name, 'crane:files:')";

/// The most labels in one statement. The search for each may have to read all of the index's pending entries.
const STATEMENT_LABELS: usize = 100;

/// Erases the ended ones of these runs, and the payloads that only they name.
pub(super) async fn erase(shared: &Shared, runs: &[RunId]) -> Result<(), Error> {
    for some in runs.chunks(limits::ERASED_RUNS) {
        let params: Params<'_> = &[&ids(some), &Time(shared.now())];
        query(shared, "erase runs", ERASE, params).await?;
    }
    let params: Params<'_> = &[&limits::RETIRE_BATCH, &limits::RETIRE_PAYLOAD_BYTES];
    loop {
        let rows = query(shared, "erase payloads", sql::RELEASE_PAYLOADS, params).await?;
        let seen = rows.first().map_or(Ok(0_i64), |row| row.try_get(0));
        if seen.map_err(unreadable)? == 0 {
            return Ok(());
        }
    }
}

/// Removes the marks from before this time.
pub(super) async fn remove_marks(shared: &Shared, before: &Time) -> Result<(), Problem> {
    loop {
        let loan = shared.pool.get(&shared.connector).await?;
        let params: Params<'_> = &[before, &limits::RETIRE_BATCH];
        if loan.conn()?.query(UNMARK, params).await?.is_empty() {
            return Ok(());
        }
    }
}

/// The runs that `wanted` asks for.
pub(super) async fn labeled(
    shared: &Shared,
    wanted: &LabelQuery,
) -> Result<Vec<LabeledRun>, Error> {
    let mut found = Vec::new();
    for some in wanted.labels.chunks(STATEMENT_LABELS) {
        let label = |(key, value): &(String, String)| json_labels([(key, value)].into_iter());
        let labels: Vec<String> = some.iter().map(label).collect();
        let limit = i64::try_from(wanted.limit - found.len()).unwrap_or(i64::MAX);
        let params: Params<'_> = &[&labels, &wanted.is_unfinished, &limit];
        for row in query(shared, "find runs", LABELED, params).await? {
            found.push(labeled_run(&row)?);
        }
    }
    Ok(found)
}

fn labeled_run(row: &Row) -> Result<LabeledRun, Error> {
    let Uuid(run) = row.try_get(0).map_err(unreadable)?;
    let status = status_of(row.try_get(1).map_err(unreadable)?);
    let parent: Option<&str> = row.try_get(2).map_err(unreadable)?;
    Ok(LabeledRun {
        run,
        status: status.ok_or_else(|| Error::Schema(format!("run {run} has an unknown status")))?,
        parent: parent.and_then(|parent| parent.parse().ok()),
    })
}

/// The files that these runs name.
pub(super) async fn named_by(shared: &Shared, runs: &[RunId]) -> Result<Vec<FileId>, Error> {
    let mut named = Vec::new();
    for row in query(shared, "find files", NAMINGS, &[&ids(runs)]).await? {
        named.extend(files::file_of_receipt(row.try_get(0).map_err(unreadable)?));
    }
    Ok(named)
}

fn ids(runs: &[RunId]) -> Vec<Uuid> {
    runs.iter().copied().map(Uuid).collect()
}

fn unreadable(error: tokio_postgres::Error) -> Error {
    Problem::from(error).into_error("runs cannot be erased")
}

pub(super) async fn is_erased(shared: &Shared, run: RunId) -> Result<bool, Error> {
    let rows = query(shared, "rows", MARK, &[&Uuid(run)]).await?;
    Ok(!rows.is_empty())
}
