//! The catalog's index of runs that are waiting for somebody, for example for an approval.
//!
//! Each combination of wait kinds has its own [`Order`], a sorted list of runs. A query for some kinds therefore reads
//! a few disjoint lists. Runs that only wait for a time are not indexed.

use std::collections::BTreeMap;

use crane_core::run::OpenWaits;

use super::order::Order;
use super::slots::{SlotId, Slots};
use crate::waits::WaitKinds;

/// All runs with open waits.
#[derive(Debug, Default)]
pub(super) struct WaitIndex {
    /// One order for each set of kinds, indexed by the set's number. The order of the empty set stays empty.
    orders: [Order; WaitKinds::COUNT],
    /// The waits of each run, in one map for each kind. The maps are trees because startup goes through the slots in
    /// order.
    open: [BTreeMap<SlotId, OpenWaits>; OpenWaits::KINDS.len()],
}

impl WaitIndex {
    /// Adds a run, whose row is up to date; without waits it is not added.
    pub(super) fn insert(&mut self, rows: &Slots, slot: SlotId, waits: &[OpenWaits]) {
        let kinds = rows.row(slot).waits;
        if kinds.is_empty() {
            return;
        }
        self.orders[usize::from(kinds.number())].insert(rows, slot);
        for (kind, open) in OpenWaits::KINDS.into_iter().zip(&mut self.open) {
            let waits = waits.iter().find(|waits| waits.kind == kind);
            open.extend(waits.map(|waits| (slot, *waits)));
        }
    }

    /// Removes a run, whose row must be as it was when it was added.
    pub(super) fn remove(&mut self, rows: &Slots, slot: SlotId) {
        let kinds = rows.row(slot).waits;
        if kinds.is_empty() {
            return;
        }
        self.orders[usize::from(kinds.number())].remove(rows, slot);
        for open in &mut self.open {
            open.remove(&slot);
        }
    }

    /// The waits of a run.
    pub(super) fn of(&self, slot: SlotId) -> Box<[OpenWaits]> {
        let open = self.open.each_ref().map(|open| open.get(&slot).copied());
        // Allocate the exact size, so that converting to a box does not allocate again.
        let mut waits = Vec::with_capacity(open.iter().flatten().count());
        waits.extend(open.into_iter().flatten());
        waits.into()
    }

    /// The runs with a wait of one of these kinds.
    pub(super) fn orders(&self, kinds: WaitKinds) -> Vec<&Order> {
        let sets = kinds.meeting();
        sets.map(|set| &self.orders[usize::from(set.number())])
            .collect()
    }

    /// The waits of all runs together.
    pub(super) fn sum(&self) -> Vec<OpenWaits> {
        OpenWaits::sum(self.open.iter().flat_map(BTreeMap::values).copied())
    }

    pub(super) fn memory(&self) -> usize {
        let orders: usize = self.orders.iter().map(Order::memory).sum();
        let open = self.open.iter().map(BTreeMap::len).sum::<usize>();
        // The nodes of a tree are about half full.
        orders + 2 * open * size_of::<(SlotId, OpenWaits)>()
    }
}
