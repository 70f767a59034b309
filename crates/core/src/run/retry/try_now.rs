//! An operator ends the pause before the next attempt of a call. The attempt then starts like any other that is due.

use crate::event::Event;
use crate::ids::{Address, StepIndex};
use crate::run::{Decision, Phase, Rejected, Run, StepState};
use crate::time::Timestamp;

impl Run {
    /// Makes the next attempt of this step due, unless it is due already; with an empty address, that of every step. A
    /// function that is held or suspended runs again.
    pub(in crate::run) fn try_now(
        &self,
        address: &Address,
        now: Timestamp,
        decision: &mut Decision,
    ) -> Result<(), Rejected> {
        let name = || address.to_string();
        let steps = match self.find(address.as_str()) {
            Some(step) => {
                let step = self.code_of(step).unwrap_or(step);
                let waits = self.is_resting_code(step)
                    || self
                        .step(step)
                        .is_some_and(|state| state.retry_at().is_some());
                Vec::from_iter(waits.then_some(step))
            }
            None if address.as_str().is_empty() => {
                let agenda = &self.facts.agenda;
                let held = agenda
                    .held
                    .iter()
                    .filter(|step| self.divergence(**step).is_some());
                Vec::from_iter(
                    agenda
                        .timers
                        .iter()
                        .map(|(_, step)| step)
                        .chain(held)
                        .copied(),
                )
            }
            None => return Err(Rejected::NoSuchStep(name())),
        };
        if steps.is_empty() || self.phase != Phase::Running {
            return Err(match address.as_str() {
                "" => Rejected::NoTimer,
                _ => Rejected::NoNextAttempt(name()),
            });
        } else if self.is_paused() {
            return Err(Rejected::Paused);
        }
        let is_early = |step: &StepIndex| {
            self.step(*step)
                .and_then(StepState::retry_at)
                .is_none_or(|due| due > now)
        };
        let early = steps.into_iter().filter(is_early);
        decision
            .events
            .extend(early.map(|step| self.about(step, Event::StepRetryRequested)));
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
