//! Periodic work that the driver thread does for the local store. It derives the store's time from the voters' clocks,
//! proposes a new retention cutoff (the *horizon*), and flushes the journal when the log is idle. The other nodes'
//! clocks are read from their greetings (*hellos*), in a round called a *survey*.

use std::time::Duration;

use crane_consensus::MemberId;
use crane_core::{Timestamp, limits};
use crane_system::boot_time;
use tokio::sync::oneshot;

use super::Driver;
use crate::embedded::horizon::{self, Wanted};
use crate::replicated::command::Change;
use crate::replicated::protocol::Hello;
use crate::replicated::session::Job;

/// After so long without a command, the journal catches up with the log.
const QUIET: Duration = Duration::from_millis(500);
/// Two clocks agree if they differ by less than this.
const CLOCK_SKEW: Duration = Duration::from_secs(60);
/// The pause between two surveys while the clocks disagree.
const CLOCKS_PAUSE: Duration = Duration::from_secs(10);
/// How often the other members' clocks are read routinely.
const CLOCKS_EVERY: Duration = Duration::from_secs(60);

impl Driver {
    /// Flushes the journal once commands have stopped, so that the directory of an idle node is complete.
    pub(super) fn flush_when_quiet(&mut self) {
        let machine = self.replica.machine();
        if machine.index() != self.last_index {
            (self.last_index, self.upkeep.flush_at) = (machine.index(), Some(self.now + QUIET));
        } else if self
            .upkeep
            .flush_at
            .take_if(|due| *due <= self.now)
            .is_some()
        {
            machine.local.flush_soon();
        }
    }

    /// Proposes the horizon that this node's retention settings call for. The horizon deletes runs on all members, so a
    /// majority must agree with the clock that it was computed from.
    pub(super) fn move_horizon(&mut self) {
        self.retiring.take_if(|outcome| {
            !matches!(outcome.try_recv(), Err(oneshot::error::TryRecvError::Empty))
        });
        let machine = self.replica.machine();
        let wanted = machine.local.wanted_horizon();
        let (asked_at, applied) = (
            wanted.at,
            machine.horizon().map_or(horizon::NONE, Timestamp),
        );
        if wanted.before <= applied || self.leader().is_none() || self.retiring.is_some() {
            return;
        }
        if wanted.before > asked_at.after(CLOCK_SKEW) {
            // A horizon in the future would also delete every run that ended more recently.
            self.shared.notify(
                "retention cannot free space: the oldest part of the history has a run that ended in the future, by a wrong clock",
            );
        } else if self.has_majority_reached(asked_at)
            && let Some(change) = self.retirement(&wanted, applied)
        {
            let (responder, outcome) = oneshot::channel();
            let job = Job::Change(change, responder);
            self.replica.machine_mut().session.push(job);
            self.retiring = Some(outcome);
        } else if self.now >= self.upkeep.clocks_at {
            self.upkeep.clocks_at = self.now + CLOCKS_PAUSE;
            self.survey();
        }
    }

    /// The command that moves the horizon from `applied` as far as it may go. While some member may not support
    /// exempting (*sparing*) runs, the horizon stops at the first run that must be kept.
    fn retirement(&self, wanted: &Wanted, applied: Timestamp) -> Option<Change> {
        let can_spare = |member: MemberId| {
            member == self.replica.identity().member
                || self
                    .peers
                    .get(&member.get())
                    .is_some_and(|peer| peer.spares_runs)
        };
        let has_spared = wanted.unchecked.values().any(|ended| *ended < applied);
        let may_spare = has_spared || self.replica.members().iter().all(|(id, _)| can_spare(id));
        let (Timestamp(before), spared) =
            wanted.sparing(if may_spare { limits::SPARED_RUNS } else { 0 });
        (before > applied.0).then_some(match spared.is_empty() {
            true => Change::Retire { before },
            false => Change::RetireSparing { before, spared },
        })
    }

    /// Proposes a new horizon, as `move_horizon` does, but without a pause before the clocks of the other members are
    /// read again. Returns the horizon that is applied.
    pub(super) fn move_horizon_now(&mut self) -> Timestamp {
        self.upkeep.clocks_at = self.now;
        self.move_horizon();
        let applied = self.replica.machine().horizon();
        applied.map_or(horizon::NONE, Timestamp)
    }

    /// Whether the clocks of most voters have reached `time`, as far as their recent hellos show.
    fn has_majority_reached(&self, time: Timestamp) -> bool {
        let clocks = self.clocks(CLOCK_SKEW).into_iter();
        let reached = clocks.filter(|clock| clock.after(CLOCK_SKEW) >= time);
        2 * reached.count() > self.replica.members().voters().count()
    }

    /// The estimated current times of the voters' clocks, sorted. Clocks that were not read `within` that time are left
    /// out.
    fn clocks(&self, within: Duration) -> Vec<Timestamp> {
        let clock_of = |voter: MemberId| match voter == self.replica.identity().member {
            true => Some(self.shared.machine_now().before(boot_time() - self.now)),
            false => {
                let (clock, read_at) = self.peers.get(&voter.get())?.clock?;
                let age = self.now - read_at;
                (age < within).then(|| clock.after(age))
            }
        };
        let mut clocks = Vec::from_iter(self.replica.members().voters().filter_map(clock_of));
        clocks.sort_unstable();
        clocks
    }

    /// Keeps the store's time between the one that a majority has reached and the one that a majority has not passed.
    /// With all of three voters that is the middle clock, and a single voter never moves it.
    pub(super) fn keep_time(&mut self) {
        let Some(clock) = &self.shared.store_clock else {
            return;
        };
        let clocks = self.clocks(Duration::MAX);
        let majority = self.replica.members().voters().count() / 2 + 1;
        if let Some(spare) = clocks.len().checked_sub(majority) {
            let (earliest, latest) = (clocks[spare], clocks[majority - 1]);
            // Without an earlier reading, nothing tells which of two clocks is right.
            let is_clear = clock.store().is_some() || latest.since(earliest) <= CLOCK_SKEW;
            if is_clear && clock.read(earliest, latest, self.now) {
                // The other clocks may have been set as well.
                self.upkeep.time_at = self.now;
            }
        }
        let may_survey = self.upkeep.survey_at.is_some_and(|due| due <= self.now);
        if may_survey && self.now >= self.upkeep.time_at {
            let pause = if clock.store().is_some() {
                CLOCKS_EVERY
            } else {
                Duration::ZERO
            };
            self.upkeep.time_at = self.now + pause;
            self.survey();
        }
    }

    /// A node that starts takes the store's time from the first member that knows it.
    pub(super) fn learn_time(&mut self, hello: &Hello) {
        if let Some(clock) = &self.shared.store_clock
            && let (None, Some(theirs)) = (clock.store(), hello.store_now.map(Timestamp))
        {
            clock.read(theirs, theirs, self.now);
        }
        self.keep_time();
        if let (false, Some(theirs)) = (self.shared.knows_time(), hello.now)
            && Duration::from_micros(theirs.abs_diff(self.shared.machine_now().0)) > CLOCK_SKEW
        {
            self.shared.notify(&format!(
                "the clocks of this node and of {} differ by more than a minute; waiting until most voters agree on the time",
                hello.node
            ));
        }
    }
}
