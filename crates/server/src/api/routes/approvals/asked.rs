//! Caches which approver groups each run is waiting for. An approver's list of approvals (the *inbox*) then need not
//! read the runs of other groups on every poll.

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

/// This node's cache of the groups that each run asks. It only saves reads, and never decides that an approval is
/// shown.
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
        // Clearing the full cache is the only way in which runs that stopped waiting are removed.
        if runs.len() >= limits::KEPT_ASKING_RUNS {
            runs.clear();
        }
        runs.insert((run.created_at, run.id), Asked { seq, groups });
    }
}
