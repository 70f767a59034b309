//! Writes and reads the scores of runs, such as an evaluation's grades, in the table `run_scores`.

use crane_core::RunId;
use crane_core::score::Score;
use tokio_postgres::Row;

use super::connect::Params;
use super::problem::Problem;
use super::reads::query;
use super::shared::Shared;
use super::types::{Time, Uuid, from_text, to_text};
use crate::Error;
use crate::scores::ByRun;

const READ: &str = "SELECT run_id, name, value, comment, given_by, given_at, changes \
     FROM run_scores WHERE run_id = ANY ($1)";

/// Sets a score if the run's number of score changes is still $2. The lock keeps the run from being deleted meanwhile.
/// Concurrent statements do not see each other's changes, so each of them can exceed a run's limits by one.
const PUT: &str =
    "INSERT INTO run_scores AS s (run_id, name, value, comment, given_by, given_at, changes)
    SELECT run_id, $3::text, $4::float8, $5::text, $6::text, $7::timestamptz, 1 FROM runs
    WHERE run_id = $1 AND (SELECT coalesce(sum(changes), 0) FROM run_scores WHERE run_id = $1) = $2
    FOR KEY SHARE
    ON CONFLICT (run_id, name) DO UPDATE
    SET value = excluded.value, comment = excluded.comment, given_by = excluded.given_by,
        given_at = excluded.given_at, changes = s.changes + 1
    RETURNING 1";

/// As [`RunStore::put_score`](crate::RunStore::put_score).
pub(super) async fn put(
    shared: &Shared,
    run: RunId,
    changes: u32,
    name: &str,
    score: &Score,
) -> Result<bool, Error> {
    let comment = score.comment.as_deref().map(to_text);
    let (by, at) = (score.by.as_deref().map(to_text), Time(score.at));
    let (run, changes) = (Uuid(run), i64::from(changes));
    let params: Params<'_> = &[&run, &changes, &name, &score.value, &comment, &by, &at];
    Ok(!query(shared, "rows", PUT, params).await?.is_empty())
}

/// As [`RunStore::scores`](crate::RunStore::scores).
pub(super) async fn read(shared: &Shared, runs: &[RunId]) -> Result<ByRun, Error> {
    let runs: Vec<Uuid> = runs.iter().copied().map(Uuid).collect();
    let mut found = ByRun::new();
    for row in query(shared, "rows", READ, &[&runs]).await? {
        add(&mut found, &row).map_err(|problem| problem.into_error("scores cannot be read"))?;
    }
    Ok(found)
}

fn add(found: &mut ByRun, row: &Row) -> Result<(), Problem> {
    let (Uuid(run), Time(at)) = (row.try_get(0)?, row.try_get(5)?);
    let (comment, by): (Option<&str>, Option<&str>) = (row.try_get(3)?, row.try_get(4)?);
    let score = Score {
        value: row.try_get(2)?,
        comment: comment.map(from_text),
        by: by.map(|by| from_text(by).into()),
        at,
    };
    let scored = found.entry(run).or_default();
    scored.scores.insert(row.try_get(1)?, score);
    scored.changes += row.try_get::<_, i32>(6)?.unsigned_abs();
    Ok(())
}
