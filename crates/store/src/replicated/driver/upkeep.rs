//! What the local store needs of the driver: retention, and a journal that catches up.

use std::time::Duration;

use crane_consensus::MemberId;
use crane_core::Timestamp;
use tokio::sync::oneshot;

use super::Driver;
use crate::embedded::horizon;
use crate::replicated::command::Change;
use crate::replicated::protocol::Hello;
use crate::replicated::session::Job;

/// After so long without a command, the journal catches up with the log.
const QUIET: Duration = Duration::from_millis(500);
/// Clocks that differ by less agree.
const CLOCK_SKEW: Duration = Duration::from_secs(60);
/// The pause between two surveys while the clocks disagree.
const CLOCKS_PAUSE: Duration = Duration::from_secs(10);

impl Driver {
    /// Has the journal catch up once commands have stopped, so that the directory of an idle node is complete.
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

    /// Proposes the horizon that the retention of this node asks for. It removes runs on all members, so a majority
    /// must agree with the clock that it comes from.
    pub(super) fn move_horizon(&mut self) {
        self.retiring.take_if(|outcome| {
            !matches!(outcome.try_recv(), Err(oneshot::error::TryRecvError::Empty))
        });
        let machine = self.replica.machine();
        let (Timestamp(before), asked_at) = machine.local.wanted_horizon();
        let is_due = before > machine.horizon().unwrap_or(horizon::NONE.0);
        if !is_due || self.leader().is_none() || self.retiring.is_some() {
            return;
        }
        if Timestamp(before) > asked_at.after(CLOCK_SKEW) {
            // It would remove every run that has ended since, too.
            self.shared.notify(
                "retention cannot free space: the oldest part of the history has a run that ended in the future, by a wrong clock",
            );
        } else if self.has_majority_reached(asked_at) {
            let (responder, outcome) = oneshot::channel();
            let job = Job::Change(Change::Retire { before }, responder);
            self.replica.machine_mut().session.push(job);
            self.retiring = Some(outcome);
        } else if self.now >= self.upkeep.clocks_at {
            self.upkeep.clocks_at = self.now + CLOCKS_PAUSE;
            self.survey();
        }
    }

    /// The same without a pause before the clocks of the others are read again. Returns the horizon that is applied.
    pub(super) fn move_horizon_now(&mut self) -> Timestamp {
        self.upkeep.clocks_at = self.now;
        self.move_horizon();
        let applied = self.replica.machine().horizon();
        applied.map_or(horizon::NONE, Timestamp)
    }

    /// Whether the clocks of most voters have reached `time`, as far as their recent hellos show.
    fn has_majority_reached(&self, time: Timestamp) -> bool {
        let clock_of = |voter: MemberId| match voter == self.replica.identity().member {
            true => Some((self.shared.options.local.now)()),
            false => {
                let (clock, read_at) = self.peers.get(&voter.get())?.clock?;
                let age = self.now - read_at;
                (age < CLOCK_SKEW).then(|| clock.after(age))
            }
        };
        let voters = || self.replica.members().voters();
        let reached = voters()
            .filter_map(clock_of)
            .filter(|clock| clock.after(CLOCK_SKEW) >= time);
        2 * reached.count() > voters().count()
    }

    pub(super) fn warn_of_clock(&self, hello: &Hello) {
        let mine = (self.shared.options.local.now)().0;
        let skew = Duration::from_micros(hello.now.map_or(0, |theirs| theirs.abs_diff(mine)));
        if skew > CLOCK_SKEW {
            tracing::warn!(
                node = hello.node,
                seconds = skew.as_secs(),
                "the clock of another member differs; synchronize the clocks"
            );
        }
    }
}
