//! The one node that counts for all caps. It keeps everything in memory, for one epoch of [`super::SHARD`].
//!
//! * A grant passes all caps of a call at once, or none.
//! * A grant counts as a place and stays in its buckets until its node says what became of it, or it has surely expired.
//! * What an earlier owner has granted is unknown. So the buckets of its caps start empty, and their places are granted
//!   only when every living node has reported, and the calls of nodes that have just failed are over.
//! * A task outlives its node. So no place is granted while a shard has no node that counts its tasks, up to a limit.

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
    /// Whether it is older than this owner.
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

/// What one tenant has and wants of one resource on one node.
#[derive(Debug, Default)]
struct Claim {
    caps: Vec<Arc<str>>,
    /// The caps under which the claim's calls run in places that were lent to them.
    lent: Vec<Arc<str>>,
    tenant: Tenant,
    /// The accounts that it passes, sorted.
    accounts: Vec<AccountKey>,
    running: u32,
    /// Grants that its node has got and not accounted for.
    sent: u32,
    /// Grants that wait for the next report of its node, and their tokens.
    ready: (u32, u64),
    want: Option<Want>,
    /// The account in whose queue it waits, and its key there.
    queued: Option<(usize, u64)>,
    /// How often it has had its turn at one account and found another one full.
    misses: u32,
    /// In how many of its first accounts it keeps room while it waits, and until when.
    reserved: Option<(usize, Timestamp)>,
}

impl Claim {
    /// Its places, and its open grants.
    fn counts(&self) -> (i64, i64) {
        let open = i64::from(self.sent) + i64::from(self.ready.0);
        (i64::from(self.running) + open, open)
    }

    /// All accounts in which it counts, each with whether its places do. A lent place counts for its lender.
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
    /// When the last grant of an earlier owner has expired.
    empty_at: Timestamp,
    rules: BTreeMap<Arc<str>, Rule>,
    /// `None` until the cluster is known.
    surroundings: Option<Surroundings>,
    /// Whether all living nodes have reported since the epoch began.
    is_counted: bool,
    /// The last failure of a node before that.
    lost_at: Option<Timestamp>,
    sessions: BTreeMap<u64, Session>,
    coverage: Coverage,
    /// Nodes that know no caps, and so have nothing to report.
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
    /// Accounts that time will give room.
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

    /// Its epoch. Give it only reports that were sent to the owner of this one.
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

    /// Tells it who else is there.
    pub fn observe(&mut self, surroundings: Surroundings) {
        self.note_loss(surroundings.lost_at);
        self.exempt
            .retain(|node| surroundings.living.contains(node));
        self.surroundings = Some(surroundings);
    }

    /// Does what time and the last changes allow.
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

    /// Enters a claim in the accounts of its caps. One that this node does not know has been deleted.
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
