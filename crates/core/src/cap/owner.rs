//! The owner of the caps (cluster-wide limits): the one node that counts their usage and issues *grants*, which are
//! short-lived permits for one call each. It keeps everything in memory, for one epoch of [`super::SHARD`].
//!
//! A *place* is a concurrency slot. An *account* holds the usage of one cap, or of one tenant's part of it. A *claim*
//! stands for one tenant's calls of one resource on one node.
//!
//! * A grant covers all caps of a call at once, or none.
//! * A grant occupies a place and stays reserved in its buckets until its node reports what became of it, or it has
//!   surely expired.
//! * A new owner does not know what its predecessor granted. So the buckets of inherited caps start empty, and their
//!   places are granted only when every living node has reported, and the calls of recently failed nodes are over.
//! * A worker's task outlives its node. So while no node counts the tasks of some shard, no place is granted, up to a
//!   time limit.

mod coverage;
mod granting;
mod sessions;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::Cap;
use super::account::{Account, AccountKey};
use super::messages::{ClaimKey, Want};
use crate::tenant::Tenant;
use crate::{Epoch, NodeName, Timestamp, limits};
use coverage::Coverage;
use sessions::Session;

/// A cap, as its owner applies it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rule {
    /// The cap.
    pub cap: Arc<Cap>,
    /// Whether the cap existed before this owner took over, so that an earlier owner may have issued grants for it.
    pub is_inherited: bool,
}

/// What the owner needs to know of its cluster. The default is a node that is alone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Surroundings {
    /// The other nodes that are alive.
    pub living: BTreeSet<NodeName>,
    /// When this node last saw one fail.
    pub lost_at: Option<Timestamp>,
    /// How long the calls of a failed node may go on.
    pub lease: Duration,
    /// How long the calls of a failed node may go on, for each cap that has a tool with a longer lease than `lease`.
    pub longer_leases: BTreeMap<Arc<str>, Duration>,
}

impl Surroundings {
    fn lease_of(&self, cap: &str) -> Duration {
        self.longer_leases.get(cap).copied().unwrap_or(self.lease)
    }
}

/// How a cap is used in the whole cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Usage {
    /// Calls that run.
    pub running: u64,
    /// Tenants that have a call which waits for this cap.
    pub waiting_tenants: u64,
}

/// The running calls, grants and requests of one tenant for one resource on one node.
#[derive(Debug, Default)]
struct Claim {
    caps: Vec<Arc<str>>,
    /// The caps under which the claim's calls run in places that were lent to them.
    lent: Vec<Arc<str>>,
    tenant: Tenant,
    /// The accounts that must all admit the claim's calls, sorted.
    accounts: Vec<AccountKey>,
    running: u32,
    /// Grants that were sent to the node, and that it has not yet reported as used or unused.
    sent: u32,
    /// Grants that wait for the next report of its node, and their tokens.
    ready: (u32, u64),
    want: Option<Want>,
    /// The index in `accounts` of the account in whose queue the claim waits, and its key in that queue.
    queued: Option<(usize, u64)>,
    /// How often the claim reached the front of one account's queue, only to find another account full.
    misses: u32,
    /// How many of its first accounts hold a reservation for the claim while it waits, and until when.
    reserved: Option<(usize, Timestamp)>,
}

impl Claim {
    /// The number of places that the claim occupies, and the number of its grants that may still be used.
    fn counts(&self) -> (i64, i64) {
        let open = i64::from(self.sent) + i64::from(self.ready.0);
        (i64::from(self.running) + open, open)
    }

    /// All accounts in which the claim is counted, each with whether its places count there. A borrowed place is
    /// counted for the lender instead.
    fn counted_in(&self) -> impl Iterator<Item = (AccountKey, bool)> {
        let borrowed = self.accounts.iter().filter(|at| !at.takes_places);
        let passed = self.accounts.iter().map(|at| (at.clone(), true));
        passed.chain(borrowed.map(|at| (at.taking_places(true), false)))
    }
}

/// The accounts of all caps. All times are of one clock that never goes back.
#[derive(Debug, Default)]
pub struct Owner {
    epoch: u64,
    /// The time by which all grants of an earlier owner have expired. The buckets of inherited caps start empty then.
    empty_at: Timestamp,
    rules: BTreeMap<Arc<str>, Rule>,
    /// `None` until the cluster is known.
    surroundings: Option<Surroundings>,
    /// Whether all living nodes have reported since the epoch began.
    is_counted: bool,
    /// The time of the last node failure before all living nodes had reported.
    lost_at: Option<Timestamp>,
    sessions: BTreeMap<u64, Session>,
    coverage: Coverage,
    /// Nodes of a release without caps, which have nothing to report.
    exempt: BTreeSet<NodeName>,
    /// Nodes that should be asked for a report.
    nudges: BTreeSet<NodeName>,
    next_patrol: Timestamp,
    claims: BTreeMap<ClaimKey, Claim>,
    accounts: BTreeMap<AccountKey, Account>,
    /// How many accounts the last sweep has left.
    kept_accounts: usize,
    arrivals: u64,
    /// Accounts that may have room for the first in their queue.
    to_serve: BTreeSet<AccountKey>,
    /// Accounts that will have room at a known time, by that time.
    due: BTreeSet<(Timestamp, AccountKey)>,
    reservations: BTreeSet<(Timestamp, ClaimKey)>,
}

impl Owner {
    /// An owner whose epoch begins `now`. It knows no caps until [`Self::define`].
    pub fn new(epoch: Epoch, now: Timestamp) -> Self {
        Self {
            epoch: epoch.0,
            empty_at: now.after(limits::CAP_GRANT_LIFE),
            coverage: Coverage::new(now),
            ..Self::default()
        }
    }

    /// The owner's epoch. Pass it only reports that were addressed to the owner of this epoch.
    pub fn epoch(&self) -> Epoch {
        Epoch(self.epoch)
    }

    /// Replaces the caps. One that has only changed its limits keeps what is in its buckets.
    pub fn define(&mut self, rules: BTreeMap<Arc<str>, Rule>, now: Timestamp) {
        let keys: Vec<ClaimKey> = self.claims.keys().copied().collect();
        for key in &keys {
            self.detach(*key);
        }
        let old = std::mem::replace(&mut self.rules, rules);
        let identity = |rule: &Rule| (rule.cap.created_at, rule.cap.settings.per);
        self.accounts.retain(|key, account| {
            let new = self.rules.get(&key.cap);
            let same = new.filter(|new| old.get(&key.cap).map(identity) == Some(identity(new)));
            if let Some(rule) = same {
                let empty_at = rule.is_inherited.then_some(self.empty_at);
                account.limit(&rule.cap.settings, empty_at, now);
            }
            same.is_some()
        });
        for key in keys {
            self.attach(key, now);
            self.enqueue(key);
        }
    }

    /// Updates the owner's view of the other nodes.
    pub fn observe(&mut self, surroundings: Surroundings) {
        self.note_loss(surroundings.lost_at);
        self.exempt
            .retain(|node| surroundings.living.contains(node));
        self.surroundings = Some(surroundings);
    }

    /// Handles the deadlines of sessions, and issues all grants that are possible now.
    pub fn advance(&mut self, now: Timestamp) {
        self.check_sessions(now);
        self.grant(now);
    }

    /// When [`Self::advance`] has something to do by time alone.
    pub fn next_change(&self) -> Option<Timestamp> {
        let due = self.due.first().map(|(at, _)| *at);
        let reservation = self.reservations.first().map(|(at, _)| *at);
        let all = [due, reservation, self.next_session_check()];
        all.into_iter().flatten().min()
    }

    /// The use of each cap that is in use.
    pub fn usage(&self) -> BTreeMap<Arc<str>, Usage> {
        let mut usage: BTreeMap<Arc<str>, Usage> = BTreeMap::new();
        let mut waiting = BTreeSet::new();
        for claim in self.claims.values() {
            for (index, account) in claim.accounts.iter().enumerate() {
                let cap = &account.cap;
                let of_cap = usage.entry(cap.clone()).or_default();
                of_cap.running += u64::from(claim.running) * u64::from(account.takes_places);
                let waits_here = claim.queued.is_some_and(|(at, _)| at == index);
                if waits_here && waiting.insert((cap, &claim.tenant)) {
                    of_cap.waiting_tenants += 1;
                }
            }
        }
        usage
    }

    /// Enters a claim in the accounts of its caps. A cap that the owner does not know was deleted, and is skipped.
    fn attach(&mut self, key: ClaimKey, now: Timestamp) {
        let Some(claim) = self.claims.get_mut(&key) else {
            return;
        };
        let (places, open) = claim.counts();
        for (name, rule) in (claim.caps.iter()).filter_map(|name| self.rules.get_key_value(name)) {
            let account_key = AccountKey::new(name, rule.cap.settings.per, &claim.tenant);
            let takes_places = !claim.lent.contains(name);
            claim.accounts.push(account_key.taking_places(takes_places));
        }
        claim.accounts.sort();
        for (at, has_places) in claim.counted_in() {
            let rule = self.rules.get(&at.cap);
            let account = self.accounts.entry(at).or_insert_with(|| {
                let mut account = Account::default();
                if let Some(rule) = rule {
                    let empty_at = rule.is_inherited.then_some(self.empty_at);
                    account.limit(&rule.cap.settings, empty_at, now);
                }
                account
            });
            account.claims += 1;
            account.count(&claim.tenant, places * i64::from(has_places), open);
        }
    }

    /// Takes a claim out of all accounts.
    fn detach(&mut self, key: ClaimKey) {
        self.dequeue(key);
        self.end_reservation(key);
        let Some(claim) = self.claims.get_mut(&key) else {
            return;
        };
        let (places, open) = claim.counts();
        for (at, has_places) in claim.counted_in() {
            if let Some(account) = self.accounts.get_mut(&at) {
                account.claims -= 1;
                account.count(&claim.tenant, -places * i64::from(has_places), -open);
                self.to_serve.extend([at.taking_places(false), at]);
            }
        }
        claim.accounts.clear();
    }

    /// Changes the counts of a claim, and its accounts with them. `change` returns the calls and tokens that were spent.
    fn recount(
        &mut self,
        key: ClaimKey,
        now: Timestamp,
        change: impl FnOnce(&mut Claim) -> (u32, i64),
    ) {
        let Some(claim) = self.claims.get_mut(&key) else {
            return;
        };
        let before = claim.counts();
        let (calls, tokens) = change(claim);
        let after = claim.counts();
        for (at, has_places) in claim.counted_in() {
            if let Some(account) = self.accounts.get_mut(&at) {
                let places = (after.0 - before.0) * i64::from(has_places);
                account.count(&claim.tenant, places, after.1 - before.1);
                account.spend(calls, tokens, now);
            }
            let has_queue = |at: &AccountKey| {
                (self.accounts.get(at)).is_some_and(|account| !account.queue.is_empty())
            };
            let sharing = [at.taking_places(false), at].into_iter();
            self.to_serve.extend(sharing.filter(has_queue));
        }
    }

    /// Forgets idle accounts whenever their number has doubled.
    fn sweep(&mut self, now: Timestamp) {
        if self.accounts.len() >= 2 * self.kept_accounts + 64 {
            self.accounts.retain(|_, account| !account.is_idle(now));
            self.kept_accounts = self.accounts.len();
        }
    }
}
