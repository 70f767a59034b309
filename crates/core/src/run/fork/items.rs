//! Matches the loop items of a fork with those of its source run, when the loop is divided into *slices* that each run
//! in a child run. Items are matched by their hash, so their results are reused even if they moved in the list.
//!
//! ```text
//!   source   [a b] [c d]           the second child of the fork gets the steps of b from the first child of the
//!   fork     [x a] [b c] [d]       source, and those of c from the second
//! ```
//!
//! An item of the source goes to one slice only, so that one call of the source still stands for one call.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use crate::event::{RememberedItems, TakenItems};
use crate::ids::{Seq, StepIndex};
use crate::json::Json;
use crate::run::Run;

/// An item of the source: its hash, its `index`, and the event with which the fork copied (*remembered*) its slice.
type SourceItem = (u64, u32, Seq);

/// The items that the child runs of one loop had in the source, from which the fork's slices take theirs.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct ItemPool {
    /// The source's items that no slice of the fork has taken.
    unused: BTreeSet<SourceItem>,
    /// The source's slices, ordered by their end (the last index plus one), so that `at` can find those in a range.
    slices: BTreeMap<(u32, Seq), Arc<RememberedItems>>,
}

/// The items of one slice of the source, which the fork has copied in `event`.
fn items_of(slice: &RememberedItems, event: Seq) -> impl Iterator<Item = SourceItem> {
    let numbered = slice.digests.iter().zip(slice.first..);
    numbered.map(move |(digest, index)| (*digest, index, event))
}

impl ItemPool {
    pub(super) fn add(&mut self, slice: &Arc<RememberedItems>, event: Seq) {
        self.unused.extend(items_of(slice, event));
        if let Some((_, last, _)) = items_of(slice, event).last() {
            self.slices.insert((last + 1, event), slice.clone());
        }
    }

    /// Marks the items of a slice as taken: those at these indexes, or all with `None`.
    pub(super) fn remove(
        &mut self,
        slice: &RememberedItems,
        event: Seq,
        indexes: Option<&BTreeSet<u32>>,
    ) {
        for item in items_of(slice, event) {
            if indexes.is_none_or(|indexes| indexes.contains(&item.1)) {
                self.unused.remove(&item);
            }
        }
    }

    /// Finds an equal unused item of the source for each item of `slice`, where there is one. It prefers the item with
    /// the same index, and otherwise takes the first.
    fn equal_to(&self, slice: &RememberedItems) -> BTreeSet<SourceItem> {
        let (mut found, mut moved) = (BTreeSet::new(), Vec::new());
        let between = |digest, first, last| {
            self.unused
                .range((digest, first, Seq(0))..=(digest, last, Seq(u64::MAX)))
        };
        // A list may have equal items. Those that have stayed at their index choose first, so that an item that has
        // moved cannot take their match.
        for (digest, index) in slice.digests.iter().zip(slice.first..) {
            match between(*digest, index, index).next() {
                Some(item) => _ = found.insert(*item),
                None => moved.push(*digest),
            }
        }
        for digest in moved {
            let item = between(digest, 0, u32::MAX).find(|item| !found.contains(*item));
            found.extend(item);
        }
        found
    }

    /// The unused items with these indexes.
    fn at(&self, indexes: Range<u32>) -> impl Iterator<Item = SourceItem> {
        let Range { start, end } = indexes;
        self.slices
            .range((start + 1, Seq(0))..)
            .take_while(move |(_, slice)| slice.first < end)
            .flat_map(|((_, event), slice)| items_of(slice, *event))
            .filter(move |item| indexes.contains(&item.1) && self.unused.contains(item))
    }
}

impl Run {
    /// The items of a slice, with the indexes that they have in its child run. `None` for other steps.
    pub(super) fn remembered_items(&self, step: StepIndex) -> Option<Arc<RememberedItems>> {
        if let Some(items) = self.kept(step).and_then(|kept| kept.items.clone()) {
            return Some(items);
        }
        // Compute the items from the loop's list. This also covers a slice that an earlier version of Crane reused
        // (*kept*) from a source. A single item may then have another index in its child.
        let (around, slices, first) = self.slice_of(step)?;
        let digests = self.item_digests(around, first..first.saturating_add(slices.size))?;
        Some(Arc::new(RememberedItems { first, digests }))
    }

    /// The hashes of a loop's items at these indexes; `None` while the list is a payload that is not loaded.
    fn item_digests(&self, around: StepIndex, indexes: Range<u32>) -> Option<Vec<u64>> {
        let list = self.payload(self.step(around)?.input.as_ref()?)?;
        let all = self.items_of(around)?;
        indexes
            .map_while(|index| all.get(list, index))
            .map(|item| {
                let hash = self.hash(&Json::from_trusted(item))?;
                Some(u64::from_le_bytes(*hash.0.first_chunk()?))
            })
            .collect()
    }

    /// Chooses the items of the source whose steps the child of this slice may reuse, grouped by the source's slice.
    /// `key` is that of the loop. Returns `None` if the fork has copied no items of that loop.
    pub(super) fn find_items(&self, step: StepIndex, key: u128) -> Option<Box<[TakenItems]>> {
        let pool = self.facts.memory.as_ref()?.pools.get(&key)?;
        let ((around, slices, first), own) = (self.slice_of(step)?, self.remembered_items(step)?);
        let mut found = pool.equal_to(&own);
        if found.len() < own.digests.len() {
            // An item without a match may be an edit of an old one, and still have steps with the same input. So the
            // slice also takes the source's items at its own indexes, but only those that are gone from the whole list.
            // Any other item is the exact match of some slice, which must still find it.
            let listed = self.items_of(around)?.digests.get_or_init(|| {
                let all = self.item_digests(around, 0..u32::MAX);
                Arc::new(all.into_iter().flatten().collect())
            });
            let at_same_indexes = pool.at(first..first.saturating_add(slices.size));
            found.extend(at_same_indexes.filter(|(digest, ..)| !listed.contains(digest)));
        }
        let mut by_slice: BTreeMap<Seq, BTreeSet<u32>> = BTreeMap::new();
        for (_, index, event) in found {
            by_slice.entry(event).or_default().insert(index);
        }
        let taken = by_slice.into_iter();
        Some(
            taken
                .map(|(event, indexes)| TakenItems { event, indexes })
                .collect(),
        )
    }
}
