//! Which runs have open waits that somebody can end.
//!
//! Each combination of kinds has an [`Order`] of its runs. Those that have one of some kinds are then a few
//! orders without a run in common, and runs that wait for a time are in none of them.

use std::collections::BTreeMap;

use crane_core::run::OpenWaits;

use super::order::Order;
use super::slots::{SlotId, Slots};
use crate::waits::WaitKinds;

/// All runs with open waits.
#[derive(Debug, Default)]
pub(super) struct WaitIndex {
    /// By the number of the set; the empty one has no runs here.
    orders: [Order; WaitKinds::COUNT],
    /// The waits of each run, by the place of their kind. Not hashed: a start goes through the slots in order.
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
        // Of the exact size, or making a box of it would allocate again.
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
