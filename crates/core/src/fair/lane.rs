//! One lane (sub-queue) of the fair queue. Each tenant has a `Line` with its entries. The tenants are kept sorted by
//! the concurrency slots (*places*) that they hold and by their recent usage, so that the next one is found quickly.
//!
//! A `Standing` holds those two measures and the tenant's weight, `Classes` schedules the tenant's three priorities,
//! and a `Share` is a tenant with a priority. A *parked* tenant is skipped until the queue's owner unparks it.

use std::collections::{BTreeMap, BTreeSet};

use super::classes::Classes;
use super::standing::{Clock, Standing, Sweep};
use super::{Load, Scarce};
use crate::limits;
use crate::tenant::{Priority, Share, Tenant};

/// One lane of a queue.
#[derive(Debug)]
pub(super) struct Lane<K, V> {
    pub(super) scarce: Scarce,
    lines: BTreeMap<Tenant, Line<K, V>>,
    /// The tenants that wait and are not parked, by their places in use and then as in `by_use`.
    by_places: BTreeSet<(u128, Position<K>)>,
    by_use: BTreeSet<Position<K>>,
    clock: Clock,
    sweep: Sweep,
    len: usize,
    in_use: usize,
}

/// A tenant's sort key: its recent usage, then the lowest key of its entries.
type Position<K> = (u128, K, Tenant);

/// One tenant's entries and usage in a lane.
#[derive(Debug)]
struct Line<K, V> {
    /// By priority.
    entries: [BTreeMap<K, V>; 3],
    standing: Standing,
    classes: Classes,
    is_parked: bool,
    /// The tenant's usage over the whole queue when it was last served in this lane.
    mark: u128,
}

impl<K, V> Default for Lane<K, V> {
    fn default() -> Self {
        Self {
            scarce: Scarce::default(),
            lines: BTreeMap::new(),
            by_places: BTreeSet::new(),
            by_use: BTreeSet::new(),
            clock: Clock::default(),
            sweep: Sweep::default(),
            len: 0,
            in_use: 0,
        }
    }
}

impl<K: Ord + Clone, V> Line<K, V> {
    fn new() -> Self {
        Self {
            entries: std::array::from_fn(|_| BTreeMap::new()),
            standing: Standing::default(),
            classes: Classes::default(),
            is_parked: false,
            mark: 0,
        }
    }

    fn len(&self) -> usize {
        self.entries.iter().map(BTreeMap::len).sum()
    }

    fn first(&self) -> Option<&K> {
        let firsts = self.entries.iter().filter_map(|class| class.keys().next());
        firsts.min()
    }

    /// The tenant's keys in `by_places` and `by_use`; `None` if it is parked or has no entries.
    fn position(&self, tenant: &Tenant) -> Option<(u128, Position<K>)> {
        let first = self.first().filter(|_| !self.is_parked)?;
        let position = (self.standing.used, first.clone(), tenant.clone());
        Some((self.standing.places(), position))
    }

    fn next(&self, accepts: &mut impl FnMut(&K, &V) -> bool) -> Option<(Priority, &K)> {
        self.classes.order().into_iter().find_map(|priority| {
            let mut entries = self.entries[priority as usize].iter();
            let (key, _) = entries.find(|(key, value)| accepts(key, value))?;
            Some((priority, key))
        })
    }
}

impl<K: Ord + Clone, V> Lane<K, V> {
    /// Returns whether the key is new.
    pub(super) fn push(&mut self, share: &Share, weight: u32, key: K, value: V) -> bool {
        let first = self.by_use.first().map_or(u128::MAX, |(used, ..)| *used);
        let is_new = self.change(&share.tenant, |line, clock| {
            line.standing.set_weight(weight);
            if line.len() == 0 {
                line.standing.used = line.standing.used.max(clock.now.min(first));
            }
            let class = &mut line.entries[share.priority as usize];
            class.insert(key, value).is_none()
        });
        self.len += usize::from(is_new);
        is_new
    }

    pub(super) fn remove(&mut self, share: &Share, key: &K) -> Option<V> {
        let value = self.change(&share.tenant, |line, _| {
            line.entries[share.priority as usize].remove(key)
        })?;
        self.len -= 1;
        Some(value)
    }

    pub(super) fn get(&self, share: &Share, key: &K) -> Option<&V> {
        self.lines.get(&share.tenant)?.entries[share.priority as usize].get(key)
    }

    pub(super) fn next(&self, accepts: &mut impl FnMut(&K, &V) -> bool) -> Option<(Share, &K)> {
        let mut first_of = |tenant: &Tenant| {
            let line = self.lines.get(tenant)?;
            let (priority, key) = line.next(accepts)?;
            let tenant = tenant.clone();
            Some((Share { tenant, priority }, key))
        };
        if self.scarce == Scarce::Rate {
            return self.by_use.iter().find_map(|(.., tenant)| first_of(tenant));
        }
        let mut by_places = self.by_places.iter();
        let fewest = by_places.find_map(|(_, (.., tenant))| first_of(tenant))?;
        let (.., least_used) = self.by_use.first()?;
        let standing = |tenant: &Tenant| self.lines.get(tenant).map(|line| line.standing);
        let is_close = *least_used != fewest.0.tenant
            && standing(least_used)?.is_close_to(&standing(&fewest.0.tenant)?);
        let closest = is_close.then(|| first_of(least_used)).flatten();
        closest.or(Some(fewest))
    }

    pub(super) fn charge(&mut self, share: &Share, weight: u32, cost: u64, mark: u128) {
        let is_last = self.len == 0;
        self.change(&share.tenant, |line, clock| {
            line.standing.set_weight(weight);
            line.mark = mark;
            clock.charge(&mut line.standing, cost, is_last);
            let waiting = line.entries.each_ref().map(BTreeMap::len);
            line.classes.charge(share.priority, waiting);
        });
    }

    /// Changes the number of places that a tenant has in use.
    pub(super) fn count(&mut self, tenant: &Tenant, change: isize) {
        self.in_use = self.in_use.saturating_add_signed(change);
        self.change(tenant, |line, _| {
            line.standing.in_use = line.standing.in_use.saturating_add_signed(change);
        });
    }

    pub(super) fn set_parked(&mut self, tenant: &Tenant, is_parked: bool) {
        self.change(tenant, |line, _| line.is_parked = is_parked);
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn waiting(&self, tenant: &Tenant) -> usize {
        self.lines.get(tenant).map_or(0, Line::len)
    }

    /// The places that a tenant has in use here, and the mark of its last turn.
    pub(super) fn usage(&self, tenant: &Tenant) -> (usize, u128) {
        let line = self.lines.get(tenant);
        line.map_or((0, 0), |line| (line.standing.in_use, line.mark))
    }

    pub(super) fn is_unused(&self) -> bool {
        self.len == 0 && self.in_use == 0
    }

    pub(super) fn entries(&self) -> impl Iterator<Item = (Share, &K, &V)> {
        self.lines.iter().flat_map(|(tenant, line)| {
            Priority::ALL.into_iter().flat_map(move |priority| {
                let class = line.entries[priority as usize].iter();
                class.map(move |(key, value)| {
                    let tenant = tenant.clone();
                    (Share { tenant, priority }, key, value)
                })
            })
        })
    }

    pub(super) fn loads(&self) -> impl Iterator<Item = Load<'_, K>> {
        let loads = self.lines.iter().map(|(tenant, line)| Load {
            tenant,
            in_use: line.standing.in_use,
            waiting: line.len(),
            first: line.first(),
        });
        loads.filter(|load| load.in_use + load.waiting > 0)
    }

    /// Changes the line of a tenant, which is made at its first use, and moves it to its new position.
    fn change<T>(
        &mut self,
        tenant: &Tenant,
        change: impl FnOnce(&mut Line<K, V>, &mut Clock) -> T,
    ) -> T {
        if !self.lines.contains_key(tenant) {
            self.forget_idle();
        }
        let line = self.lines.entry(tenant.clone()).or_insert_with(Line::new);
        let before = line.position(tenant);
        let result = change(line, &mut self.clock);
        let after = line.position(tenant);
        if before != after {
            if let Some(before) = before {
                self.by_places.remove(&before);
                self.by_use.remove(&before.1);
            }
            if let Some(after) = after {
                self.by_use.insert(after.1.clone());
                self.by_places.insert(after);
            }
        }
        result
    }

    /// An idle tenant is remembered while it has used more than the others: it may be about to come back.
    fn forget_idle(&mut self) {
        let (now, remembers) = (self.clock.now, self.lines.len() < limits::FAIR_TENANTS);
        self.sweep.run(&mut self.lines, |line| {
            line.len() + line.standing.in_use > 0 || (remembers && line.standing.used > now)
        });
    }
}
