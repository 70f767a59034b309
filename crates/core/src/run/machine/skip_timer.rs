//! Ends the run's next timer before its time, so that a test need not wait for days.
//!
//! A timer is anything that the run would just sit out: a sleep, a wait with a timeout, the pause before another
//! attempt or iteration, a wait for a thread's messages, or the pause before a call in doubt is looked up. The
//! timeouts of calls and of the run itself are limits, not timers, and are never skipped. Nor are the pauses between
//! look-ups once a person was asked, since the run then waits for that person.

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
        // Collect the candidates of each kind, as pairs of a time and a step.
        let agenda = &self.facts.agenda;
        let backoff = agenda.timers.iter().find(|(due, _)| *due > cx.now);
        let wait = agenda.deadlines.iter().find(|(due, step)| {
            *due > cx.now && self.waits_for_time(*step) && !self.stands_still(*step)
        });
        let inbox_calls = self.facts.workflows.inbox.waiting_calls();
        let inbox_calls = inbox_calls.filter_map(|step| Some((self.step(step)?.until?, step)));
        let look_ups = self.calls_in_doubt().filter(|step| {
            self.look_up_in_progress(*step).is_none() && !self.was_asked_about(*step)
        });
        let look_ups = look_ups.filter_map(|step| Some((self.step(step)?.until?, step)));
        // Take the earliest. Only look-ups count in every phase, since a failing run still waits for its calls in
        // doubt.
        let next @ (_, step) = (backoff.into_iter().chain(wait).copied())
            .chain(inbox_calls)
            .filter(|_| self.phase == Phase::Running)
            .chain(look_ups)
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

    /// Whether the step's deadline may be skipped: the step is a wait, a call that is held before its start, or a loop
    /// between two iterations.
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
