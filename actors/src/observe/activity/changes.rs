//! A change feed of this node's runs. It lists each changed run once, in the order of their latest changes.
//!
//! A reader keeps a position in the feed, and has no queue of its own. While nobody reads, a change costs one atomic
//! load.

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Mutex, PoisonError};

use crane_core::{RunId, Timestamp, limits};
use serde::{Deserialize, Serialize};

/// The runs that have changed lately.
#[derive(Debug, Default)]
pub struct ChangeLog {
    /// Until when changes are noted.
    until: AtomicI64,
    recent: Mutex<Recent>,
}

#[derive(Debug, Default)]
struct Recent {
    runs: BTreeMap<i64, RunId>,
    positions: HashMap<RunId, i64>,
    /// All changes after this position are known.
    floor: i64,
    last: i64,
}

/// The runs that have changed after a position.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangedRuns {
    /// The first of them.
    pub runs: Vec<RunId>,
    /// Where to continue.
    pub position: i64,
    /// Whether the changes after that position are unknown; the reader continues from now.
    pub has_gap: bool,
}

impl ChangeLog {
    pub(crate) fn note(&self, run: RunId, at: Timestamp) {
        if at.0 > self.until.load(Ordering::SeqCst) {
            return;
        }
        let recent = &mut *self.recent.lock().unwrap_or_else(PoisonError::into_inner);
        recent.last += 1;
        if let Some(earlier) = recent.positions.insert(run, recent.last) {
            recent.runs.remove(&earlier);
        }
        recent.runs.insert(recent.last, run);
        if recent.runs.len() > limits::CHANGED_RUNS
            && let Some((position, oldest)) = recent.runs.pop_first()
        {
            recent.positions.remove(&oldest);
            recent.floor = position;
        }
    }

    /// The changes after a position. From now on changes are noted for [`limits::CHANGES_KEPT`].
    pub fn read(&self, after: Option<i64>, now: Timestamp) -> ChangedRuns {
        let mut recent = self.recent.lock().unwrap_or_else(PoisonError::into_inner);
        if self
            .until
            .fetch_max(now.after(limits::CHANGES_KEPT).0, Ordering::SeqCst)
            < now.0
        {
            // Positions start from the current time, so that a position from an earlier process counts as too old as
            // well.
            let floor = now.0.max(recent.last + 1);
            *recent = Recent {
                floor,
                last: floor,
                ..Recent::default()
            };
        }
        let Some(after) = after.filter(|after| (recent.floor..=recent.last).contains(after)) else {
            return ChangedRuns {
                runs: Vec::new(),
                position: recent.last,
                has_gap: true,
            };
        };
        let batch = recent.runs.range(after + 1..).take(limits::CHANGE_BATCH);
        let (positions, runs): (Vec<i64>, _) = batch.unzip();
        ChangedRuns {
            runs,
            position: positions.last().copied().unwrap_or(after),
            has_gap: false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Timestamp = Timestamp(1_000);

    fn run(number: usize) -> RunId {
        RunId::from_time(number as u64, [0; 10])
    }

    #[test]
    fn notes_each_run_once_and_only_while_somebody_reads() {
        let log = ChangeLog::default();
        log.note(run(9), NOW);
        assert!(log.recent.lock().unwrap().runs.is_empty());
        let start = log.read(None, NOW).position;
        for number in [1, 2, 1] {
            log.note(run(number), NOW);
        }
        let read = log.read(Some(start), NOW);
        assert_eq!((read.runs, read.has_gap), (vec![run(2), run(1)], false));
        assert!(log.read(Some(read.position), NOW).runs.is_empty());
        assert!(
            log.read(Some(read.position), NOW.after(limits::CHANGES_KEPT * 2))
                .has_gap
        );
    }

    #[test]
    fn reports_a_gap_to_a_reader_that_is_too_far_behind() {
        let log = ChangeLog::default();
        let start = log.read(None, NOW).position;
        (0..=limits::CHANGED_RUNS).for_each(|number| log.note(run(number), NOW));
        assert!(log.read(Some(start), NOW).has_gap);
        assert_eq!(
            log.read(Some(start + 1), NOW).runs.len(),
            limits::CHANGE_BATCH
        );
    }
}
