//! Counts the runs in PostgreSQL by status.
//!
//! Counting ended runs reads all of them, so in a large database that count is cached for a while.

use std::collections::BTreeMap;
use std::sync::Mutex;

use crane_core::{RunStatus, Timestamp, limits};

use super::problem::Problem;
use super::reads::query;
use super::shared::Shared;
use super::types::{status_of, unsigned};
use super::{lock, sql};
use crate::Error;

type Counts = BTreeMap<RunStatus, usize>;

/// The last count of a large database, and when it was made.
#[derive(Default)]
pub(crate) struct KeptCounts(Mutex<Option<(Timestamp, Counts)>>);

/// Every status is present. The numbers of unfinished runs are always current.
pub(crate) async fn counts(shared: &Shared) -> Result<Counts, Error> {
    let now = shared.now();
    let kept = lock(&shared.counts.0).clone();
    if let Some((at, mut counts)) = kept
        && (at..at.after(limits::COUNTS_AGE)).contains(&now)
    {
        let current = count(shared, sql::UNFINISHED_COUNTS).await?;
        counts.extend(current.into_iter().filter(|(status, _)| !status.is_ended()));
        return Ok(counts);
    }
    let counts = count(shared, sql::COUNTS).await?;
    let is_large = counts.values().sum::<usize>() > limits::ALWAYS_COUNTED_RUNS;
    *lock(&shared.counts.0) = is_large.then(|| (now, counts.clone()));
    Ok(counts)
}

async fn count(shared: &Shared, statement: &str) -> Result<Counts, Error> {
    let mut counts = Counts::from(RunStatus::ALL.map(|status| (status, 0)));
    for row in query(shared, "counts", statement, &[]).await? {
        let read = || Ok::<_, tokio_postgres::Error>((row.try_get(0)?, row.try_get(1)?));
        let (status, count): (i16, i64) =
            read().map_err(|error| Problem::from(error).into_error("counts cannot be read"))?;
        let count = usize::try_from(unsigned(count)).unwrap_or(usize::MAX);
        counts.extend(status_of(status).map(|status| (status, count)));
    }
    Ok(counts)
}
