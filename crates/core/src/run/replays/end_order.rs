//! The order in which a workflow's function saw its calls end in the run that is replayed (the *source*). A replay
//! shows its function the results in the same order; `workflow/fold/end_order.rs` does that.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::ids::Seq;

/// The ends of one function's calls, and how many of them the function of the replay may see.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::run) struct EndOrder {
    /// The ids of the calls, in the order of their ends.
    ids: Vec<Arc<str>>,
    /// The position of each id in `ids`.
    ranks: BTreeMap<Arc<str>, usize>,
    /// How many of these ends are visible.
    shown: usize,
}

impl EndOrder {
    pub(super) fn new(ids: &[Arc<str>]) -> Self {
        Self {
            ids: ids.to_vec(),
            ranks: ids.iter().cloned().zip(0..).collect(),
            shown: 0,
        }
    }

    /// Whether the source saw this call end.
    pub(in crate::run) fn contains(&self, id: &str) -> bool {
        self.ranks.contains_key(id)
    }

    /// The position at which the function sees the end of a call; `None` while that end is hidden.
    pub(in crate::run) fn position(&self, id: &str, ended: Seq) -> Option<Seq> {
        match self.ranks.get(id) {
            Some(rank) => (*rank < self.shown).then_some(Seq(*rank as u64 + 1)),
            // Other calls follow all calls of the source, in the order in which they ended.
            None => Some(Seq(ended.0 + self.ids.len() as u64)),
        }
    }

    /// The ids of the calls whose ends are still hidden, in order.
    pub(in crate::run) fn hidden(&self) -> impl Iterator<Item = &Arc<str>> {
        self.ids.iter().skip(self.shown)
    }

    /// Makes the next `count` ends visible.
    pub(super) fn show(&mut self, count: usize) {
        self.shown += count;
    }
}
