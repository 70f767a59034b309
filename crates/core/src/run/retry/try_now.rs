//! Lets an operator end the pause before the next attempt of a call, for example because a broken service is fixed and
//! the backoff has an hour left. The attempt then starts like any other that is due.
//!
//! The operator's command `try-now` also ends two other waits. A workflow's function runs again if it is *held* for a
//! person because its replay did not match, or *suspended* while it waits for its calls. A call in doubt is looked up at
//! once, by its `reconcile` function.

use crate::event::Event;
use crate::ids::{Address, StepIndex};
use crate::run::machine::context::Context;
use crate::run::{Phase, Rejected, Run, StepState};
use crate::time::Timestamp;

impl Run {
    /// Makes the next attempt of this step due, unless it is due already. A function that is held or suspended runs
    /// again.
    pub(in crate::run) fn try_now(
        &self,
        cx: &mut Context<'_>,
        address: &Address,
    ) -> Result<(), Rejected> {
        let step = self.find(address.as_str());
        let step = step.ok_or_else(|| Rejected::NoSuchStep(address.to_string()))?;
        if self.request_look_ups(cx, [step]) {
            return Ok(());
        }
        // The address of a workflow stands for its function, which is the step that has attempts.
        let step = self.code_of(step).unwrap_or(step);
        let waits =
            self.is_resting_code(step) || self.step(step).and_then(StepState::retry_at).is_some();
        let steps = Vec::from_iter(waits.then_some(step));
        self.request_attempts(cx, steps, Rejected::NoNextAttempt(address.to_string()))
    }

    /// Makes the next attempt due for every step that is between two attempts, and runs every held function again.
    pub(in crate::run) fn try_all_now(&self, cx: &mut Context<'_>) -> Result<(), Rejected> {
        let agenda = &self.facts.agenda;
        let held = agenda
            .held
            .iter()
            .filter(|step| self.divergence(**step).is_some());
        let steps = agenda.timers.iter().map(|(_, step)| step).chain(held);
        let tried = self.request_attempts(cx, steps.copied().collect(), Rejected::NoTimer);
        // The request is refused only if there is neither an attempt nor a look-up to make.
        match self.request_look_ups(cx, self.calls_in_doubt()) {
            true => Ok(()),
            false => tried,
        }
    }

    /// Starts a look-up for each of these calls that has none in progress. Returns whether any can be looked up.
    fn request_look_ups(
        &self,
        cx: &mut Context<'_>,
        steps: impl IntoIterator<Item = StepIndex>,
    ) -> bool {
        let requests = Vec::from_iter(
            steps
                .into_iter()
                .filter_map(|step| Some((step, self.look_up_request(step)?))),
        );
        let idle = requests
            .iter()
            .filter(|(step, _)| self.look_up_in_progress(*step).is_none());
        cx.decision
            .events
            .extend(idle.map(|(_, fact)| fact.clone()));
        !requests.is_empty()
    }

    /// Makes the next attempt of these steps due. Returns the refusal `if_none` if none of them can be tried.
    fn request_attempts(
        &self,
        cx: &mut Context<'_>,
        steps: Vec<StepIndex>,
        if_none: Rejected,
    ) -> Result<(), Rejected> {
        if steps.is_empty() || self.phase != Phase::Running {
            return Err(if_none);
        } else if self.is_paused() {
            return Err(Rejected::Paused);
        }
        let is_early = |step: &StepIndex| {
            self.step(*step)
                .and_then(StepState::retry_at)
                .is_none_or(|due| due > cx.now)
        };
        let early = steps.into_iter().filter(is_early);
        cx.decision
            .events
            .extend(early.map(|step| self.about(step, Event::StepRetryRequested)));
        Ok(())
    }

    /// Folds `step_retry_requested` by moving the step's next attempt to the time `at`.
    pub(in crate::run) fn make_due(&mut self, step: StepIndex, at: Timestamp) {
        if let Some(due) = self.step(step).and_then(StepState::retry_at) {
            self.facts.agenda.timers.remove(&(due, step));
            self.facts.agenda.timers.insert((at, step));
            self.change(step, |state| state.reschedule(|_| at));
        }
    }
}
