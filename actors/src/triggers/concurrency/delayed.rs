//! Keeps delayed runs that have a concurrency key in order. Each gets a row, sorted by its due time, which fixes the
//! order in which they join the key's queue (its *line*).
//!
//! ```text
//!   delay/LINE/TIME/SUBMITTED/RUN    in the large table, since it has no limit on its rows
//! ```
//!
//! Overdue runs wake in any order, so the first to wake puts them all into the line. A row is written before its run
//! exists, and counts only if that run agrees with it.

use crane_core::concurrency::Claim;
use crane_core::{Json, RunId, Timestamp, limits};
use crane_store::tables::THREADS;
use crane_store::{ClusterFeature, Error, RowQuery, RowWrite, Table, Write, commit};
use serde::{Deserialize, Serialize};

use super::line::{Line, RoundState, parse, row, state_of};
use super::local::RunRound;
use super::scope::Scope;
use crate::support::error::ReadError;
use crate::triggers::services::Services;

const PREFIX: &str = "delay/";

#[derive(Serialize, Deserialize)]
struct Delayed {
    run: RunRound,
    at: Timestamp,
    since: Timestamp,
}

/// Records that a run, which is about to be created or retried, will join the queue of this claim at the time `at`.
pub(crate) async fn announce(
    services: &Services,
    run: RunRound,
    (scope, claim): (&Scope, &Claim),
    at: Timestamp,
) -> Result<(), Error> {
    let (line, since) = (scope.lines(claim).0.id, services.clock.now());
    let key = format!("{PREFIX}{line}/{:020}/{:020}/{}", at.0, since.0, run.0);
    write(
        services,
        vec![(key, Some(row(&Delayed { run, at, since })))],
    )
    .await
}

/// Puts all runs whose time has come into the line with this id.
pub(super) async fn join_overdue(
    services: &Services,
    line: &mut Line<'_>,
    id: RunId,
) -> Result<(), Error> {
    let (prefix, now) = (format!("{PREFIX}{id}/"), services.clock.now());
    loop {
        let query = RowQuery::page(THREADS, &prefix, None, limits::THREAD_PAGE);
        let mut done = Vec::new();
        for row in services.store.rows(query).await? {
            let delayed: Delayed = parse(&row.value)?;
            if delayed.at > now {
                break;
            }
            if !line.contains(delayed.run).await? && delayed.needs(services, id).await? {
                line.join(delayed.run).await?;
            }
            done.push((row.key, None));
        }
        let is_last = done.len() < limits::THREAD_PAGE;
        write(services, done).await?;
        if is_last {
            return Ok(());
        }
    }
}

/// Deletes the rows of this node's runs that ended before they were due, or were never created.
pub(super) async fn sweep(services: &Services) -> Result<(), Error> {
    let mut query = RowQuery::page(THREADS, PREFIX, None, limits::THREAD_PAGE);
    while !services.is_stopping() && services.store.supports(ClusterFeature::LargeTables).await? {
        let page = services.store.rows(query.clone()).await?;
        let Some(last) = page.last() else { break };
        query.after = Some((None, last.key.clone()));
        let mut done = Vec::new();
        for row in page {
            let Delayed { run, since, .. } = parse(&row.value)?;
            if !services.is_elsewhere(run.0.shard())
                && services.clock.now().since(since) >= limits::LINE_ENTRY_WAIT
                && state_of(services, run).await? != RoundState::Open
            {
                done.push((row.key, None));
            }
        }
        write(services, done).await?;
    }
    Ok(())
}

impl Delayed {
    /// Whether the run still needs a slot in this queue. A run that cannot be read gets none, since it would never
    /// release it.
    async fn needs(&self, services: &Services, line: RunId) -> Result<bool, Error> {
        let run = match services.load(self.run.0).await.map_err(ReadError::from) {
            Ok(Some(run)) => run,
            Err(error) if error.is_damage() => return Ok(false),
            Err(ReadError::Store(error)) => return Err(error),
            Ok(None) | Err(_) => return Ok(false),
        };
        let scope = Scope::of(services, run.accepted.as_deref().map(|it| &it.labels));
        let first = run.delayed_until().and(run.claims(run.round).next());
        let next = run.queued_for().or(first);
        Ok((run.round, run.due_at()) == (self.run.1, Some(self.at))
            && next.is_some_and(|claim| scope.lines(claim).0.id == line))
    }
}

async fn write(services: &Services, rows: Vec<(String, Option<Json>)>) -> Result<(), Error> {
    if rows.is_empty() {
        return Ok(());
    }
    let write = RowWrite::new(Table::shared(THREADS), rows.into_iter().collect());
    commit(services.store.as_ref(), Write::Rows(write)).await
}
