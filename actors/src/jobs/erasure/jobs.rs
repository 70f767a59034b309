//! The shared rows that tell all nodes which tenants are being erased, and when the last erasure finished.
//!
//! A tenant's row names the job, and counts only while that has not ended. So a job that fails or is cancelled blocks
//! nobody.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use crane_core::{RunId, Timestamp, limits};
use crane_store::tables::ERASURES as TABLE;
use crane_store::{Error, RunStore};
use serde::{Deserialize, Serialize};

use crate::support::clock::Clock;
use crate::support::shared_rows::SharedRows;

/// The key of the row for the job that finished last. No tenant has this name.
const LAST: &str = "";

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Row {
    job: RunId,
    since: Timestamp,
}

/// The jobs that erase tenants, by the tenants' names.
#[derive(Debug)]
pub(crate) struct Erasures {
    rows: SharedRows<Row>,
    store: Arc<dyn RunStore>,
    clock: Clock,
    /// The end time of the last job after which this node did its own cleanup.
    handled: AtomicI64,
}

impl Erasures {
    pub(crate) fn new(store: Arc<dyn RunStore>, clock: Clock) -> Self {
        Self {
            rows: SharedRows::new(TABLE, store.clone()),
            store,
            clock,
            handled: AtomicI64::new(0),
        }
    }

    /// Whether nothing was ever erased, as far as this node knows.
    pub(crate) fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// Reads what other nodes have written.
    pub(crate) async fn refresh(&self) -> Result<(), Error> {
        self.rows.refresh().await
    }

    /// Notes that `job` erases a tenant. Returns that job, or an earlier one that has not ended.
    pub(crate) async fn begin(&self, tenant: &str, job: RunId) -> Result<RunId, Error> {
        self.refresh().await?;
        if let Some(earlier) = self.job_of(tenant).await? {
            return Ok(earlier);
        }
        let own = Row {
            job,
            since: self.clock.now(),
        };
        let first = |row: Option<&Row>| Ok::<_, Infallible>(row.copied().or(Some(own)));
        let Ok(row) = self.rows.update(tenant, first).await?;
        Ok(row.map_or(job, |row| row.job))
    }

    /// The job that is erasing a tenant. The row of one that has ended is removed.
    pub(crate) async fn job_of(&self, tenant: &str) -> Result<Option<RunId>, Error> {
        let Some(row) = self.rows.get(tenant) else {
            return Ok(None);
        };
        let lasts = match self.store.summary(row.job).await? {
            Some(summary) => !summary.status.is_ended(),
            None => self.clock.now().since(row.since) < limits::ERASURE_START,
        };
        if !lasts {
            self.end(tenant, row.job).await?;
        }
        Ok(lasts.then_some(row.job))
    }

    /// Removes the row of a tenant, if it is that of this job.
    pub(crate) async fn end(&self, tenant: &str, job: RunId) -> Result<(), Error> {
        let others =
            |row: Option<&Row>| Ok::<_, Infallible>(row.copied().filter(|row| row.job != job));
        self.rows.update(tenant, others).await.map(drop)
    }

    /// Lets all nodes know that a job has erased its runs.
    pub(super) async fn announce(&self, job: RunId) -> Result<(), Error> {
        let since = self.clock.now();
        let newest = |row: Option<&Row>| {
            let since = row.map_or(since, |row| since.max(Timestamp(row.since.0 + 1)));
            Ok::<_, Infallible>(Some(Row { job, since }))
        };
        self.rows.update(LAST, newest).await.map(drop)
    }

    /// When the last job has finished, unless this node has [handled](Self::note_handled) that.
    pub(super) fn unhandled(&self) -> Option<Timestamp> {
        let last = self.rows.get(LAST)?.since;
        (last.0 > self.handled.load(Ordering::Relaxed)).then_some(last)
    }

    pub(super) fn note_handled(&self, until: Timestamp) {
        self.handled.fetch_max(until.0, Ordering::Relaxed);
    }
}
