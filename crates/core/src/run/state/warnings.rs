//! The bounded list of a run's warnings, in which repeats of one warning are merged and counted.

use std::collections::BTreeMap;

use super::storage::Unused;
use crate::ids::{Attempt, Seq, StepIndex};
use crate::limits::WARNINGS;
use crate::warning::Warning;

/// The warnings of a run, including those from before it was retried.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::run) struct Warnings {
    /// The warnings, each with the event that added it, oldest first.
    pub(in crate::run) list: Vec<(Seq, Warning)>,
    /// For each workflow function, the attempt and the number of its last message (*entry*) that brought warnings, so
    /// that a resent message is not counted twice.
    pub(in crate::run) entries: BTreeMap<StepIndex, (Attempt, u64)>,
    /// The total size of the warnings' events, in bytes, which has a limit of its own.
    pub(in crate::run) bytes: usize,
}

impl Unused for Warnings {
    fn unused() -> &'static Self {
        static UNUSED: Warnings = Warnings {
            list: Vec::new(),
            entries: BTreeMap::new(),
            bytes: 0,
        };
        &UNUSED
    }
}

impl Warnings {
    /// Whether the list already has a warning that this one would be merged with.
    pub(in crate::run) fn has(&self, warning: &Warning) -> bool {
        self.list.iter().any(|(_, known)| known.is_like(warning))
    }

    /// Lists a warning or counts it again. Returns false if there is no room for it.
    pub(in crate::run) fn add(&mut self, warning: Warning, seq: Seq) -> bool {
        let mut listed = self.list.iter_mut();
        if let Some((_, known)) = listed.find(|(_, known)| known.is_like(&warning)) {
            known.count = known.count.saturating_add(warning.count);
            return true;
        }
        if self.list.len() >= WARNINGS {
            let Some(position) = self.giving_way_to(&warning) else {
                return false;
            };
            self.list.remove(position);
        }
        self.list.push((seq, warning));
        true
    }

    /// The warning to evict from a full list. The first warning of a kind replaces the latest one of the most frequent
    /// kind, so that no kind can hide another.
    fn giving_way_to(&self, warning: &Warning) -> Option<usize> {
        let count = |warning: &Warning| {
            let listed = self.list.iter();
            listed
                .filter(|(_, known)| known.kind == warning.kind)
                .count()
        };
        // Users already see a warning of this kind, so a further one does not justify evicting anything.
        if count(warning) > 0 {
            return None;
        }
        // Among equal counts, `max` picks the highest position, which is the latest warning. The only warning of a kind
        // is never evicted.
        let counts = self.list.iter().map(|(_, known)| count(known));
        let (most, position) = counts.zip(0..).max()?;
        (most > 1).then_some(position)
    }
}
