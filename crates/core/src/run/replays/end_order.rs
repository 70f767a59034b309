//! The order in which a workflow's function saw its calls end in the run that is replayed (the *source*).
//!
//! A function that races two calls takes another path if the other one ends first. In a replay, copied results are
//! there at once, while others take time. So the replay hides each result until those before it in the source's order
//! have arrived. `workflow/fold/end_order.rs` decides when to show the next ones.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::ids::Seq;

/// The ends of one function's calls, and how many of them the function of the replay may see.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::run) struct EndOrder {
    /// The ids of the calls, in the order of their ends. A call that is replayed in turn also has an earlier place,
    /// from which on the ends wait for it (see `fork/replay/races.rs`).
    ids: Vec<Arc<str>>,
    /// The last position of each id in `ids`.
    ranks: BTreeMap<Arc<str>, usize>,
    /// How many of these ends are visible.
    shown: usize,
}

/// Which of the hidden ends a function gets.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::run) enum Reveal {
    /// The ends that are next in the source's order.
    Due,
    /// The ends before the first call that goes on without the function.
    UpToOpenCall,
    /// All ends, and each further one as soon as it comes.
    All,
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

    /// Whether the order has earlier places. One that an earlier release has stored has none, and keeps its rules: a
    /// suspension reveals all ends, and the end of an unlisted call is never hidden.
    pub(in crate::run) fn is_strict(&self) -> bool {
        self.ranks.len() < self.ids.len()
    }

    /// The position of a call's end in the order that the function sees; `None` while that end is hidden. `ended` is
    /// the number of the event that ended the call in the replay.
    pub(in crate::run) fn position(&self, id: &str, ended: Seq) -> Option<Seq> {
        match self.ranks.get(id) {
            Some(rank) => (*rank < self.shown).then_some(Seq(*rank as u64 + 1)),
            None => self.position_of_unlisted(ended),
        }
    }

    /// The position of an end that the source did not see; `None` while it is hidden. Such ends follow all others.
    pub(in crate::run) fn position_of_unlisted(&self, ended: Seq) -> Option<Seq> {
        let is_shown = !self.is_strict() || self.shown == self.ids.len();
        is_shown.then_some(Seq(ended.0 + self.ids.len() as u64))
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
