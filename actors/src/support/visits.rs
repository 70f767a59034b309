//! A timetable of runs that a background job is to look at. It is only in memory.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

use crane_core::{RunId, Timestamp};
use tokio::sync::Notify;

/// When each run is next looked at, and how many visits it has had.
#[derive(Debug, Default)]
pub(crate) struct Visits {
    planned: Mutex<Planned>,
    /// Notified when a visit was added, the node's shards have changed, or the node stops.
    pub(crate) changed: Notify,
}

#[derive(Debug, Default)]
struct Planned {
    by_run: BTreeMap<RunId, (Timestamp, u32)>,
    by_time: BTreeSet<(Timestamp, RunId)>,
}

impl Visits {
    /// Plans a visit that follows `before` others, unless an earlier one is planned.
    pub(crate) fn plan(&self, run: RunId, at: Timestamp, before: u32) {
        let mut planned = self.lock();
        if let Some((other, _)) = planned.by_run.get(&run).copied() {
            if other <= at {
                return;
            }
            planned.by_time.remove(&(other, run));
        }
        planned.by_run.insert(run, (at, before));
        planned.by_time.insert((at, run));
        self.changed.notify_one();
    }

    /// The time of the next visit.
    pub(crate) fn next(&self) -> Option<Timestamp> {
        self.lock().by_time.first().map(|(at, _)| *at)
    }

    /// Takes out a visit that is due, with the number of those before it.
    pub(crate) fn take_due(&self, now: Timestamp) -> Option<(RunId, u32)> {
        let mut planned = self.lock();
        planned.by_time.first().filter(|(at, _)| *at <= now)?;
        let (_, run) = planned.by_time.pop_first()?;
        let (_, before) = planned.by_run.remove(&run)?;
        Some((run, before))
    }

    fn lock(&self) -> MutexGuard<'_, Planned> {
        self.planned.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
