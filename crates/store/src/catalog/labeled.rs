//! Finds the runs that carry any of several labels. Erasure uses this to find the runs that it must remove. Each label
//! has an *order*, a sorted list of its runs, which are given as *slots*, the numbers of their rows in the catalog.

use std::slice;

use super::Catalog;
use super::order::{Mask, Selection};
use crate::lineage::PARENT;
use crate::{LabelQuery, LabeledRun};

impl Catalog {
    /// The runs that `query` asks for.
    pub fn labeled(&self, query: &LabelQuery) -> Vec<LabeledRun> {
        let selection = Selection::all(match query.is_unfinished {
            true => Mask::UNFINISHED,
            false => Mask::ANY,
        });
        let labels = query.labels.iter();
        let ids = labels.filter_map(|label| self.labels.ids(slice::from_ref(label))?.pop());
        let slots = ids.flat_map(|id| self.labels.order(id).descending(&self.slots, selection));
        let found = slots.take(query.limit).map(|slot| {
            let row = self.slots.row(slot);
            let parent = self.labels.of(row.labels).remove(PARENT);
            LabeledRun {
                run: row.run,
                status: row.status,
                parent: parent.and_then(|parent| parent.parse().ok()),
            }
        });
        found.collect()
    }
}
