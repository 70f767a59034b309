//! What the owner knows of one cap, or of one tenant's part of it: what is in use, and who waits.

use std::sync::Arc;

use super::bucket::Bucket;
use super::messages::ClaimKey;
use super::{Per, Rate, Settings, Shortage};
use crate::Timestamp;
use crate::fair::FairQueue;
use crate::tenant::Tenant;

/// Names an account. Those of tenants sort first, and a call passes its accounts in this order.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct AccountKey {
    /// Whether it is for the whole cluster.
    is_shared: bool,
    pub(super) cap: Arc<str>,
    tenant: Tenant,
    /// False for the queue of the calls that were lent a place. They must not wait behind those that need one, and pass
    /// the buckets of the account proper before them.
    pub(super) takes_places: bool,
}

impl AccountKey {
    /// The account proper, or the queue beside it.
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

/// What an account lacks, and until when if only time changes that.
pub(super) type Lack = (Shortage, Option<Timestamp>);

#[derive(Debug, Default)]
pub(super) struct Account {
    parallel: Option<u64>,
    calls: Option<Bucket>,
    tokens: Option<Bucket>,
    /// Calls that run, and grants that may become such.
    places: u64,
    /// Grants that may still be used. They stay in the bucket of calls until it is known that they were, so that it
    /// cannot fill up behind them and allow a second burst.
    open: u64,
    /// How many claims refer to it.
    pub(super) claims: usize,
    /// The claims that wait here, by the number of their arrival.
    pub(super) queue: FairQueue<(), u64, ClaimKey>,
    /// What the first of them lacked when it was last tried.
    pub(super) lack: Option<Lack>,
}

impl Account {
    /// Sets its limits. A bucket that it does not have yet was empty at `empty_at`, or else is full.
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

    /// What keeps one more call with so many tokens from starting.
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

    /// What a call with so many tokens counts in the fair order.
    pub(super) fn cost(&self, tokens: u64) -> u64 {
        if self.tokens.is_some() { tokens } else { 1 }
    }

    /// Whether a new account would be the same.
    pub(super) fn is_idle(&mut self, now: Timestamp) -> bool {
        let mut buckets = [&mut self.calls, &mut self.tokens].into_iter().flatten();
        self.claims == 0 && buckets.all(|bucket| bucket.is_full(now))
    }
}
