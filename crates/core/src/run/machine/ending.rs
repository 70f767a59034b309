//! How a run comes to its end. After every command, and after each move of a step, `ending` looks whether the run has
//! anything left to do. If not, it records the one terminal event that closes this execution of the run (its *round*).
//!
//! A failure or a cancel does not usually end a run at once. The run first stays in `Failing` or `Cancelling` until its
//! active steps have ended. Some ends do not wait, as when the run is out of time, is poisoned or is aborted. Its
//! active steps are then cancelled in the same decision, as in `end_at_once`. If the run owes undos or has open
//! children, and is not being aborted, the commit replaces a failing or cancelling end with `run_undoing`. `ending`
//! then starts the undos one by one.

use std::sync::Arc;

use super::messages::Effect;
use crate::cause::ErrorCause;
use crate::event::{Event, FailureReason};
use crate::ids::{PartIndex, StepIndex};
use crate::json::Json;
use crate::limits::Limits;
use crate::run::machine::context::Context;
use crate::run::values::payloads::over_payload;
use crate::run::{Phase, Run};
use crate::tool::{ErrorKind, ToolError};

impl Run {
    /// The innermost step whose failure has failed the run; `None` unless the run has failed because of a step.
    pub fn failed_step(&self) -> Option<StepIndex> {
        let is_of_step = matches!(self.failure?, FailureReason::Step | FailureReason::Budget);
        let outermost = self.first_failure().filter(|_| is_of_step);
        std::iter::successors(outermost, |step| self.facts.groups.get(step)?.cause).last()
    }

    /// The step whose rejection has failed the run.
    pub fn rejected_step(&self) -> Option<StepIndex> {
        self.failed_step().filter(|step| self.is_rejected(*step))
    }

    /// The error of the innermost step that has failed the run.
    pub(crate) fn error_of_failed_step(&self) -> Option<&ToolError> {
        self.step(self.failed_step()?)?.error.as_ref()
    }

    /// What has caused the failure of the run, if that is known.
    #[doc(hidden)]
    pub fn cause_of_failure(&self) -> Option<ErrorCause> {
        match self.error_of_failed_step() {
            Some(error) => error.known_cause(),
            // The planner's calls are not steps.
            None if self.plan.is_none() => ErrorCause::inherited_by(self.error.as_ref()?),
            None => None,
        }
    }

    /// Ends the run, or starts its next undo, if nothing else is left to do. Otherwise it adds no event.
    pub(super) fn ending(&self, cx: &mut Context<'_>) {
        if self.mode().fails_on_divergence() && self.end_diverged(cx) {
            return;
        }
        // These are the counters of the top-level steps. `open` ones have not come to an end of their own, and `active`
        // ones have begun and not ended. A run that fails or is cancelled waits only for the active ones, since the
        // others will never start.
        let root = self.part(PartIndex(0));
        match self.phase {
            Phase::Running if self.is_undoing() => {
                let next = self.next_undo(cx);
                let warning = next.as_ref().and_then(|next| self.warn_of_next_undo(next));
                cx.decision.events.extend(warning.into_iter().chain(next));
            }
            // No step of this child run has failed. It was only stopped by its parent, so it ends as cancelled.
            Phase::Failing if root.active == 0 && self.is_stopped_by_parent() => {
                cx.note(Event::RunCancelled)
            }
            Phase::Running if root.open == 0 && !self.facts.children.are_open() => {
                let end = self.completion(cx.limits);
                cx.decision.events.extend(self.warn_of_hidden_answer(&end));
                self.clean_up_or_end(cx, end)
            }
            Phase::Failing if root.active == 0 => cx.note(self.step_failure()),
            Phase::Cancelling if root.active == 0 => cx.note(Event::RunCancelled),
            Phase::Running
            | Phase::Failing
            | Phase::Cancelling
            | Phase::Empty
            | Phase::Pending
            | Phase::Completed
            | Phase::Failed
            | Phase::Cancelled => {}
        }
    }

    /// Fails the run without waiting for its steps. They are aborted and cancelled, except for the step `except`, whose
    /// end the caller has already decided.
    pub(in crate::run) fn end_at_once(
        &self,
        cx: &mut Context<'_>,
        reason: FailureReason,
        error: Arc<str>,
        except: Option<StepIndex>,
    ) {
        self.abort_running(cx, except);
        self.cancel_active(cx, |step| Some(step) != except);
        // Whatever a clean-up does, it changes no result.
        cx.note(match self.is_cleaning_up() {
            true => self.completion(cx.limits),
            false => Event::run_failed(reason, error),
        });
    }

    /// Asks for every running attempt to be aborted, except for that of the step `except`.
    pub(in crate::run) fn abort_running(&self, cx: &mut Context<'_>, except: Option<StepIndex>) {
        if self.facts.calls.running == 0 {
            return;
        }
        for (step, state) in self.running_calls() {
            if Some(step) != except {
                cx.decision.effects.push(Effect::AbortStep {
                    step,
                    attempt: state.attempt,
                });
            }
        }
    }

    /// Cancels the steps that have begun and not ended, and for which `is_meant` is true: first calls and waits, then
    /// the steps around them from the inside out.
    pub(in crate::run) fn cancel_active(
        &self,
        cx: &mut Context<'_>,
        is_meant: impl Fn(StepIndex) -> bool,
    ) {
        let steps = self.steps.iter().enumerate();
        let active = steps.filter(|(_, state)| state.is_active());
        let active = active.map(|(position, state)| (StepIndex::from_position(position), state));
        let (groups, leaves): (Vec<_>, Vec<_>) = active
            .filter(|(step, _)| is_meant(*step))
            .partition(|(step, _)| self.facts.groups.contains_key(step));
        // An inner group was added after the one around it, so the reverse order goes from the inside out.
        for (step, _) in leaves.into_iter().chain(groups.into_iter().rev()) {
            cx.note(self.withdrawal(step));
        }
    }

    /// The terminal event of a run whose steps are all done. The run still fails if its output cannot be evaluated or
    /// is too large.
    pub(in crate::run) fn completion(&self, limits: &Limits) -> Event {
        let result = self.output_of_plan(PartIndex(0)).and_then(|output| {
            let result = output.unwrap_or_else(|| self.default_result());
            match over_payload("output", &result, limits) {
                // The output of a loop is assembled on demand, so no stored payload stands behind its reference. The
                // event needs the value itself.
                None if result.reference().is_some_and(|list| !list.is_stored()) => {
                    Ok(self.payload(&result).cloned().unwrap_or_else(Json::null))
                }
                None => Ok(result),
                Some(error) => Err(error),
            }
        });
        match result {
            Ok(result) => Event::RunCompleted { result },
            Err(error) if error.kind == ErrorKind::Limit => {
                Event::run_failed(FailureReason::Limit, error.message)
            }
            Err(error) => Event::run_failed(FailureReason::Output, error.message),
        }
    }

    /// The output of the last step in the plan; null if it was skipped or failed.
    fn default_result(&self) -> Json {
        let result = self.result_of(PartIndex(0));
        result.cloned().unwrap_or_else(Json::null)
    }

    /// The terminal event of a run that a step has failed, with the error of the first such step.
    fn step_failure(&self) -> Event {
        let step = self.first_failure();
        let cause = step.and_then(|step| self.step(step)?.error.as_ref());
        let error = match step {
            Some(step) => self.blame(step, cause.map_or("failed", |error| &error.message)),
            None => "a step failed".into(),
        };
        let reason = match cause.map(|error| error.kind) {
            Some(ErrorKind::Poisoned) => FailureReason::Poisoned,
            Some(ErrorKind::Budget) => FailureReason::Budget,
            Some(ErrorKind::Limit)
                if step.is_some_and(|step| self.executor(step).shares_limits_with_run()) =>
            {
                FailureReason::Limit
            }
            _ => FailureReason::Step,
        };
        Event::run_failed(reason, error)
    }
}
