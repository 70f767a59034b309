//! Checks the preconditions of commands: a sender can demand that a command apply only if the run is still in the state
//! that the sender saw. `Certain` demands that no call has an uncertain outcome, and that the run has neither ended nor
//! been reopened (begun a new *round*) since the sender checked. `NoDoubt` demands that no call is in doubt,
//! and `EndedIn` that the run has not been reopened.

use crane_core::run::{Command, Precondition, Rejected};

use super::RunState;
use crate::mail::queued::Queued;

impl RunState {
    /// Refuses those of the first `count` inputs whose preconditions do not hold. The others that have one move to the
    /// front, so that no input of the same turn comes between the check and the command.
    pub(super) fn check_preconditions(&mut self, count: usize) {
        let (mut has_any, mut may_reopen) = (false, false);
        for queued in self.queue.iter_mut().take(count) {
            let Some(precondition) = queued.precondition() else {
                continue;
            };
            let is_for_round = precondition != Precondition::NoDoubt;
            // Only one command for a round is accepted per turn. It may reopen the run, and the sender of a second one
            // has not seen that.
            if precondition.holds_for(&self.run) && !(is_for_round && may_reopen) {
                has_any = true;
                may_reopen |= is_for_round;
                continue;
            }
            // The refused input is replaced with a no-op: a timer that is not due changes nothing.
            let refused = std::mem::replace(queued, Queued::silent(Command::TimerFired));
            let (input, status) = ("this command", self.run.status());
            let conflict = Rejected::WrongStatus { input, status };
            refused.reply.refuse(conflict.into());
        }
        if has_any {
            let rank = |queued: &Queued| match queued.precondition() {
                Some(Precondition::Certain { .. } | Precondition::EndedIn(_)) => 0,
                Some(Precondition::NoDoubt) => 1,
                None => 2,
            };
            self.queue.make_contiguous()[..count].sort_by_key(rank);
        }
    }
}
