//! Lists the runs that match a filter, a page at a time, from the in-memory catalog. A *slot* is the number of a run's
//! row in the catalog, and each index is an *order*, a list of slots sorted by creation time.
//!
//! The most selective indexed criterion of the filter, a label or the kinds of waits, supplies the candidates. The
//! other criteria are checked run by run. If none is left to check, the index's counts give the total, and only the
//! runs on the page are read.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use crane_core::RunId;

use super::Catalog;
use super::labels::LabelId;
use super::order::{Mask, Order, Selection};
use super::slots::SlotId;
use crate::waits::WaitKinds;
use crate::{Filter, Listing, Page, id_prefix};

/// The remaining criteria of a filter, which are checked run by run.
#[derive(Clone, Copy)]
pub(super) struct Rest<'a> {
    labels: &'a [LabelId],
    /// The run must have a wait of one of these kinds. If the set is empty, any run matches.
    waits: WaitKinds,
    plan: Option<&'a str>,
    code_version: Option<&'a str>,
}

impl<'a> Rest<'a> {
    /// All such criteria of `filter`. `labels` are the ids of its labels.
    pub(super) fn of(filter: &'a Filter, labels: &'a [LabelId]) -> Self {
        Self {
            labels,
            waits: WaitKinds::of(filter.waits.iter().copied()),
            plan: filter.plan.as_deref(),
            code_version: filter.code_version.as_deref(),
        }
    }

    fn is_empty(self) -> bool {
        self.labels.is_empty()
            && self.waits.is_empty()
            && self.plan.is_none()
            && self.code_version.is_none()
    }
}

impl Catalog {
    /// A page of the runs that match `filter`, ordered by (created_at, run_id) descending, and how
    /// many match in all. The catalog knows no scores, so no run meets a condition on them.
    pub fn list(&self, filter: &Filter, page: Page) -> Listing {
        self.list_scored(filter, &[], page)
    }

    /// A page of the runs that match `filter`, as `list` returns it. If the filter has conditions on scores, `scored`
    /// are the runs that meet them.
    pub(crate) fn list_scored(&self, filter: &Filter, scored: &[RunId], page: Page) -> Listing {
        let (mask, selection) = (Mask::of(&filter.statuses), Selection::of(filter));
        let Some(mut labels) = self.labels.ids(&filter.stored_labels()) else {
            return Listing::default();
        };
        labels.sort_by_key(|label| self.labels.order(*label).count(mask));
        let rarest = labels.first().map(|label| self.labels.order(*label));
        let rest = Rest::of(filter, &labels);
        let waiting = self.waits.orders(rest.waits);
        let counts = waiting.iter().map(|order| order.count(mask));
        let all_waiting: usize = counts.sum();
        let ids = filter.id_prefix.as_deref().map(id_prefix::range);
        let (total, slots) = match (rarest, ids) {
            (_, Some(None)) => (0, Vec::new()),
            (_, ids) if !filter.scores.is_empty() => {
                let ids = ids.flatten();
                let has_prefix = |run: &&RunId| ids.as_ref().is_none_or(|ids| ids.contains(*run));
                let slots = scored
                    .iter()
                    .filter(has_prefix)
                    .filter_map(|run| self.find(*run));
                self.select_among(slots, filter, rest, page)
            }
            (_, Some(Some(ids))) => {
                // Ids that sort by time come newest first, so that few of them change the heap.
                let slots = self.sorted_ids().range(ids).rev().map(|(_, slot)| *slot);
                self.select_among(slots, filter, rest, page)
            }
            _ if filter.in_doubt => self.select(&self.in_doubt, selection, rest, page),
            (Some(order), None) if filter.waits.is_empty() || order.count(mask) < all_waiting => {
                let labels = &labels[1..];
                self.select(order, selection, Rest { labels, ..rest }, page)
            }
            (None, None) if filter.waits.is_empty() => {
                self.select(&self.all, selection, rest, page)
            }
            _ => self.select_each(&waiting, selection, rest, page),
        };
        let run = |slot: SlotId| (self.slots.row(slot).run, self.summary(slot));
        Listing {
            total,
            runs: slots.into_iter().map(run).collect(),
        }
    }

    /// How many runs of an order match, and a page of them.
    fn select(
        &self,
        order: &Order,
        selection: Selection,
        rest: Rest<'_>,
        page: Page,
    ) -> (usize, Vec<SlotId>) {
        if rest.is_empty() {
            let total = order.count_within(&self.slots, selection);
            return (total, order.page(&self.slots, selection, page));
        }
        let (mut total, mut skipped) = (0, 0);
        let mut hits = Vec::new();
        for slot in order.descending(&self.slots, selection) {
            let row = self.slots.row(slot);
            if !self.meets(slot, rest) {
                continue;
            }
            total += 1;
            if page.before.is_some_and(|before| row.key() >= before) {
                continue;
            }
            if skipped < page.offset {
                skipped += 1;
            } else if hits.len() < page.limit {
                hits.push(slot);
            }
        }
        (total, hits)
    }

    pub(super) fn meets(&self, slot: SlotId, rest: Rest<'_>) -> bool {
        let row = self.slots.row(slot);
        let has_waits = rest.waits.is_empty() || rest.waits.meets(row.waits);
        let has_plan = rest.plan.is_none() || rest.plan == self.usages.of(slot).plan.as_deref();
        let has_version = (rest.code_version).is_none_or(|wanted| {
            self.usages
                .version(slot)
                .is_some_and(|own| **own == *wanted)
        });
        has_waits && has_plan && has_version && self.labels.has_all(row.labels, rest.labels)
    }

    /// How many of these runs match, and a page of them.
    fn select_among(
        &self,
        slots: impl Iterator<Item = SlotId>,
        filter: &Filter,
        rest: Rest<'_>,
        page: Page,
    ) -> (usize, Vec<SlotId>) {
        let selection = Selection::of(filter);
        let wanted = page.offset.saturating_add(page.limit);
        let (mut total, mut newest) = (0, BinaryHeap::new());
        for slot in slots {
            let row = self.slots.row(slot);
            let is_excluded = filter.in_doubt && row.is_certain;
            if is_excluded || !selection.has(&self.slots, slot) || !self.meets(slot, rest) {
                continue;
            }
            total += 1;
            if page.before.is_some_and(|before| row.key() >= before) {
                continue;
            }
            let hit = Reverse((row.key(), slot));
            if newest.len() < wanted {
                newest.push(hit);
            } else if let Some(mut oldest) = newest.peek_mut().filter(|oldest| hit < **oldest) {
                *oldest = hit;
            }
        }
        let hits = newest.into_sorted_vec().into_iter().skip(page.offset);
        (total, hits.map(|Reverse((_, slot))| slot).collect())
    }

    /// Like [`Self::select`], but merges several orders that have no run in common.
    fn select_each(
        &self,
        orders: &[&Order],
        selection: Selection,
        rest: Rest<'_>,
        page: Page,
    ) -> (usize, Vec<SlotId>) {
        let rest = Rest {
            waits: WaitKinds::default(),
            ..rest
        };
        let top = Page {
            offset: 0,
            limit: page.offset.saturating_add(page.limit),
            ..page
        };
        let (mut total, mut hits) = (0, Vec::new());
        for order in orders {
            let (count, slots) = self.select(order, selection, rest, top);
            total += count;
            hits.extend(slots);
        }
        hits.sort_unstable_by_key(|slot| Reverse(self.slots.row(*slot).key()));
        let hits = hits.into_iter().skip(page.offset).take(page.limit);
        (total, hits.collect())
    }
}
