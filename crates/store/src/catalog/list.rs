//! Pages of runs.
//!
//! The rarest criterion of a filter, a label or what runs wait for, gives the runs that are looked at; the
//! others are compared run by run. With only one no single run is looked at, but for those of the page.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::Catalog;
use super::labels::LabelId;
use super::order::{Mask, Order, Selection};
use super::slots::{Row, SlotId};
use crate::waits::WaitKinds;
use crate::{Filter, Listing, Page, id_prefix};

/// What is compared run by run.
#[derive(Clone, Copy, Default)]
struct Rest<'a> {
    labels: &'a [LabelId],
    /// A wait of one of these kinds; without any the run need not wait.
    waits: WaitKinds,
}

impl Catalog {
    /// A page of the runs that match `filter`, ordered by (created_at, run_id) descending, and how
    /// many match in all.
    pub fn list(&self, filter: &Filter, page: Page) -> Listing {
        let (mask, selection) = (Mask::of(&filter.statuses), Selection::of(filter));
        let Some(mut labels) = self.labels.ids(&filter.stored_labels()) else {
            return Listing::default();
        };
        labels.sort_by_key(|label| self.labels.order(*label).count(mask));
        let rarest = labels.first().map(|label| self.labels.order(*label));
        let waits = WaitKinds::of(filter.waits.iter().copied());
        let waiting = self.waits.orders(waits);
        let counts = waiting.iter().map(|order| order.count(mask));
        let all_waiting: usize = counts.sum();
        let (total, slots) = match rarest {
            _ if filter.id_prefix.is_some() => {
                let labels = &labels[..];
                self.select_by_id(filter, Rest { labels, waits }, page)
            }
            _ if filter.in_doubt => {
                let labels = &labels[..];
                self.select(&self.in_doubt, selection, Rest { labels, waits }, page)
            }
            Some(order) if filter.waits.is_empty() || order.count(mask) < all_waiting => {
                let labels = &labels[1..];
                self.select(order, selection, Rest { labels, waits }, page)
            }
            None if filter.waits.is_empty() => {
                self.select(&self.all, selection, Rest::default(), page)
            }
            _ => self.select_each(&waiting, selection, &labels, page),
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
        if rest.labels.is_empty() && rest.waits.is_empty() {
            let total = order.count_within(&self.slots, selection);
            return (total, order.page(&self.slots, selection, page));
        }
        let (mut total, mut skipped) = (0, 0);
        let mut hits = Vec::new();
        for slot in order.descending(&self.slots, selection) {
            let row = self.slots.row(slot);
            if !self.meets(row, rest) {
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

    fn meets(&self, row: &Row, rest: Rest<'_>) -> bool {
        let has_waits = rest.waits.is_empty() || rest.waits.meets(row.waits);
        has_waits && self.labels.has_all(row.labels, rest.labels)
    }

    /// How many of the runs with the filter's id prefix match, and a page of them.
    fn select_by_id(&self, filter: &Filter, rest: Rest<'_>, page: Page) -> (usize, Vec<SlotId>) {
        let Some(ids) = filter.id_prefix.as_deref().and_then(id_prefix::range) else {
            return (0, Vec::new());
        };
        let selection = Selection::of(filter);
        let wanted = page.offset.saturating_add(page.limit);
        let (mut total, mut newest) = (0, BinaryHeap::new());
        // Ids that sort by time come newest first, so that few of them change the heap.
        for (_, &slot) in self.sorted_ids().range(ids).rev() {
            let row = self.slots.row(slot);
            let is_excluded = filter.in_doubt && row.is_certain;
            if is_excluded || !selection.has(&self.slots, slot) || !self.meets(row, rest) {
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

    /// As [`Self::select`], of several orders that have no run in common.
    fn select_each(
        &self,
        orders: &[&Order],
        selection: Selection,
        labels: &[LabelId],
        page: Page,
    ) -> (usize, Vec<SlotId>) {
        let rest = Rest {
            labels,
            ..Rest::default()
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
