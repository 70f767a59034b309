//! Warns of code that polls by its own retries, but reads through a call that is recorded.
//!
//! Suppose that the step `wait_for_job` calls the step `status`, and raises while that says "pending". `status` runs only
//! in the first attempt, and the record answers "pending" in all others. That reuse is right after a crash, and for a
//! step that fails in a request of its own. The node cannot see such a request, so it warns only where the retries have
//! changed nothing: they are used up, each has raised the same error, and no call inside has ended since the first.

use crate::event::{CallKind, Fact, Guard};
use crate::ids::StepIndex;
use crate::run::Run;
use crate::run::machine::context::Context;
use crate::run::state::workflows::{Failures, Stage};
use crate::tool::{ErrorKind, ToolError};
use crate::warning::WarningKind;

impl Run {
    /// Notes how the attempts of a function or a local call have failed, after an event of its step.
    pub(super) fn track_failures(&mut self, workflow: StepIndex, caller: StepIndex) {
        let Some(state) = self.step(caller) else {
            return;
        };
        let has_ended = state.status.is_ended();
        let raised = state.error.as_ref().filter(|it| is_raised(it));
        let (message, first) = (raised.map(|error| error.message.clone()), self.seq);
        let Some(record) = self.record_mut(workflow) else {
            return;
        };
        if has_ended {
            record.failures.remove(&caller);
        } else if let Some(message) = message {
            let failures = record.failures.entry(caller).or_insert_with(|| Failures {
                first,
                message: Some(message.clone()),
            });
            failures.message.take_if(|earlier| *earlier != message);
        }
    }

    /// The warning for a function or a local call whose running attempt ends with this error.
    pub(super) fn warning_of_stale_answer(
        &self,
        cx: &Context<'_>,
        workflow: StepIndex,
        caller: StepIndex,
        error: &ToolError,
    ) -> Option<Fact> {
        let failures = self.record(workflow)?.failures.get(&caller)?;
        let is_last = !self.is_tried_again(cx, caller, error) && !self.part_of(caller).is_stopped;
        if !is_last || !is_raised(error) || failures.message.as_ref() != Some(&error.message) {
            return None;
        }
        let calls = self.calls_made_by(workflow, caller);
        let is_old = |call: &StepIndex| {
            self.call_state(*call)
                .is_some_and(|it| it.stage == Stage::Ended && it.ended < failures.first)
        };
        if !calls.iter().all(is_old) {
            return None;
        }
        let read = calls.into_iter().rfind(|call| self.may_be_a_read(*call))?;
        let inner = &self.recorded_call(read)?.target;
        // Names instead of addresses, so that the items of a loop share one warning.
        let (outer, other_way) = match self.recorded_call(caller) {
            Some(call) => (
                format!("the step \"{}\"", call.target),
                ", or do its work in the retried step itself",
            ),
            None => (format!("the workflow \"{}\"", self.tool(workflow)?), ""),
        };
        let message = format!(
            "all attempts of {outer} failed with the same error. \"{inner}\" ran only in the first, and each retry \
             reused its recorded answer. To get a fresh answer, call \"{inner}\" in a loop with ctx.sleep{other_way}"
        );
        self.warning(caller, WarningKind::StaleAnswer, &message)
    }

    /// Whether a call that has ended may have been made for its answer, rather than for an effect that is wanted once.
    fn may_be_a_read(&self, step: StepIndex) -> bool {
        let output = self.step(step).and_then(|state| state.output.as_ref());
        let has_no_answer = output.is_some_and(|output| output.as_str() == "null");
        self.recorded_call(step).is_some_and(|call| {
            matches!(call.kind, CallKind::Step | CallKind::Tool)
                && call.guard != Guard::AtMostOnce
                && call.undo.is_none()
                && !has_no_answer
        })
    }
}

/// Whether the code itself has ended its attempt with this error, unlike a crash or a timeout.
fn is_raised(error: &ToolError) -> bool {
    error.kind == ErrorKind::Transient
}
