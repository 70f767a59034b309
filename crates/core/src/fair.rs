//! A weighted fair queue. It shares a scarce resource among tenants by their weights, and within a tenant by priority.
//! It is a plain value, without a lock or a clock.
//!
//! ```text
//!   FairQueue ── lane ── tenant ── priority ── entries, by key
//!                 │        │         16:4:1     the lowest first
//!                 │        the fewest places in use, or the least recent use, for its weight
//!                 what a taker can take or not: a tool, a group of workers
//! ```
//!
//! A *lane* is a sub-queue that consumers can select, a *place* is a concurrency slot, and a `Share` is a tenant with a
//! priority.
//!
//! The owner asks for the [next](FairQueue::next) entry and tries to admit it. If that works, it
//! [removes](FairQueue::remove) the entry and [charges](FairQueue::charge) its tenant. If only this tenant is blocked,
//! it [parks](FairQueue::park) the tenant and asks again. Each operation takes logarithmic time.

mod across;
mod classes;
mod lane;
mod standing;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use crate::tenant::{Share, Tenant};
use across::{Across, First};
use lane::Lane;
use standing::Sweep;

/// What the entries of a lane wait for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Scarce {
    /// The tenant with the fewest places in use for its weight goes next, so long calls buy no larger share.
    #[default]
    Places,
    /// The tenant with the least recent use for its weight goes next.
    Rate,
}

/// The entry whose turn it is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Turn<L, K> {
    /// Its lane.
    pub lane: L,
    /// The tenant and priority under which the entry is queued.
    pub share: Share,
    /// Its key.
    pub key: K,
}

/// Values `V` that wait in lanes `L`. Within one lane and share, they are ordered by their unique keys `K`.
#[derive(Debug)]
pub struct FairQueue<L, K, V> {
    lanes: BTreeMap<L, Lane<K, V>>,
    across: Across,
    sweep: Sweep,
    len: usize,
}

impl<L, K, V> Default for FairQueue<L, K, V> {
    fn default() -> Self {
        Self {
            lanes: BTreeMap::new(),
            across: Across::default(),
            sweep: Sweep::default(),
            len: 0,
        }
    }
}

impl<L: Ord + Clone, K: Ord + Clone, V> FairQueue<L, K, V> {
    /// Adds an entry. `weight` is that of its tenant now.
    pub fn push(&mut self, lane: &L, share: &Share, weight: u32, key: K, value: V) {
        if self.in_lane(lane, |lane| lane.push(share, weight, key, value)) {
            self.len += 1;
            self.across.push(share, weight);
        }
    }

    /// Removes an entry, whether it was served or gave up. Its tenant's recorded usage stays the same.
    pub fn remove(&mut self, lane: &L, share: &Share, key: &K) -> Option<V> {
        let value = self.lanes.get_mut(lane)?.remove(share, key)?;
        self.len -= 1;
        self.across.remove(share);
        Some(value)
    }

    /// The entry whose turn it is, in any lane.
    pub fn next(&self) -> Option<Turn<L, K>> {
        self.next_in(self.lanes.keys(), |_, _, _| true)
    }

    /// The next entry to serve among those in `lanes` for which `accepts` returns true. The queue is not changed. Each
    /// rejected entry costs time, so entries that are often rejected belong in a lane of their own. `accepts` is called
    /// for the entries of one lane before the next lane is taken from `lanes`.
    pub fn next_in<'a>(
        &self,
        lanes: impl IntoIterator<Item = &'a L>,
        mut accepts: impl FnMut(&L, &K, &V) -> bool,
    ) -> Option<Turn<L, K>>
    where
        L: 'a,
    {
        let firsts = lanes.into_iter().filter_map(|name| {
            let (name, lane) = self.lanes.get_key_value(name)?;
            let (share, key) = lane.next(&mut |key, value| accepts(name, key, value))?;
            Some(First {
                name,
                lane,
                share,
                key,
            })
        });
        self.across.choose(firsts).map(|first| Turn {
            lane: first.name.clone(),
            share: first.share,
            key: first.key.clone(),
        })
    }

    /// The value of an entry.
    pub fn get(&self, lane: &L, share: &Share, key: &K) -> Option<&V> {
        self.lanes.get(lane)?.get(share, key)
    }

    /// Counts a turn that was taken, after its entry was removed. `cost` is 1, or the tokens of a call to a model.
    pub fn charge(&mut self, lane: &L, share: &Share, weight: u32, cost: u64) {
        let mark = self.across.charge(share, weight, self.len == 0);
        self.in_lane(lane, |lane| lane.charge(share, weight, cost, mark));
    }

    /// Counts a place that a tenant has in use until [`Self::release`], whether it has waited for it or not. A queue
    /// with only one tenant can do without both.
    pub fn hold(&mut self, lane: &L, tenant: &Tenant) {
        self.in_lane(lane, |lane| lane.count(tenant, 1));
        self.across.count(tenant, 1);
    }

    /// Ends a [`Self::hold`].
    pub fn release(&mut self, lane: &L, tenant: &Tenant) {
        self.in_lane(lane, |lane| lane.count(tenant, -1));
        self.across.count(tenant, -1);
    }

    /// Says what a lane was last short of.
    pub fn set_scarce(&mut self, lane: &L, scarce: Scarce) {
        if let Some(lane) = self.lanes.get_mut(lane) {
            lane.scarce = scarce;
        }
    }

    /// Skips the entries of a tenant in a lane, at no cost, until [`Self::unpark`].
    pub fn park(&mut self, lane: &L, tenant: &Tenant) {
        self.in_lane(lane, |lane| lane.set_parked(tenant, true));
    }

    /// Ends a [`Self::park`].
    pub fn unpark(&mut self, lane: &L, tenant: &Tenant) {
        if let Some(lane) = self.lanes.get_mut(lane) {
            lane.set_parked(tenant, false);
        }
    }

    /// Whether no entry waits.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// How many entries wait.
    pub fn len(&self) -> usize {
        self.len
    }

    /// How many entries wait in a lane.
    pub fn len_in(&self, lane: &L) -> usize {
        self.lanes.get(lane).map_or(0, Lane::len)
    }

    /// How many entries of a tenant wait in a lane.
    pub fn waiting_in(&self, lane: &L, tenant: &Tenant) -> usize {
        self.lanes.get(lane).map_or(0, |lane| lane.waiting(tenant))
    }

    /// How many entries of a tenant wait in all lanes.
    pub fn waiting(&self, tenant: &Tenant) -> usize {
        self.across.waiting(tenant)
    }

    /// How many places a tenant has in use in all lanes.
    pub fn in_use(&self, tenant: &Tenant) -> usize {
        self.across.in_use(tenant)
    }

    /// The lanes in which entries wait.
    pub fn lanes(&self) -> impl Iterator<Item = &L> {
        let lanes = self.lanes.iter().filter(|(_, lane)| lane.len() > 0);
        lanes.map(|(name, _)| name)
    }

    /// All entries of a lane, in no useful order.
    pub fn entries(&self, lane: &L) -> impl Iterator<Item = (Share, &K, &V)> + use<'_, L, K, V> {
        self.lanes.get(lane).into_iter().flat_map(Lane::entries)
    }

    /// What each tenant has in a lane, for those that have something.
    pub fn loads(&self, lane: &L) -> impl Iterator<Item = Load<'_, K>> + use<'_, L, K, V> {
        self.lanes.get(lane).into_iter().flat_map(Lane::loads)
    }

    /// What each tenant has in each lane. A tenant may occur several times, once for each lane.
    pub fn all_loads(&self) -> impl Iterator<Item = Load<'_, K>> {
        self.lanes.values().flat_map(Lane::loads)
    }

    /// Changes a lane, which is made at its first use.
    fn in_lane<T>(&mut self, name: &L, change: impl FnOnce(&mut Lane<K, V>) -> T) -> T {
        if let Some(lane) = self.lanes.get_mut(name) {
            return change(lane);
        }
        self.sweep.run(&mut self.lanes, |lane| !lane.is_unused());
        change(self.lanes.entry(name.clone()).or_default())
    }
}

/// What one tenant has in one lane.
#[derive(Debug, PartialEq, Eq)]
pub struct Load<'a, K> {
    /// The tenant.
    pub tenant: &'a Tenant,
    /// Its places in use.
    pub in_use: usize,
    /// Its entries.
    pub waiting: usize,
    /// The lowest of their keys.
    pub first: Option<&'a K>,
}

/// Whether a tenant that holds `own` of the `taken` places may take another, out of `limit` in total. The last tenth of
/// the places is reserved for tenants that hold less than 1% of the limit, so that one tenant's flood leaves room for
/// the others.
pub fn has_room(limit: usize, taken: usize, own: usize) -> bool {
    taken < limit - limit / 10 || (taken < limit && own.saturating_mul(100) < limit)
}
