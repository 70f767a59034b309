//! The choice between the first entries of several lanes, by what their tenants have in all lanes together.

use std::collections::BTreeMap;

use super::Turn;
use super::classes::Classes;
use super::standing::{Clock, Standing, Sweep};
use crate::limits;
use crate::tenant::{Share, Tenant};

/// How the tenants stand in a whole queue.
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

    /// Counts a turn. Costs in different lanes cannot be compared, so each is 1.
    pub(super) fn charge(&mut self, share: &Share, weight: u32, is_last: bool) {
        let (account, clock) = self.account(&share.tenant);
        account.standing.set_weight(weight);
        clock.charge(&mut account.standing, 1, is_last);
        account.classes.charge(share.priority, account.waiting);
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

    /// The one that goes first, by the rules that hold within a lane that is short of places.
    pub(super) fn choose<L: Clone, K: Ord + Clone>(
        &self,
        first: Turn<L, K>,
        others: impl Iterator<Item = Turn<L, K>>,
    ) -> Turn<L, K> {
        let mut others = others.peekable();
        if others.peek().is_none() {
            return first;
        }
        let standing = |turn: &Turn<L, K>| self.get(&turn.share.tenant).standing;
        let is_before = |one: &Turn<L, K>, other: &Turn<L, K>| {
            if one.share.tenant != other.share.tenant {
                return (standing(one).used, &one.key) < (standing(other).used, &other.key);
            }
            let classes = self.get(&one.share.tenant).classes;
            let rank = |turn: &Turn<L, K>| classes.rank(turn.share.priority);
            (rank(one), &one.key) < (rank(other), &other.key)
        };
        let (mut fewest, mut least_used) = (first.clone(), first);
        for turn in others {
            let (places, least) = (standing(&turn).places(), standing(&fewest).places());
            if places < least || (places == least && is_before(&turn, &fewest)) {
                fewest = turn.clone();
            }
            if is_before(&turn, &least_used) {
                least_used = turn;
            }
        }
        match standing(&least_used).is_close_to(&standing(&fewest)) {
            true => least_used,
            false => fewest,
        }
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
