//! Enforces the lease under which a node of a cluster owns its shards. While the lease has run out, no step or call
//! starts, since another node may have taken over.
//!
//! ```text
//!   start of a step, call of a tool ──> time left? ── yes ──> start
//!                                          │ no                ^
//!                                          v                   │
//!                                        wait ── checked ──────┘   one task checks every
//!                                                                  LEASE_CHECK, for all that wait
//! ```
//!
//! While nothing waits, nothing checks.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use crane_core::limits;
use crane_store::{Error, Fence};
use tokio::sync::{Notify, Semaphore};
use tokio::time::Instant;

use crate::support::supervised::{fail_point, supervised};

/// How a node that owns shards for a time reads its lease, and what it reports.
#[derive(Clone)]
pub struct Leased {
    /// Returns how much longer steps may start; while that is zero, they are put off. It is called at each start of a
    /// step and each call of a tool, so it must be cheap.
    pub left: Arc<dyn Fn() -> Duration + Send + Sync>,
    /// Called when the store refuses a write under this fence (a shard and its epoch), because the shard has a newer
    /// owner or the lease is lost. The shard is then stopped. It may be called more than once and from any thread, and
    /// must not block.
    pub fenced: Arc<dyn Fn(Fence) + Send + Sync>,
    /// Called with whether the store works, as the outcomes of writes show. A change is reported at once, and an
    /// unchanged value at most once in [`crane_core::limits::WROTE_EVERY`]. It may be called from any thread, and must
    /// not block.
    pub wrote: Arc<dyn Fn(bool) + Send + Sync>,
}

impl std::fmt::Debug for Leased {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Leased").finish_non_exhaustive()
    }
}

/// The node's lease, and the work that waits for its renewal.
#[derive(Debug)]
pub(crate) struct Lease {
    leased: Leased,
    /// Notified when the lease may have been renewed.
    back: Notify,
    /// How many wait.
    waiting: AtomicUsize,
    /// Whether a task is polling the lease for the waiters.
    watched: AtomicBool,
    started: Instant,
    /// What was reported last about the store, see [`Lease::wrote`].
    reported: AtomicU64,
    /// Bounds how many shards read their unfinished runs at once.
    pub(crate) restores: Semaphore,
}

/// Nothing was reported yet.
const NEVER: u64 = u64::MAX;

impl Lease {
    pub(crate) fn new(leased: Leased) -> Self {
        Self {
            leased,
            back: Notify::new(),
            waiting: AtomicUsize::new(0),
            watched: AtomicBool::new(false),
            started: Instant::now(),
            reported: AtomicU64::new(NEVER),
            restores: Semaphore::new(limits::RESTORES_AT_ONCE),
        }
    }

    /// Whether something may start now.
    pub(crate) fn has_time(&self) -> bool {
        !(self.leased.left)().is_zero()
    }

    /// Waits until something may start.
    pub(crate) async fn wait(self: &Arc<Self>) {
        let _waiting = Waiting::new(self);
        loop {
            let mut back = pin!(self.back.notified());
            // Subscribes before it checks, so that a notification in between is not missed.
            back.as_mut().enable();
            if self.has_time() {
                return;
            }
            self.watch();
            back.await;
        }
    }

    fn watch(self: &Arc<Self>) {
        if self.watched.swap(true, Ordering::AcqRel) {
            return;
        }
        let lease = self.clone();
        supervised("lease watcher", move || {
            let lease = lease.clone();
            async move {
                loop {
                    tokio::time::sleep(limits::LEASE_CHECK).await;
                    fail_point("lease watcher");
                    if lease.has_time() || lease.waiting.load(Ordering::Acquire) == 0 {
                        break;
                    }
                }
                // In this order: a waiter that comes in between is notified below, and starts another watch.
                lease.watched.store(false, Ordering::Release);
                lease.back.notify_waiters();
            }
        });
    }

    /// A write of `fence` was refused for good.
    pub(crate) fn fenced(&self, fence: Fence) {
        (self.leased.fenced)(fence);
    }

    /// Reports whether the store works, if this result shows it.
    pub(crate) fn wrote(&self, result: &Result<(), Error>) {
        let works = match result {
            Ok(()) => true,
            // A refusal for a known reason is no failure of the store.
            Err(
                Error::Fenced { .. }
                | Error::LeaseLost { .. }
                | Error::Conflict { .. }
                | Error::Erased(_)
                | Error::Limit { .. }
                | Error::RowChanged { .. }
                | Error::DiskReserve { .. },
            ) => return,
            Err(
                Error::InUse { .. }
                | Error::Corrupt { .. }
                | Error::Schema { .. }
                | Error::Io { .. }
                | Error::Unavailable(_)
                | Error::Database { .. }
                | Error::Unsuitable(_)
                | Error::Fatal(_),
            ) => false,
        };
        let every = millis(limits::WROTE_EVERY);
        let now = millis(self.started.elapsed());
        let before = self.reported.load(Ordering::Relaxed);
        if before != NEVER && (before & 1 == 1) == works && now.saturating_sub(before >> 1) < every
        {
            return;
        }
        // Two threads that get here at once both report; that does no harm.
        self.reported
            .store(now << 1 | u64::from(works), Ordering::Relaxed);
        (self.leased.wrote)(works);
    }
}

/// Whether this error means that the writer does not own its shard any more.
pub(crate) fn is_loss(error: &Error) -> bool {
    matches!(error, Error::Fenced { .. } | Error::LeaseLost { .. })
}

fn millis(duration: std::time::Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX >> 1)
}

/// Counts one waiter as long as it exists.
struct Waiting<'a>(&'a AtomicUsize);

impl<'a> Waiting<'a> {
    fn new(lease: &'a Lease) -> Self {
        lease.waiting.fetch_add(1, Ordering::AcqRel);
        Self(&lease.waiting)
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::AcqRel);
    }
}
