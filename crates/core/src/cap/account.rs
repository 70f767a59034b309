//! An *account* holds the usage and the wait queue of one cap (a cluster-wide limit), or of one tenant's part of a cap.
//! The node that owns the caps keeps all accounts.
//!
//! A *place* is a concurrency slot, and a *grant* is a permit for one call. A *claim* stands for one tenant's calls of
//! one resource on one node.

use std::sync::Arc;

use super::bucket::Bucket;
use super::messages::ClaimKey;
use super::{Per, Rate, Settings, Shortage};
use crate::Timestamp;
use crate::fair::FairQueue;
use crate::tenant::Tenant;

/// Identifies an account. Per-tenant accounts sort first, and a call is checked against its accounts in this order.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct AccountKey {
    /// Whether it is for the whole cluster.
    is_shared: bool,
    pub(super) cap: Arc<str>,
    tenant: Tenant,
    /// False for the separate queue of calls that borrowed their caller's place. They must not wait behind calls that
    /// need a place, so they draw on the main account's buckets ahead of those calls.
    pub(super) takes_places: bool,
}

impl AccountKey {
    /// The key of the main account if `takes_places`, or else of its queue for calls with a borrowed place.
    pub(super) fn taking_places(&self, takes_places: bool) -> Self {
        Self {
            takes_places,
            ..self.clone()
        }
    }

    pub(super) fn new(cap: &Arc<str>, per: Per, tenant: &Tenant) -> Self {
        let is_shared = per == Per::Cluster;
        Self {
            is_shared,
            takes_places: true,
            cap: cap.clone(),
            tenant: if is_shared {
                Tenant::default()
            } else {
                tenant.clone()
            },
        }
    }
}

/// Why an account cannot admit a call, and until when, if only time has to pass.
pub(super) type Lack = (Shortage, Option<Timestamp>);

#[derive(Debug, Default)]
pub(super) struct Account {
    parallel: Option<u64>,
    calls: Option<Bucket>,
    tokens: Option<Bucket>,
    /// The places in use: running calls, plus grants that may still become calls.
    places: u64,
    /// Grants that may still be used. They are only taken out of the `calls` bucket once they are known to be used.
    /// Otherwise the bucket could refill in the meantime and allow a second burst.
    open: u64,
    /// How many claims refer to it.
    pub(super) claims: usize,
    /// The claims that wait here, by the number of their arrival.
    pub(super) queue: FairQueue<(), u64, ClaimKey>,
    /// Why the first claim in the queue could not be granted at the last try.
    pub(super) lack: Option<Lack>,
}

impl Account {
    /// Sets the account's limits. A newly added bucket starts empty at `empty_at`, or full if that is `None`.
    pub(super) fn limit(&mut self, to: &Settings, empty_at: Option<Timestamp>, now: Timestamp) {
        let bucket = |old: Option<Bucket>, rate: Option<&Rate>, capacity: Option<u64>| {
            let new = Bucket::new(rate?, capacity?, empty_at);
            Some(match old {
                Some(old) => new.continuing(old, now),
                None => new,
            })
        };
        self.parallel = to.parallel;
        self.calls = bucket(self.calls.take(), to.rate.as_ref(), to.call_capacity());
        self.tokens = bucket(self.tokens.take(), to.tokens.as_ref(), to.token_capacity());
    }

    /// Checks whether one more call with `tokens` can start, and returns what is lacking if not.
    pub(super) fn check(&mut self, tokens: u64, now: Timestamp) -> Result<(), Lack> {
        if self.parallel.is_some_and(|most| self.places >= most) {
            return Err((Shortage::Places, None));
        }
        self.check_buckets(tokens, now)
    }

    /// Checks the buckets for calls and tokens, and returns what keeps one more call from starting. This is the whole
    /// check for a call that needs no place.
    pub(super) fn check_buckets(&mut self, tokens: u64, now: Timestamp) -> Result<(), Lack> {
        if let Some(calls) = &mut self.calls {
            let held = calls.holds(self.open + 1, now);
            held.map_err(|until| (Shortage::Rate, until))?;
        }
        // One token is enough: a call may be larger than the bucket.
        match &mut self.tokens {
            Some(bucket) if tokens > 0 => {
                let held = bucket.holds(1, now);
                held.map_err(|until| (Shortage::Tokens, until))
            }
            _ => Ok(()),
        }
    }

    /// Changes the places and the open grants of a tenant.
    pub(super) fn count(&mut self, tenant: &Tenant, places: i64, open: i64) {
        self.places = self.places.saturating_add_signed(places);
        self.open = self.open.saturating_add_signed(open);
        for _ in 0..places.unsigned_abs() {
            match places > 0 {
                true => self.queue.hold(&(), tenant),
                false => self.queue.release(&(), tenant),
            }
        }
    }

    /// Takes calls and tokens out of its buckets. Negative tokens go back.
    pub(super) fn spend(&mut self, calls: u32, tokens: i64, now: Timestamp) {
        if let Some(bucket) = &mut self.calls {
            bucket.take(calls.into(), now);
        }
        if let Some(bucket) = &mut self.tokens {
            bucket.take(tokens, now);
        }
    }

    /// The cost of a call in the fair queue: its tokens if the cap limits tokens, and otherwise 1.
    pub(super) fn cost(&self, tokens: u64) -> u64 {
        if self.tokens.is_some() { tokens } else { 1 }
    }

    /// Whether the account has no claims and full buckets, so that it can be dropped without losing anything.
    pub(super) fn is_idle(&mut self, now: Timestamp) -> bool {
        let mut buckets = [&mut self.calls, &mut self.tokens].into_iter().flatten();
        self.claims == 0 && buckets.all(|bucket| bucket.is_full(now))
    }
}
