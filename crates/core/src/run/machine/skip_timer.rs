//! Ends the run's next timer before its time, so that a test need not wait for days. The timeouts of calls and of the
//! run itself are limits, not timers, and are never skipped.
//!
//! Besides sleeps, waits and backoffs, two more things count as timers: the deadline of a call that waits for a
//! thread's messages (`gathering`), and the pause before a call in doubt is looked up with its `reconcile` function
//! (`looks`). A *turn* here is one iteration of an `until` loop.

use super::messages::Rejected;
use crate::event::Event;
use crate::ids::StepIndex;
use crate::plan::{Action, Step};
use crate::run::machine::context::Context;
use crate::run::{Phase, Run, StepStatus};
use crate::tool::ToolError;

impl Run {
    /// Ends the earliest sleep, wait or backoff whose time has not come.
    pub(super) fn skip_timer(&self, cx: &mut Context<'_>) -> Result<(), Rejected> {
        if self.phase != Phase::Running && self.calls_in_doubt().next().is_none() {
            return Err(Rejected::NoTimer);
        }
        if self.is_paused() {
            return Err(Rejected::Paused);
        }
        let agenda = &self.facts.agenda;
        let backoff = agenda.timers.iter().find(|(due, _)| *due > cx.now);
        let wait = agenda.deadlines.iter().find(|(due, step)| {
            *due > cx.now && self.waits_for_time(*step) && !self.stands_still(*step)
        });
        let gathering = self.facts.workflows.inbox.waiting_calls();
        let gathering = gathering.filter_map(|step| Some((self.step(step)?.until?, step)));
        let looks = self
            .calls_in_doubt()
            .filter(|step| self.look_up_in_progress(*step).is_none());
        let looks = looks.filter_map(|step| Some((self.step(step)?.until?, step)));
        let next @ (_, step) = (backoff.into_iter().chain(wait).copied())
            .chain(gathering)
            .filter(|_| self.phase == Phase::Running)
            .chain(looks)
            .min()
            .ok_or(Rejected::NoTimer)?;
        if let Some(request) = self.look_up_request(step) {
            cx.note(request);
            return Ok(());
        }
        // This event makes an attempt due. For a wait it only records the request, since a skipped wait ends with the
        // same events as one that ends on time.
        cx.note(self.about(step, Event::StepRetryRequested));
        if Some(&next) == wait {
            self.time_is_over(cx, step);
        }
        Ok(())
    }

    /// Whether the latest `step_retry_requested` of a step has ended a wait, and not the pause before an attempt.
    pub fn has_skipped_wait(&self, step: StepIndex) -> bool {
        let error = self.step(step).and_then(|state| state.error.as_ref());
        !self.definition(step).is_some_and(Step::is_call)
            || error.is_some_and(ToolError::is_refusal)
    }

    /// Whether the step is a wait, a call that waits for its approval, or a loop between two of its turns.
    pub(in crate::run) fn waits_for_time(&self, step: StepIndex) -> bool {
        // Skipping such a wait would let an operator choose its default answer in place of its approvers.
        if self
            .wait(step)
            .is_some_and(|wait| wait.approvers.is_some() && wait.default.is_some())
        {
            return false;
        }
        let both = self.definition(step).zip(self.step(step));
        self.hold(step).is_some()
            || both.is_some_and(|(definition, state)| {
                matches!(
                    (&definition.action, state.status),
                    (Action::Wait(_), _) | (Action::Steps(_), StepStatus::Waiting)
                )
            })
    }
}
