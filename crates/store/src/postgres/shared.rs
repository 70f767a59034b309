//! The state that the tasks of an open PostgreSQL store share, and their helpers for retries and for tracking an
//! outage.

use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use backon::{BackoffBuilder, ExponentialBuilder};
use crane_core::{Timestamp, limits};

use super::chunks::Chunks;
use super::connect::Connector;
use super::counts::KeptCounts;
use super::failover::FailoverWatch;
use super::historian::Jobs;
use super::pool::Pool;
use super::problem::Problem;
use super::renewal::RenewalConn;
use super::tenant_index::TenantIndex;
use super::{Clock, lock};
use crate::leases::{Lease, StoreClock};
use crate::lifecycle::Lifecycle;
use crate::metrics::{self, Metrics, Trouble};
use crate::{Error, Retention};
use crane_system::boot_time;

/// The state that the store's handle, its writer tasks and its maintenance task (the *historian*) share.
pub(crate) struct Shared {
    pub(crate) connector: Connector,
    pub(crate) lease: Lease,
    pub(crate) renewal: RenewalConn,
    pub(crate) pool: Pool,
    /// The historian's one connection for writing the JSON histories of ended runs. It looks up runs only by id.
    pub(crate) describing: Pool,
    pub(crate) jobs: Jobs,
    pub(crate) chunks: Chunks,
    pub(crate) counts: KeptCounts,
    pub(crate) tenant_index: Option<TenantIndex>,
    pub(crate) metrics: Metrics,
    pub(crate) clock: Clock,
    pub(crate) store_clock: Option<Arc<StoreClock>>,
    pub(crate) retention: Retention,
    pub(crate) fenced: bool,
    pub(crate) lifecycle: Lifecycle,
    pub(crate) outage: Outage,
    pub(crate) failover: FailoverWatch,
    /// Whether all nodes were found to support the *large table*, which holds the rows of threads.
    pub(crate) is_upgraded: AtomicBool,
    /// When all nodes were last found to support the events that were added after the released ones (*additions*), in
    /// seconds since boot.
    pub(crate) additions_kept_at: AtomicU64,
    /// When all nodes were last found to have this node's level of features, in seconds since boot.
    pub(crate) level_reached_at: AtomicU64,
}

impl Shared {
    /// The number that identifies this node's current lease, as the database stores it; `None` without a lease.
    pub(crate) fn incarnation(&self) -> Option<i64> {
        let owner = self.lease.owner()?;
        Some(super::types::big(owner.generation.0))
    }

    /// The clock that callers see.
    pub(crate) fn now(&self) -> Timestamp {
        (self.clock)()
    }

    /// Stops the store: the error will not go away, and further writes might do harm.
    pub(crate) fn fail(&self, reason: &str) {
        if self.lifecycle.fail(reason) {
            tracing::error!(reason, "the store has stopped");
        }
    }

    /// What callers get once the store has ended.
    pub(crate) fn stopped(&self) -> Error {
        self.lifecycle.stopped()
    }

    /// An error unless the store is open.
    pub(crate) fn still_open(&self) -> Result<(), Error> {
        if self.lifecycle.is_open() {
            return Ok(());
        }
        Err(self.stopped())
    }

    /// Starts the retries of an operation, which last for one lease period while the database is unreachable.
    pub(crate) fn retries(&self, op: &'static str) -> Retries {
        Retries {
            op,
            until: boot_time() + self.lease.ttl(),
            delays: Delays::new(self.lease.ttl()),
        }
    }
}

/// Growing, jittered delays between attempts.
pub(crate) struct Delays(backon::ExponentialBackoff);

impl Delays {
    /// Delays start at [`limits::STORE_PAUSE`], and never exceed a fraction of the lease period.
    pub(crate) fn new(ttl: Duration) -> Self {
        let longest = (ttl / 8).clamp(limits::STORE_PAUSE, limits::STORE_PAUSE_MAX);
        let builder = ExponentialBuilder::new()
            .with_min_delay(limits::STORE_PAUSE)
            .with_max_delay(longest)
            .with_jitter()
            .without_max_times();
        Self(builder.build())
    }

    /// The next delay.
    pub(crate) fn next(&mut self) -> Duration {
        self.0.next().unwrap_or(limits::STORE_PAUSE_MAX)
    }
}

/// The retry state of one operation, which gives up after one lease period.
pub(crate) struct Retries {
    op: &'static str,
    until: Duration,
    delays: Delays,
}

impl Retries {
    /// `Some` when there is a result; `None`, after a pause, when it is worth trying again.
    pub(crate) async fn judge<T>(
        &mut self,
        result: Result<T, Problem>,
    ) -> Result<Option<T>, Error> {
        let problem = match result {
            Ok(value) => return Ok(Some(value)),
            Err(problem) => problem,
        };
        let delay = self.delays.next();
        let passes = matches!(problem, Problem::Lost(_) | Problem::Busy { .. });
        if !passes || boot_time() + delay > self.until {
            metrics::error(Trouble::Read);
            return Err(problem.into_error(&format!("the database refused to {}", self.op)));
        }
        tracing::debug!(op = self.op, detail = %problem.detail(), ?delay, "trying again");
        tokio::time::sleep(delay).await;
        Ok(None)
    }
}

/// The start and the cause of the current outage, during which writes fail to reach the database.
#[derive(Default)]
pub(crate) struct Outage(Mutex<Option<(Duration, Arc<str>)>>);

impl Outage {
    /// A write did not get through.
    pub(crate) fn begin(&self, detail: Arc<str>) {
        let mut outage = lock(&self.0);
        if outage.is_none() {
            tracing::warn!(%detail, "writes wait for the database");
            *outage = Some((boot_time(), detail));
        }
    }

    /// A write got through.
    pub(crate) fn end(&self) {
        let ended = lock(&self.0).take();
        if let Some((since, _)) = ended {
            let lasted = boot_time().saturating_sub(since);
            tracing::info!(?lasted, "the database takes writes again");
        }
    }

    /// The cause of the current outage, if it has lasted at least `least`.
    pub(crate) fn lasting(&self, least: Duration) -> Option<Arc<str>> {
        let outage = lock(&self.0);
        let (since, detail) = outage.as_ref()?;
        (boot_time().saturating_sub(*since) >= least).then(|| Arc::clone(detail))
    }
}
