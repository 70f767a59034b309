//! Background maintenance of threads. It finishes the bookkeeping of runs that a crash left in a thread's queue (its
//! *line*), and deletes threads that were idle for longer than their `keep` setting.
//!
//! Both tasks read an index, so neither ever visits a thread that is merely idle.

use crane_core::{RunId, limits};
use crane_store::tables::{SPARE_PREFIX, THREADS};
use crane_store::{ClusterFeature, Error, Row, RowQuery};

use super::erasing::{purge, remains};
use super::line::{Line, change};
use super::marks;
use super::rows::{self, DUE, ERASED, Place, parse};
use crate::support::error::ReadError;
use crate::triggers::concurrency::line::{RoundState, state_of};
use crate::triggers::services::Services;

/// Frees the queue entries (*places*) of this node's runs that have ended, or were never created.
pub(crate) async fn sweep(services: &Services) -> Result<(), Error> {
    let mut pages = Pages::of(services, SPARE_PREFIX);
    while let Some(page) = pages.next().await? {
        for row in page {
            let place: Place = parse(&row.value)?;
            if !services.is_elsewhere(place.run.shard())
                && state_of(services, place.round()).await? != RoundState::Open
                && let Err(error) = change(|| free(services, &place)).await
            {
                tracing::warn!(run_id = %place.run, %error, "a turn of a thread was not settled");
            }
        }
    }
    Ok(())
}

/// Deletes the rows that revoke chat passes after an erasure, once all older passes have expired. It handles only ids
/// in this node's shards.
pub(crate) async fn remove_marks(services: &Services) -> Result<(), Error> {
    let mut pages = Pages::of(services, ERASED);
    while let Some(page) = pages.next().await? {
        for row in page {
            if rows::id_in(&row.key).is_some_and(|id| !services.is_elsewhere(id.shard())) {
                marks::remove_if_old(services, row).await?;
            }
        }
    }
    Ok(())
}

async fn free(services: &Services, place: &Place) -> Result<(), ReadError> {
    let mut line = Line::read(services, place.line).await?;
    line.recheck(place.run).await?;
    Ok(line.commit().await?)
}

/// Deletes the threads that have expired, of those whose lines are in this node's shards. Users see them as empty from
/// the moment at which they expire.
pub(crate) async fn remove_expired(services: &Services) -> Result<(), Error> {
    let end = format!("{DUE}{:020}", services.clock.for_expiry().0);
    let mut pages = Pages::of(services, DUE);
    while let Some(page) = pages.next().await? {
        for row in page {
            if row.key >= end {
                return Ok(());
            }
            if let Some(line) = rows::id_in(&row.key)
                && !services.is_elsewhere(line.shard())
                && let Err(error) = tidy(services, line).await
            {
                tracing::warn!(%line, %error, "an expired thread was not removed");
            }
        }
    }
    Ok(())
}

async fn tidy(services: &Services, line: RunId) -> Result<(), ReadError> {
    drop(Line::current(services, line).await?);
    loop {
        let remains = remains(services, line).await?;
        if purge(services, (line, None), &remains).await?.is_none() || remains.is_empty() {
            return Ok(());
        }
    }
}

/// Pages through the rows with a prefix. It ends early if the node stops.
struct Pages<'a> {
    services: &'a Services,
    query: RowQuery,
}

impl<'a> Pages<'a> {
    fn of(services: &'a Services, prefix: &str) -> Self {
        let query = RowQuery::page(THREADS, prefix, None, limits::THREAD_PAGE);
        Self { services, query }
    }

    async fn next(&mut self) -> Result<Option<Vec<Row>>, Error> {
        let store = &self.services.store;
        if self.services.is_stopping() || !store.supports(ClusterFeature::LargeTables).await? {
            return Ok(None);
        }
        let page = store.rows(self.query.clone()).await?;
        self.query.after = page.last().map(|row| (None, row.key.clone()));
        Ok(self.query.after.is_some().then_some(page))
    }
}
