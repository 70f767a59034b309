//! Remembers which groups each run asks, so that an inbox need not read the runs of other groups with every poll.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crane_core::{Run, Seq, limits};
use crane_store::Position;

/// The groups that the open approvals of a run name, as of one event.
#[derive(Debug)]
struct Asked {
    seq: Seq,
    groups: Vec<Arc<str>>,
}

/// What the searches of this node have found. It only spares reads, and never shows an approval to anybody.
#[derive(Debug, Default)]
pub(in crate::api) struct AskedGroups(Mutex<BTreeMap<Position, Asked>>);

impl AskedGroups {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<Position, Asked>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// False only if the run is known to ask none of these groups as of the event `seq`.
    pub(super) fn may_ask(&self, run: Position, seq: Seq, groups: &[Arc<str>]) -> bool {
        self.lock().get(&run).is_none_or(|asked| {
            asked.seq != seq || asked.groups.iter().any(|group| groups.contains(group))
        })
    }

    /// Remembers a run whose events are all durable.
    pub(super) fn note(&self, run: &Run) {
        let approvers = run.open_waits().filter_map(|(step, _)| run.approvers(step));
        let groups = BTreeSet::from_iter(approvers.flat_map(|it| it.groups.iter().cloned()));
        let (seq, groups) = (run.seq, Vec::from_iter(groups));
        let mut runs = self.lock();
        // Nothing else removes the runs that have stopped waiting.
        if runs.len() >= limits::KEPT_ASKING_RUNS {
            runs.clear();
        }
        runs.insert((run.created_at, run.id), Asked { seq, groups });
    }
}
