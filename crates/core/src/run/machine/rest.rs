//! Whether a run is busy or idle (at *rest*), and when an idle run must be woken. An idle run gives up its actor, and
//! its slot among the node's active runs.
//!
//! The `agenda` lists steps by what happens to them next: `ready` calls can start, and `unsettled` steps can advance
//! without a command. A *part* is a list of steps that was added together, and part 0 is the run's top level. A *look*
//! is a poll for a thread's new messages.

use crate::ids::{PartIndex, StepIndex};
use crate::run::{Phase, Run};
use crate::time::Timestamp;

/// What a run waits for. One that rests needs neither an actor nor a slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rest {
    /// Something runs, or could start.
    Busy,
    /// Nothing happens before this time, unless a user asks for something.
    Until(Timestamp),
    /// Nothing happens before somebody asks for something.
    UntilTold,
}

impl Run {
    /// What the run waits for.
    pub fn rest(&self) -> Rest {
        // What continues outside the node needs no actor here.
        let is_outside =
            self.facts.calls.running == self.facts.calls.outside + self.facts.calls.queued;
        let is_settled = self.facts.agenda.ready.is_empty()
            && self.facts.agenda.unsettled.is_empty()
            && !self.may_get_room();
        let has_work =
            self.part(PartIndex(0)).open > 0 || self.facts.children.are_open() || self.is_undoing();
        let awaits_children =
            self.facts.children.are_open() && self.facts.agenda.unsettled.is_empty();
        let awaits_outcome =
            || self.calls_in_doubt().next().is_some() && self.facts.agenda.unsettled.is_empty();
        let asleep = || self.wake_at().map_or(Rest::UntilTold, Rest::Until);
        match self.phase {
            _ if self.is_queued() => Rest::UntilTold,
            Phase::Pending | Phase::Running if self.was_never_due() => asleep(),
            Phase::Running if self.live.requests.need_actor() || self.live.rehearsal.is_some() => {
                Rest::Busy
            }
            Phase::Running if is_outside && (self.is_paused() || is_settled && has_work) => {
                asleep()
            }
            Phase::Failing
                if is_outside
                    && (self.facts.calls.running > 0 || awaits_children || awaits_outcome()) =>
            {
                asleep()
            }
            // Its children may need its slot to undo their steps.
            Phase::Cancelling if self.facts.calls.running == 0 && awaits_children => asleep(),
            Phase::Empty | Phase::Pending | Phase::Running | Phase::Failing | Phase::Cancelling => {
                Rest::Busy
            }
            Phase::Completed | Phase::Failed | Phase::Cancelled => Rest::UntilTold,
        }
    }

    /// When the earliest timer of the run is due; `None` when nothing waits.
    pub fn wake_at(&self) -> Option<Timestamp> {
        let retry = self
            .facts
            .agenda
            .timers
            .first()
            .filter(|_| !self.is_paused())
            .map(|(at, _)| *at);
        retry
            .into_iter()
            .chain(self.next_deadline())
            .chain(self.delayed_until())
            .chain(self.live.check_children_at)
            .chain(self.live.requests.due)
            .chain(self.next_looks())
            .min()
    }

    /// When the time of a step or of a budget is over next.
    pub(super) fn next_deadline(&self) -> Option<Timestamp> {
        if self.is_kept_back() {
            return None;
        }
        let of_step = self.first_deadline().map(|(at, _)| at);
        of_step
            .into_iter()
            .chain(self.time_limit().map(|(at, _)| at))
            .min()
    }

    /// Whether nothing new may begin in the part of this step, for good or during a pause.
    pub fn is_given_up(&self, step: StepIndex) -> bool {
        self.part_of(step).is_stopped || self.is_paused()
    }
}
