//! The catalog: an in-memory index of every run in a store, live or ended, which answers lists and counts. It holds
//! each run's summary and the location (`Place`) of its record in *history*, the files of ended runs. Each run has a
//! numbered *slot*, and an *order* is a list of slots sorted by creation time.
//!
//! ```text
//!   ids:    hash table of slot numbers             RunId -> slot
//!   slots:  pages of 64-byte rows                  summary, place, labels
//!   all:    chunks of slot numbers in list order   each chunk counts its runs by status
//!   labels: the same kind of chunks, per label     (key, value) -> runs that carry it
//!   waits:  the same for runs that ask somebody    kinds of open waits -> runs
//!   doubts: the same for runs that may have a call with an unknown outcome
//!   usages: a list beside the slots                plan, tokens, cost and code version
//!   sorted: a tree of ids, made by the first list by an id prefix
//! ```
//!
//! A list skips whole chunks by their counts, so that totals are exact and a page deep inside a million runs costs a
//! few thousand additions. A change of status changes two counters and moves nothing. Runs are examined one by one only
//! if a filter has a plan, a version, several labels, or both labels and waits, and then only the runs that meet its
//! rarest criterion. A filter with an id prefix or with scores examines the runs that have that prefix or those scores.
//!
//! The catalog has no locks (the store puts one around it), files or events.

mod counted;
mod labeled;
mod labels;
mod list;
mod order;
pub(crate) mod pages;
mod slots;
mod usages;
mod waits;

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::OnceLock;

use crane_core::event::Labels;
use crane_core::run::OpenWaits;
use crane_core::usage::RunUsage;
use crane_core::{RunId, RunStatus, Seq};
use hashbrown::HashTable;

use crate::history::Place;
use crate::{Position, Summary, Unfinished};
pub(crate) use counted::Counted;
use labels::LabelIndex;
use order::{Mask, Order, Selection};
use slots::{Row, SlotId, Slots};
use usages::Usages;
use waits::WaitIndex;

/// The hash table is divided, so that growing one part never holds up a writer for long.
const PARTS: usize = 64;

/// What the catalog knows of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Its summary.
    pub summary: Summary,
    /// Where its record in history lies; `None` while it is live or not yet written there.
    pub place: Option<Place>,
}

/// All runs of a store.
pub struct Catalog {
    ids: Vec<HashTable<SlotId>>,
    hasher: RandomState,
    slots: Slots,
    all: Order,
    labels: LabelIndex,
    waits: WaitIndex,
    in_doubt: Order,
    usages: Usages,
    /// Built on first use, since most nodes are never asked for an id prefix.
    sorted_ids: OnceLock<BTreeMap<RunId, SlotId>>,
}

impl Default for Catalog {
    fn default() -> Self {
        Self {
            ids: (0..PARTS).map(|_| HashTable::new()).collect(),
            hasher: RandomState::new(),
            slots: Slots::default(),
            all: Order::default(),
            labels: LabelIndex::default(),
            waits: WaitIndex::default(),
            in_doubt: Order::default(),
            usages: Usages::default(),
            sorted_ids: OnceLock::new(),
        }
    }
}

impl std::fmt::Debug for Catalog {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Catalog")
            .field("runs", &self.len())
            .finish_non_exhaustive()
    }
}

impl Catalog {
    /// Number of runs.
    pub fn len(&self) -> usize {
        self.all.count(Mask::ANY)
    }

    /// Whether there is no run.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Number of runs that have not ended.
    pub fn count_unfinished(&self) -> usize {
        self.all.count(Mask::UNFINISHED)
    }

    /// Reserves memory for about this many more runs.
    pub fn reserve(&mut self, runs: usize) {
        for ids in &mut self.ids {
            ids.reserve(runs / PARTS, |slot| {
                self.hasher.hash_one(self.slots.row(*slot).run)
            });
        }
    }

    /// Inserts or updates a run whose events are not in history (any more). Labels are taken when
    /// the run is new and ignored after that, since they never change.
    pub fn live(&mut self, run: RunId, summary: &Summary, labels: Option<&Labels>) {
        self.put(run, summary, labels, None);
    }

    /// Notes that the run's record is at `place` in history; inserts a run that is not known yet,
    /// without labels (for those use [`Catalog::insert_ended`]).
    pub fn ended(&mut self, run: RunId, summary: &Summary, place: Place) {
        self.put(run, summary, None, Some(place));
    }

    /// As [`Catalog::ended`], with labels for a run that is not known yet: for reading history.
    pub fn insert_ended(
        &mut self,
        run: RunId,
        summary: &Summary,
        labels: Option<&Labels>,
        place: Place,
    ) {
        self.put(run, summary, labels, Some(place));
    }

    /// Records that these runs have no call with an unknown outcome. A run is skipped if it has events after the given
    /// `Seq`.
    pub fn mark_certain(&mut self, runs: &[(RunId, Seq)]) {
        for (run, seq) in runs {
            if let Some(slot) = self.find(*run)
                && !self.slots.row(slot).is_certain
                && self.summary(slot).seq == *seq
            {
                self.in_doubt.remove(&self.slots, slot);
                self.slots.row_mut(slot).is_certain = true;
            }
        }
    }

    /// What is known of a run.
    pub fn get(&self, run: RunId) -> Option<Entry> {
        let slot = self.find(run)?;
        Some(Entry {
            summary: self.summary(slot),
            place: self.slots.row(slot).place,
        })
    }

    /// The labels of a run; empty when it has none or is unknown.
    pub fn labels(&self, run: RunId) -> Labels {
        self.find(run)
            .map(|slot| self.labels.of(self.slots.row(slot).labels))
            .unwrap_or_default()
    }

    /// Forgets a run; returns whether it was known.
    pub fn remove(&mut self, run: RunId) -> bool {
        let hash = self.hasher.hash_one(run);
        let slots = &self.slots;
        let found = self.ids[part(hash)].find_entry(hash, |slot| slots.row(*slot).run == run);
        let Ok(found) = found else {
            return false;
        };
        let slot = found.remove().0;
        if let Some(sorted) = self.sorted_ids.get_mut() {
            sorted.remove(&run);
        }
        self.unlink(slot);
        self.unindex(slot);
        self.labels.drop_set(self.slots.row(slot).labels);
        self.usages.set(slot, &RunUsage::default());
        self.usages.set_version(slot, None);
        self.slots.free(slot);
        true
    }

    /// Number of runs by status, without deliveries; every status is present.
    pub fn counts(&self) -> BTreeMap<RunStatus, usize> {
        let label = (crane_core::notify::STORED_LABEL.to_owned(), String::new());
        let hidden = self.labels.ids(&[label]).unwrap_or_default();
        let count = |mask| {
            let hidden = hidden.iter().map(|id| self.labels.order(*id).count(mask));
            self.all.count(mask) - hidden.sum::<usize>()
        };
        RunStatus::ALL
            .into_iter()
            .map(|status| (status, count(Mask::of(&[status]))))
            .collect()
    }

    /// The open waits of all runs, by kind.
    pub fn waits(&self) -> Vec<OpenWaits> {
        self.waits.sum()
    }

    /// Every run that has not ended, oldest first.
    pub fn unfinished(&self) -> Vec<Unfinished> {
        self.unfinished_after(None, usize::MAX)
    }

    /// At most `limit` unfinished runs that come after the position `last`, oldest first.
    pub(crate) fn unfinished_after(&self, last: Option<Position>, limit: usize) -> Vec<Unfinished> {
        let slots = self.all.ascending(&self.slots, Mask::UNFINISHED, last);
        let runs = slots.take(limit).map(|slot| Unfinished {
            run: self.slots.row(slot).run,
            summary: self.summary(slot),
            labels: (self.slots.row(slot).labels).map(|set| self.labels.of(Some(set)).into()),
        });
        runs.collect()
    }

    /// Bytes the catalog holds, estimated from its capacities (allocator overhead not counted).
    pub fn memory(&self) -> usize {
        let ids: usize = self.ids.iter().map(HashTable::allocation_size).sum();
        let orders = self.all.memory() + self.labels.memory() + self.waits.memory();
        let sorted = self.sorted_ids.get().map_or(0, BTreeMap::len) * size_of::<(RunId, SlotId)>();
        ids + sorted + self.slots.memory() + orders + self.in_doubt.memory() + self.usages.memory()
    }

    fn find(&self, run: RunId) -> Option<SlotId> {
        let hash = self.hasher.hash_one(run);
        self.ids[part(hash)]
            .find(hash, |slot| self.slots.row(*slot).run == run)
            .copied()
    }

    fn summary(&self, slot: SlotId) -> Summary {
        let row = self.slots.row(slot);
        let waits = match row.waits.is_empty() {
            true => Box::default(),
            false => self.waits.of(slot),
        };
        let version = self.usages.version(slot).cloned();
        row.summary(waits, self.usages.of(slot).clone(), version)
    }

    fn put(
        &mut self,
        run: RunId,
        summary: &Summary,
        labels: Option<&Labels>,
        place: Option<Place>,
    ) {
        let Some(slot) = self.find(run) else {
            self.insert(run, summary, labels, place);
            return;
        };
        let row = self.slots.row_mut(slot);
        row.place = place;
        let before = row.status;
        // A correct writer never changes the creation time, but the orders must stay sorted even if one does.
        let moves = row.created_at != summary.created_at;
        if moves {
            self.unlink(slot);
        }
        self.unindex(slot);
        self.slots.row_mut(slot).update(summary);
        self.index(slot, summary);
        if moves {
            self.link(slot);
        } else if before != summary.status {
            self.recount(slot, before, summary.status);
        }
    }

    fn insert(
        &mut self,
        run: RunId,
        summary: &Summary,
        labels: Option<&Labels>,
        place: Option<Place>,
    ) {
        let is_child = labels.is_some_and(|labels| labels.contains_key(crate::lineage::CHILD));
        let labels = labels.and_then(|labels| self.labels.new_set(labels));
        let slot = self.slots.insert(Row::new(run, summary, labels, place));
        self.slots.row_mut(slot).is_child = is_child;
        let hash = self.hasher.hash_one(run);
        let (slots, hasher) = (&self.slots, &self.hasher);
        self.ids[part(hash)]
            .insert_unique(hash, slot, |slot| hasher.hash_one(slots.row(*slot).run));
        if let Some(sorted) = self.sorted_ids.get_mut() {
            sorted.insert(run, slot);
        }
        self.link(slot);
        self.index(slot, summary);
    }

    fn sorted_ids(&self) -> &BTreeMap<RunId, SlotId> {
        self.sorted_ids.get_or_init(|| {
            let slots = self.all.descending(&self.slots, Selection::all(Mask::ANY));
            slots.map(|slot| (self.slots.row(slot).run, slot)).collect()
        })
    }

    /// Adds a slot, whose row is up to date, to the indexes that depend on its summary.
    fn index(&mut self, slot: SlotId, summary: &Summary) {
        self.waits.insert(&self.slots, slot, &summary.waits);
        self.usages.set(slot, &summary.usage);
        self.usages.set_version(slot, summary.code_version.as_ref());
        if !summary.is_certain {
            self.in_doubt.insert(&self.slots, slot);
        }
    }

    /// Removes a slot from the indexes that depend on its summary. Call this before its row changes.
    fn unindex(&mut self, slot: SlotId) {
        self.waits.remove(&self.slots, slot);
        if !self.slots.row(slot).is_certain {
            self.in_doubt.remove(&self.slots, slot);
        }
    }

    /// Adds a slot to the order of all runs and to those of its labels.
    fn link(&mut self, slot: SlotId) {
        self.all.insert(&self.slots, slot);
        let set = self.slots.row(slot).labels;
        self.labels
            .each_order(set, |order| order.insert(&self.slots, slot));
    }

    /// Removes a slot from the order of all runs and from the orders of its labels.
    fn unlink(&mut self, slot: SlotId) {
        self.all.remove(&self.slots, slot);
        let set = self.slots.row(slot).labels;
        self.labels
            .each_order(set, |order| order.remove(&self.slots, slot));
    }

    fn recount(&mut self, slot: SlotId, before: RunStatus, after: RunStatus) {
        self.all.recount(&self.slots, slot, before, after);
        let set = self.slots.row(slot).labels;
        self.labels
            .each_order(set, |order| order.recount(&self.slots, slot, before, after));
    }
}

/// The part of the hash table for a hash. It is chosen by the bits that the table itself is least likely to use.
fn part(hash: u64) -> usize {
    (hash >> 48) as usize % PARTS
}

#[cfg(test)]
mod tests;
