//! Enforces *caps*, the cluster-wide limits on rate, tokens and parallel calls, on this node. One node, the *owner*,
//! issues grants. Every node has a *holder*, which asks for grants and spends them. [`crane_core::cap`] decides; this
//! module adds a lock, a clock and a background task.
//!
//! ```text
//!   admission ── take ──> Holder ──┬── this node owns the caps: a call ──> Owner <── other nodes
//!       ^                          └── otherwise: the router's link ──> the node that does
//!       └── the task wakes waiters when grants arrive
//! ```
//!
//! Nothing is called while the lock is held, so permits may be taken and dropped under any other lock.

mod link;
mod loan;
mod permit;
mod stalled;
mod state;
#[cfg(test)]
mod tests;

use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};

use crane_core::cap::{self, Cap, Demand, Obstacle, Resource, Shortage, Subject};
use crane_core::limits;
use crane_core::tenant::{Share, Tenant};
use crane_core::{ShardId, Timestamp};
use crane_store::tables::CAPS as TABLE;
use crane_store::{Fence, RunStore};
use metrics::{Counter, counter, gauge};
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::support::clock::Clock;
use crate::support::shared_rows::SharedRows;
use crate::support::supervised::{contained, fail_point, supervised};
use crate::support::term::ShardTerm;
pub(crate) use loan::{Lender, Line, Place};
use loan::{Loan, Places};
pub(crate) use permit::CapPermit;
pub(crate) use stalled::{InnerCall, Stalls};
pub(crate) use state::CapWaker;
use state::State;

/// The cap that keeps a call from starting. The time in it is wall-clock time.
pub type CapBlocked = Obstacle;

type Weights = Box<dyn Fn(&Tenant) -> u32 + Send + Sync>;

/// This node's handle to the caps. Clones share their state.
#[derive(Clone)]
pub struct Caps(Arc<Inner>);

struct Inner {
    rows: SharedRows<Cap>,
    state: Mutex<State>,
    places: Mutex<Places>,
    inner_calls: Mutex<Vec<Weak<InnerCall>>>,
    clock: Clock,
    /// The origin of the monotonic time that grants and buckets use, since the wall clock may be corrected.
    started: Instant,
    weights: OnceLock<Weights>,
    /// Wakes the background task.
    has_work: Arc<Notify>,
    /// Wakes the router's link when a report to the owner may be due.
    has_report: Notify,
    /// Wakes the router's link when other nodes may have to be asked for their reports.
    has_nudges: Notify,
    permits: Counter,
    expired: Counter,
    reports: Counter,
}

impl Caps {
    pub(crate) fn new(store: Arc<dyn RunStore>, clock: Clock) -> Self {
        let session = getrandom::u64().unwrap_or_else(|_| clock.now().0.unsigned_abs());
        Self(Arc::new(Inner {
            rows: SharedRows::new(TABLE, store),
            state: Mutex::new(State::new(session)),
            places: Mutex::default(),
            inner_calls: Mutex::default(),
            clock,
            started: Instant::now(),
            weights: OnceLock::new(),
            has_work: Arc::default(),
            has_report: Notify::new(),
            has_nudges: Notify::new(),
            permits: counter!("crane_cap_permits_total"),
            expired: counter!("crane_cap_permits_expired_total"),
            reports: counter!("crane_cap_reports_total"),
        }))
    }

    /// Starts the task, which ends with the last clone. It sets a timer only while calls run or wait under a cap.
    pub(crate) fn start(&self, weights: impl Fn(&Tenant) -> u32 + Send + Sync + 'static) {
        let _ = self.0.weights.set(Box::new(weights));
        let (weak, has_work) = (Arc::downgrade(&self.0), self.0.has_work.clone());
        let changes = self.0.rows.changes();
        supervised("caps", move || {
            let (weak, has_work, mut changes) = (weak.clone(), has_work.clone(), changes.clone());
            async move {
                while let Some(next) = weak.upgrade().map(|inner| Self(inner).step()) {
                    let alarm = async {
                        match next {
                            Some(at) => tokio::time::sleep_until(at).await,
                            None => std::future::pending().await,
                        }
                    };
                    tokio::select! {
                        () = has_work.notified() => {}
                        () = alarm => {}
                        changed = changes.changed() => if changed.is_err() { return },
                    }
                }
            }
        });
    }

    /// Does the work that is due, and wakes waiters. Returns when it must run again if nothing else happens.
    fn step(&self) -> Option<Instant> {
        let (mut state, now) = self.lock();
        state.holder.advance(now);
        let is_owner = state.exchange_here(now);
        fail_point("caps");
        let next = state.next_change(now);
        self.0.expired.increment(state.holder.take_expired());
        let has_report = !is_owner && state.holder.has_news();
        // Last, so that a panic leaves the waiters in the state.
        let woken = state.take_woken();
        drop(state);
        if is_owner {
            self.0.has_nudges.notify_one();
        } else if has_report {
            self.0.has_report.notify_one();
        }
        for (tenant, wakers) in woken {
            for waker in wakers {
                contained("caps", || waker(&tenant));
            }
        }
        next.map(|at| self.0.started + at.since(Timestamp::default()))
    }

    /// Locks the state, updates it with the current caps, and reads the time. Both are read under the lock, so neither
    /// goes backward.
    fn lock(&self) -> (MutexGuard<'_, State>, Timestamp) {
        let mut state = self.0.state.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Timestamp::default().after(self.0.started.elapsed());
        state.follow(self.0.rows.current(), now);
        (state, now)
    }

    pub(crate) fn rows(&self) -> &SharedRows<Cap> {
        &self.0.rows
    }

    /// Records that this node now owns a shard.
    pub(crate) fn own(&self, term: Arc<ShardTerm>) {
        let (mut state, now) = self.lock();
        let until = now.after(limits::CAP_ADOPTION);
        state.adopting.insert(term.shard(), (term.clone(), until));
        if term.shard() == cap::SHARD {
            state.own(term, self.0.clock.now(), now);
            self.0.has_work.notify_one();
        }
    }

    /// Records that all tasks that workers hold in this shard are now counted against their caps.
    pub(crate) fn count_shard(&self, fence: Fence) {
        let (mut state, _) = self.lock();
        state.holder.count_shard(fence.shard, fence.epoch);
        if (state.adopting.get(&fence.shard)).is_some_and(|(term, _)| term.fence() == fence) {
            state.adopting.remove(&fence.shard);
        }
        drop(state);
        if !self.is_empty() {
            self.nudge();
            self.0.has_work.notify_one();
        }
    }

    /// This node does not own a shard any more, and hands its tasks over.
    pub(crate) fn lose_shard(&self, shard: ShardId) {
        let (mut state, now) = self.lock();
        state.holder.lose_shard(shard, now);
    }

    /// Whether workers may hold tasks of this node that it has yet to count.
    pub(crate) fn is_adopting(&self) -> bool {
        let (mut state, now) = self.lock();
        (state.adopting).retain(|_, (term, until)| !term.is_over() && now < *until);
        !state.adopting.is_empty()
    }

    /// Whether there are no caps. It takes no lock.
    pub fn is_empty(&self) -> bool {
        self.0.rows.is_empty()
    }

    /// Whether any cap applies to `resource`.
    pub(crate) fn applies(&self, resource: Resource<'_>) -> bool {
        let applies = |cap: &Arc<Cap>| cap.settings.applies(resource);
        !self.is_empty() && self.0.rows.current().values().any(applies)
    }

    /// Lets one call pass all caps that apply to it, or none. `None` if none applies.
    ///
    /// # Errors
    /// The cap that is in the way. The call has asked for its turn then, and `waker` is called once when it should
    /// try again.
    #[inline]
    pub(crate) fn take(
        &self,
        resource: Resource<'_>,
        share: &Share,
        tokens: u64,
        waker: &CapWaker,
    ) -> Result<Option<CapPermit>, CapBlocked> {
        self.take_with((resource, &[]), share, tokens, waker)
    }

    fn take_or_ask(
        &self,
        resource: Resource<'_>,
        share: &Share,
        tokens: u64,
        loans: Vec<Loan>,
        waker: &CapWaker,
    ) -> Result<Option<CapPermit>, CapBlocked> {
        let weight = (self.0.weights.get()).map_or(1, |weights| weights(&share.tenant));
        let (mut state, now) = self.lock();
        let Some(subject) = state.subject(resource, &share.tenant) else {
            return Ok(None);
        };
        let subject = state.holder.borrowing(subject, &loan::lent(&loans));
        let counts_tokens = state.limits_tokens(&subject);
        let demand = Demand {
            tokens: if counts_tokens { tokens } else { 0 },
            priority: share.priority,
            weight,
            is_remote: !state.is_owner(),
        };
        let taken = state.take(&subject, demand, waker, now);
        let taken = taken.ok_or_else(|| self.blocked(&state, &subject, now));
        drop(state);
        self.0.has_work.notify_one();
        let permit = CapPermit::new(self.0.clone(), taken?, demand.tokens, loans);
        self.0.permits.increment(1);
        Ok(Some(permit))
    }

    fn blocked(&self, state: &State, subject: &Subject, now: Timestamp) -> CapBlocked {
        let obstacle = state.holder.obstacle(subject).unwrap_or_else(|| Obstacle {
            cap: subject.caps.first().cloned().unwrap_or_default(),
            shortage: Shortage::Owner,
            until: None,
        });
        let ahead = obstacle.until.filter(|until| *until > now);
        Obstacle {
            until: ahead.map(|until| self.0.clock.now().after(until.since(now))),
            ..obstacle
        }
    }

    /// The cap for which such calls wait at the moment, if they do.
    pub(crate) fn obstacle(&self, resource: Resource<'_>, tenant: &Tenant) -> Option<CapBlocked> {
        if !self.applies(resource) {
            return None;
        }
        let (state, now) = self.lock();
        let subject = state.subject(resource, tenant)?;
        state.holder.obstacle(&subject)?;
        Some(self.blocked(&state, &subject, now))
    }

    /// Brings the gauges up to date.
    pub(crate) fn show_metrics(&self) {
        let (state, now) = self.lock();
        let is_orphan = |(shortage, since): (Shortage, Timestamp)| {
            shortage == Shortage::Owner && now.since(since) > limits::CAP_HEARTBEAT
        };
        let has_orphans = state.holder.waiting().any(is_orphan);
        let waiting = state.holder.waiting().count();
        drop(state);
        gauge!("crane_caps_without_owner").set(u8::from(has_orphans));
        gauge!("crane_caps_waiting").set(waiting as f64);
    }
}

impl fmt::Debug for Caps {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Caps").finish_non_exhaustive()
    }
}
