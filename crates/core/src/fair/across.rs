//! Chooses which of several lanes (sub-queues of the fair queue) is served next, by comparing the tenants of their
//! first entries. Only usage in the competing lanes counts; otherwise a tenant that is busy elsewhere would never be
//! served here.
//!
//! A tenant's `Standing` is its weight, the concurrency slots that it holds, and its recent usage in the virtual time
//! of a `Clock`. `Classes` schedules the tenant's three priorities, and a `Share` is a tenant with a priority.

use std::collections::BTreeMap;

use super::classes::Classes;
use super::lane::Lane;
use super::standing::{Clock, Standing, Sweep};
use crate::limits;
use crate::tenant::{Share, Tenant};

/// The entry that would go next in one lane.
pub(super) struct First<'a, L, K, V> {
    pub(super) name: &'a L,
    pub(super) lane: &'a Lane<K, V>,
    pub(super) share: Share,
    pub(super) key: &'a K,
}

/// Each tenant's usage over all lanes of a queue.
#[derive(Debug, Default)]
pub(super) struct Across {
    accounts: BTreeMap<Tenant, Account>,
    clock: Clock,
    sweep: Sweep,
}

#[derive(Clone, Copy, Debug, Default)]
struct Account {
    standing: Standing,
    classes: Classes,
    /// Its entries, by priority.
    waiting: [usize; 3],
}

impl Account {
    fn len(&self) -> usize {
        self.waiting.iter().sum()
    }
}

impl Across {
    pub(super) fn push(&mut self, share: &Share, weight: u32) {
        let (account, clock) = self.account(&share.tenant);
        account.standing.set_weight(weight);
        if account.len() == 0 {
            account.standing.used = account.standing.used.max(clock.now);
        }
        account.waiting[share.priority as usize] += 1;
    }

    pub(super) fn remove(&mut self, share: &Share) {
        let (account, _) = self.account(&share.tenant);
        account.waiting[share.priority as usize] -= 1;
    }

    /// Records that one entry of a tenant was served, and returns the tenant's usage after that. Costs in different
    /// lanes cannot be compared, so each entry costs 1. `is_last` means that the queue is now empty.
    pub(super) fn charge(&mut self, share: &Share, weight: u32, is_last: bool) -> u128 {
        let (account, clock) = self.account(&share.tenant);
        account.standing.set_weight(weight);
        clock.charge(&mut account.standing, 1, is_last);
        account.classes.charge(share.priority, account.waiting);
        account.standing.used
    }

    pub(super) fn count(&mut self, tenant: &Tenant, change: isize) {
        let (account, _) = self.account(tenant);
        account.standing.in_use = account.standing.in_use.saturating_add_signed(change);
    }

    pub(super) fn waiting(&self, tenant: &Tenant) -> usize {
        self.get(tenant).len()
    }

    pub(super) fn in_use(&self, tenant: &Tenant) -> usize {
        self.get(tenant).standing.in_use
    }

    /// Picks the entry to serve first, by the same rules as within a lane that is short of concurrency slots
    /// (*places*).
    pub(super) fn choose<'a, L, K: Ord + Clone, V>(
        &self,
        firsts: impl Iterator<Item = First<'a, L, K, V>>,
    ) -> Option<First<'a, L, K, V>> {
        let rank = |first: &First<'a, L, K, V>| {
            let classes = self.get(&first.share.tenant).classes;
            (classes.rank(first.share.priority), first.key)
        };
        let mut firsts = firsts;
        let (first, second) = (firsts.next()?, firsts.next());
        if second.is_none() {
            return Some(first);
        }
        let firsts = std::iter::once(first).chain(second).chain(firsts);
        if self.accounts.len() == 1 {
            return firsts.min_by_key(rank);
        }
        let firsts: Vec<_> = firsts.collect();
        let tenant = self.next_tenant(&firsts)?.clone();
        let own = firsts.into_iter();
        own.filter(|first| first.share.tenant == tenant)
            .min_by_key(rank)
    }

    fn next_tenant<'f, L, K: Ord + Clone, V>(
        &self,
        firsts: &'f [First<'_, L, K, V>],
    ) -> Option<&'f Tenant> {
        let mut tenants = BTreeMap::new();
        for First { share, key, .. } in firsts {
            let (_, oldest) = tenants.entry(&share.tenant).or_insert_with(|| {
                let mut standing = self.get(&share.tenant).standing;
                let usages = firsts.iter().map(|first| first.lane.usage(&share.tenant));
                (standing.in_use, standing.used) =
                    usages.fold((0, 0), |sum, one| (sum.0 + one.0, sum.1.max(one.1)));
                (standing, *key)
            });
            *oldest = (*oldest).min(*key);
        }
        let by_use = tenants
            .iter()
            .min_by_key(|(_, (own, key))| (own.used, *key))?;
        let all = tenants.iter();
        let by_places = all.min_by_key(|(_, (own, key))| (own.places(), own.used, *key))?;
        let is_close = by_use.1.0.is_close_to(&by_places.1.0);
        Some(if is_close { *by_use.0 } else { *by_places.0 })
    }

    fn get(&self, tenant: &Tenant) -> Account {
        self.accounts.get(tenant).copied().unwrap_or_default()
    }

    /// The account of a tenant, which is made at its first use.
    fn account(&mut self, tenant: &Tenant) -> (&mut Account, &mut Clock) {
        if !self.accounts.contains_key(tenant) {
            let (now, remembers) = (self.clock.now, self.accounts.len() < limits::FAIR_TENANTS);
            self.sweep.run(&mut self.accounts, |account| {
                let Standing { in_use, used, .. } = account.standing;
                account.len() + in_use > 0 || (remembers && used > now)
            });
        }
        let account = self.accounts.entry(tenant.clone()).or_default();
        (account, &mut self.clock)
    }
}
