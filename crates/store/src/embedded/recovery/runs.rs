//! Adds the *live* runs, which are in a snapshot or in the journal, to the *catalog* (the in-memory index of all runs)
//! during startup. They are added oldest first, so that each goes to the end of the catalog's sorted lists. In any
//! other order, a million runs take seconds.

use crane_core::RunId;

use super::Replay;
use crate::embedded::live::LiveShards;
use crate::embedded::snapshots::Head;

impl Replay {
    /// Adds the runs that have a snapshot, unless the files of ended runs (*history*) have a record that is at least as
    /// new. A `Head` is a snapshot without its events.
    pub(super) fn add_snapshots(&mut self, mut heads: Vec<Head>) {
        heads.sort_unstable_by_key(|head| (head.created_at, head.run));
        self.catalog.reserve(heads.len());
        heads.retain(|head| {
            let in_history = self.catalog.get(head.run);
            match &in_history {
                Some(entry) if entry.summary.seq >= head.live.summary.seq => {
                    self.outdated.push(head.run);
                    return false;
                }
                // Keep the run's location in history for now, since the journal may still discard the snapshot.
                Some(_) => {}
                None => self
                    .catalog
                    .live(head.run, &head.live.summary, head.labels.as_deref()),
            }
            if in_history.is_some() || head.live.summary.status.is_ended() {
                self.changed.push(head.run);
            }
            true
        });
        self.live = LiveShards::new(heads.into_iter().map(|head| (head.run, head.live)));
    }

    /// Brings the catalog up to the end of the journal. Returns the ended runs that are not in history, and the runs
    /// that need a journal segment.
    pub(super) fn finish(&mut self) -> (Vec<RunId>, Vec<(u32, RunId)>) {
        let changed = self
            .changed
            .iter()
            .filter_map(|run| Some((run, self.live.get(*run)?)));
        let mut changed: Vec<_> = changed
            .map(|(run, live)| ((live.summary.created_at, *run), live))
            .collect();
        changed.sort_unstable_by_key(|(position, _)| *position);
        changed.dedup_by_key(|(position, _)| *position);
        let (mut ended, mut dirtied) = (Vec::new(), Vec::new());
        for ((_, run), live) in changed {
            self.catalog.live(run, &live.summary, self.labels.get(&run));
            dirtied.extend(live.oldest().map(|oldest| (oldest, run)));
            if live.summary.status.is_ended() {
                ended.push(run);
            }
        }
        (ended, dirtied)
    }
}
