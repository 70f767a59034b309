//! The timers of a shard's runs: absolute times in UTC, one alarm for the earliest.

use std::collections::{BTreeSet, HashMap};

use crate::mail::shards::ShardMsg;
use crate::observe::mailbox::{Mail, Mailbox};
use crate::support::clock::Clock;
use crane_core::tenant::Share;
use crane_core::{RunId, Timestamp};

/// At most one timer a run.
#[derive(Debug, Default)]
pub(super) struct Timers {
    by_time: BTreeSet<(Timestamp, RunId)>,
    /// Each run's time, and the tenant and priority under which it will queue for a slot.
    by_run: HashMap<RunId, (Timestamp, Share)>,
    alarm: Option<(Timestamp, tokio::task::AbortHandle)>,
}

impl Timers {
    pub(super) fn set(&mut self, run: RunId, at: Timestamp, share: Share) {
        self.clear(run);
        self.by_time.insert((at, run));
        self.by_run.insert(run, (at, share));
    }

    pub(super) fn clear(&mut self, run: RunId) -> Option<Share> {
        let (at, share) = self.by_run.remove(&run)?;
        self.by_time.remove(&(at, run));
        Some(share)
    }

    /// Forgets the timers of all runs for which `leaves` is true. The alarm may ring for nothing.
    pub(super) fn clear_all(&mut self, leaves: impl Fn(RunId) -> bool) {
        let by_time = &mut self.by_time;
        self.by_run.retain(|run, (at, _)| {
            let leaves = leaves(*run);
            if leaves {
                by_time.remove(&(*at, *run));
            }
            !leaves
        });
    }

    pub(super) fn contains(&self, run: RunId) -> bool {
        self.by_run.contains_key(&run)
    }

    /// Takes out the runs whose time has come.
    pub(super) fn due(&mut self, now: Timestamp) -> Vec<(RunId, Share)> {
        let mut due = Vec::new();
        while let Some((at, run)) = self.by_time.first().copied() {
            if at > now {
                break;
            }
            due.push((run, self.clear(run).unwrap_or_default()));
        }
        self.alarm = None;
        due
    }

    /// Sets the alarm to the earliest timer. The time of day may jump, so the shard looks at
    /// the clock again when it rings.
    pub(super) fn arm(&mut self, me: &Mailbox<ShardMsg>, clock: &Clock) {
        let Some((at, _)) = self.by_time.first().copied() else {
            return;
        };
        if let Some((armed, alarm)) = &self.alarm {
            if *armed <= at {
                return;
            }
            alarm.abort();
        }
        // A millisecond more than needed, so that the timer is due when the alarm rings.
        let due = at.after(std::time::Duration::from_millis(1));
        let (clock, shard) = (clock.clone(), me.actor().clone());
        let timer = ractor::concurrency::spawn(async move {
            clock.sleep_until(due).await;
            // The shard may have stopped.
            let _ = shard.send_message(Mail::uncounted(ShardMsg::TimersDue));
        });
        self.alarm = Some((at, timer.abort_handle()));
    }
}
