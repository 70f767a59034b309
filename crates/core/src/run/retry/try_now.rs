//! An operator ends the pause before the next attempt of a call. The attempt then starts like any other that is due.

use crate::event::Event;
use crate::ids::{Address, StepIndex};
use crate::run::{Decision, Phase, Rejected, Run, StepState};
use crate::time::Timestamp;

impl Run {
    /// Makes the next attempt of this step due, unless it is due already.
    pub(in crate::run) fn try_now(
        &self,
        address: &Address,
        now: Timestamp,
        decision: &mut Decision,
    ) -> Result<(), Rejected> {
        let name = || address.to_string();
        let found = self.find(address.as_str());
        let Some((step, state)) = found.and_then(|step| Some((step, self.step(step)?))) else {
            return Err(Rejected::NoSuchStep(name()));
        };
        match state.retry_at().filter(|_| self.phase == Phase::Running) {
            None => return Err(Rejected::NoNextAttempt(name())),
            Some(_) if self.is_paused() => return Err(Rejected::Paused),
            Some(due) if due <= now => {}
            Some(_) => decision.note(Event::StepRetryRequested.of(step, state.attempt)),
        }
        Ok(())
    }

    /// The fold of `step_retry_requested`.
    pub(in crate::run) fn make_due(&mut self, step: StepIndex, at: Timestamp) {
        if let Some(due) = self.step(step).and_then(StepState::retry_at) {
            self.facts.agenda.timers.remove(&(due, step));
            self.facts.agenda.timers.insert((at, step));
            self.change(step, |state| state.reschedule(|_| at));
        }
    }
}
