//! Decides what follows when an attempt of a call ends: the step completes, gets another attempt, or fails.
//!
//! An attempt that returns an output or an error follows the step's retry policy. The harder case is an attempt that
//! ends without an answer, because its worker died or its node was stopped. Nobody knows whether it had its effect. A
//! repeatable call then runs again, while an at-most-once call fails with an unknown outcome. A step whose attempts
//! are lost too often in a row probably causes the crashes, and fails as *poisoned*. [`crate::quarantine::suspects`] says which
//! losses of workers count.
//!
//! No further attempt starts if the step's *part* (its group, its item or iteration of a loop, or the run itself) is
//! *stopped*, as after the failure of another step in it.

use std::sync::Arc;

use super::messages::{Outcome, Rejected};
use crate::event::{ErrorTrace, Event, Fact, FailureReason};
use crate::ids::{Attempt, StepIndex};
use crate::json::Json;
use crate::limits::{ERROR_BYTES, LONGEST_DURATION, Limits, RUN_TRACE_BYTES};
use crate::plan::{Delivery, Repeat, Step};
use crate::retry;
use crate::run::machine::context::Context;
use crate::run::values::payloads::over_payload;
use crate::run::{Phase, Run, StepState, StepStatus};
use crate::time::Timestamp;
use crate::tool::{ErrorKind, RELEASED, ToolError};

impl Run {
    /// Refuses a report as stale unless `attempt` is the step's running attempt.
    pub(in crate::run) fn check_current(
        &self,
        step: StepIndex,
        attempt: Attempt,
    ) -> Result<(), Rejected> {
        match self.step(step) {
            Some(state) if state.status == StepStatus::Running && state.attempt == attempt => {
                Ok(())
            }
            Some(_) | None => Err(Rejected::Stale { step, attempt }),
        }
    }

    /// Decides what follows from the outcome of the step's current attempt.
    pub(in crate::run) fn reported(
        &self,
        cx: &mut Context<'_>,
        step: StepIndex,
        outcome: Outcome,
        duration_us: u64,
    ) {
        let Some((definition, state)) = self.definition(step).zip(self.step(step)) else {
            return;
        };
        let attempt = state.attempt;
        // Record what comes with the outcome: a traceback, or the real cost of a model call and the reasoning behind
        // its answer. A model's response turns into an ordinary outcome here, or into `None` if nothing is left to
        // decide.
        let outcome = match outcome {
            Outcome::Traced(outcome, trace) => {
                cx.decision.events.extend(self.trace_of(step, trace));
                return self.reported(cx, step, *outcome, duration_us);
            }
            _ if self.executor(step).stores_a_request() => {
                self.settle_proxied(cx, step, outcome, duration_us)
            }
            _ => self.settle_with_grounds(cx, step, outcome, duration_us),
        };
        let Some(outcome) = outcome else { return };
        // A cancel waits for the running attempts, and each ends as cancelled whatever it reports. The call may have
        // finished before the abort reached it, so its result is stored with the event.
        if self.phase == Phase::Cancelling {
            let late = self.late(outcome, cx.limits);
            let withdrawn = false;
            cx.note(Event::StepCancelled { late, withdrawn }.of(step, attempt));
            return;
        }
        let failure = |cx: &Context<'_>, error| {
            self.attempt_failure(cx, step, (definition, state), error, duration_us)
        };
        match outcome {
            Outcome::Completed(output) => {
                let done = self.completed(cx, step, output, duration_us);
                if let Err(error) = done {
                    let event = Event::StepFailed { error, duration_us };
                    cx.note(event.of(step, attempt));
                }
            }
            Outcome::Failed(error) => {
                let event = failure(cx, error);
                cx.note(event.of(step, attempt));
            }
            Outcome::Raised(error, detail) => {
                let event = failure(cx, error);
                // Only a workflow's function reads the exception, and only that of the last attempt.
                if matches!(event, Event::StepFailed { .. }) && self.recorded_input(step).is_some()
                {
                    cx.note(Event::ErrorRaised(detail).of(step, attempt));
                }
                cx.note(event.of(step, attempt));
            }
            // The tool was never called, so even an at-most-once call can safely try again.
            Outcome::Refused(error) | Outcome::Withdrawn(error) => {
                cx.note(match self.part_of(step).is_stopped {
                    false => self.refused(step, definition, state, error, cx.now),
                    true => cancelled(step, attempt),
                })
            }
            // The outcome of a model call was handled above, so it gets here only for a step that calls no model.
            Outcome::Aborted
            | Outcome::Answered(_)
            | Outcome::Unanswered(_)
            | Outcome::Forwarded(_)
            | Outcome::Traced(..) => self.crashed(cx, step, state),
            Outcome::Lost => self.lost_with_worker(cx, step, state, self.shares_blame(step)),
            Outcome::Released => {
                cx.note(self.interrupted(step, RELEASED, attempt, cx.now, duration_us))
            }
            Outcome::Interrupted => {
                cx.note(self.interrupted(step, STOPPED, attempt, cx.now, duration_us))
            }
        }
    }

    /// The record of the traceback and log of a running attempt, if the run has room for them.
    pub(in crate::run) fn trace_of(&self, step: StepIndex, trace: Box<ErrorTrace>) -> Option<Fact> {
        let has_room = self.facts.calls.trace_bytes < RUN_TRACE_BYTES;
        (has_room && self.phase != Phase::Cancelling)
            .then(|| self.about(step, Event::ErrorTraced(trace)))
    }

    /// The event for a failed attempt: it schedules another attempt, or else fails the step.
    fn attempt_failure(
        &self,
        cx: &Context<'_>,
        step: StepIndex,
        (definition, state): (&Step, &StepState),
        error: ToolError,
        duration_us: u64,
    ) -> Event {
        let error = bounded(self.without_false_cause(step, of_tool(error)));
        match self.retry_delay(cx, step, definition, state, &error) {
            Some(delay) => Event::StepAttemptFailed {
                error,
                retry_at: cx.now.after(delay),
                duration_us,
            },
            // If the call has `reconcile` and may have had its effect, `run::doubts` records a doubt in place of this.
            None => Event::StepFailed {
                error: for_good(self.delivery(step), error),
                duration_us,
            },
        }
    }

    /// Quotes the message of a call's error if it could be mistaken for a cause that only the node can give.
    ///
    /// The journal stores a cause as a phrase in the message. So a tool whose error happened to contain that phrase
    /// would be treated as if the node had found that cause.
    pub(in crate::run) fn without_false_cause(
        &self,
        step: StepIndex,
        error: ToolError,
    ) -> ToolError {
        let Some(cause) = error.imitated_cause() else {
            return error;
        };
        let is_code = |step: StepIndex| {
            let executor = self.executor(step);
            executor.is_inline() || executor.is_body_of_parent()
        };
        let really_had_cause = |(other, state): (StepIndex, &StepState)| {
            !is_code(other) && state.error.as_ref().and_then(ToolError::known_cause) == Some(cause)
        };
        // A workflow's own code may rethrow the error of a step that really had this cause. The cause is then true.
        if is_code(step)
            && self
                .steps_that_are(StepStatus::Failed)
                .any(really_had_cause)
        {
            return error;
        }
        error.quoted()
    }

    /// Decides a call that returned this output. If this returns an error, the step fails.
    fn completed(
        &self,
        cx: &mut Context<'_>,
        step: StepIndex,
        output: Json,
        duration_us: u64,
    ) -> Result<(), ToolError> {
        let attempt = self.last_attempt(step);
        let over_value_limit = over_payload("output", &output, cx.limits);
        // A poll whose condition is not met yet calls again later. An output that is too large to store is not tested
        // against the condition, and fails the step below.
        if over_value_limit.is_none()
            && let Some(next) = self.next_call(step, &output, cx.now)?
        {
            cx.note(match self.part_of(step).is_stopped {
                true => cancelled(step, attempt),
                false => Event::StepRepeats { at: next }.of(step, attempt),
            });
            return Ok(());
        }
        // An output that is too large by itself fails only its step. One that takes the run over its total size fails
        // the whole run.
        let over_run_limit = self.over_run(&output, cx.limits);
        let fails_whole_run =
            self.phase == Phase::Running && over_value_limit.is_none() && over_run_limit.is_some();
        match over_value_limit.or(over_run_limit) {
            None => {
                self.notice_abandoned(step);
                let event = Event::StepCompleted {
                    output,
                    duration_us,
                };
                cx.note(event.of(step, attempt));
            }
            Some(error) => {
                let text = self.blame(step, &error.message);
                // The call did succeed, and only its output is lost. A workflow's function gets an error that says so,
                // or it might take the call for one that had no effect, and make it again.
                let is_once =
                    self.call_state(step).is_some() && self.delivery(step) == Delivery::AtMostOnce;
                let error = if is_once {
                    ToolError::invalid_output(error)
                } else {
                    error
                };
                let event = Event::StepFailed { error, duration_us };
                cx.note(event.of(step, attempt));
                if fails_whole_run {
                    self.end_at_once(cx, FailureReason::Limit, text, Some(step));
                }
            }
        }
        Ok(())
    }

    /// The time of a poll's next call after this output; `None` if the poll is done, and for all other steps.
    fn next_call(
        &self,
        step: StepIndex,
        output: &Json,
        now: Timestamp,
    ) -> Result<Option<Timestamp>, ToolError> {
        let Some((definition, state)) = self.definition(step).zip(self.step(step)) else {
            return Ok(None);
        };
        let Some(Repeat::Until {
            condition,
            every,
            max_turns,
        }) = definition.repeat.as_deref()
        else {
            return Ok(None);
        };
        if self.is_poll_done(step, condition, output)? {
            return Ok(None);
        }
        match state.turns + 1 >= *max_turns {
            true => Err(ToolError::out_of_turns(*max_turns)),
            false => Ok(Some(now.after(*every))),
        }
    }

    /// Decides the command `LostAmongSuspects`.
    pub(in crate::run) fn lost_among_suspects(
        &self,
        cx: &mut Context<'_>,
        step: StepIndex,
        attempt: Attempt,
    ) -> Result<(), Rejected> {
        self.check_current(step, attempt)?;
        match (self.phase, self.step(step)) {
            (Phase::Running | Phase::Failing, Some(state)) => {
                self.lost_with_worker(cx, step, state, false);
            }
            (Phase::Cancelling, _) => cx.note(cancelled(step, attempt)),
            _ => return Err(Rejected::Stale { step, attempt }),
        }
        Ok(())
    }

    /// Decides about an attempt that was lost with its worker. `counts` says that no other suspect was running there.
    fn lost_with_worker(
        &self,
        cx: &mut Context<'_>,
        step: StepIndex,
        state: &StepState,
        counts: bool,
    ) {
        // A step that kills its workers cannot harm the node, so the plan decides what its failure means.
        if self.lose(cx, step, SILENT, counts) && state.is_poisoned_by_worker(counts, cx.limits) {
            cx.note(poisoned(step, state));
        }
    }

    /// Decides about an attempt that was lost with its step actor, while the run itself lives on.
    fn crashed(&self, cx: &mut Context<'_>, step: StepIndex, state: &StepState) {
        // The step keeps crashing inside the node, so the whole run fails, whatever its plan says about errors.
        if self.lose(cx, step, CRASHED, true) && is_poison(state, cx.limits) {
            let error = self.poison(cx, step, state);
            self.end_at_once(cx, FailureReason::Poisoned, error, Some(step));
        }
    }

    /// Records a lost attempt, and returns whether another would follow. `how` describes the loss for the error of an
    /// at-most-once call.
    fn lose(&self, cx: &mut Context<'_>, step: StepIndex, how: &str, suspected: bool) -> bool {
        let attempt = self.last_attempt(step);
        // This event makes the step ready for another attempt, unless a failure follows it.
        cx.note(Event::StepAttemptLost { suspected }.of(step, attempt));
        let is_once = self.delivery(step) == Delivery::AtMostOnce;
        if is_once {
            cx.note(unknown(step, attempt, how));
        }
        !is_once && !self.part_of(step).is_stopped
    }

    /// Schedules another attempt of a call that its tool refused. Jitter keeps the calls that wait for the same tool
    /// from coming back at once.
    fn refused(
        &self,
        step: StepIndex,
        definition: &Step,
        state: &StepState,
        error: ToolError,
        now: Timestamp,
    ) -> Fact {
        let asked = error.retry_after.unwrap_or_default().min(LONGEST_DURATION);
        // A refused attempt keeps its number, so the run's sequence number is mixed in to vary the jitter.
        let seed = self.seed(step, definition, state.attempt);
        let spread = retry::scale(asked, retry::fraction(seed.wrapping_add(self.seq.0)) / 2.0);
        // By this kind of error, the fold knows not to count the attempt.
        let error = ToolError {
            kind: ErrorKind::Unavailable,
            ..error
        };
        let event = Event::StepAttemptFailed {
            error: bounded(error),
            retry_at: now.after(asked + spread),
            duration_us: 0,
        };
        event.of(step, state.attempt)
    }

    /// The event for an attempt that was cut off because its node or worker stops. That is not the step's fault, so
    /// the attempt counts neither against its retries nor toward poisoning, and the next one is due at once. An
    /// at-most-once call fails instead, since it may have had its effect.
    fn interrupted(
        &self,
        step: StepIndex,
        how: &str,
        attempt: Attempt,
        now: Timestamp,
        duration_us: u64,
    ) -> Fact {
        match self.delivery(step) {
            Delivery::AtMostOnce => unknown(step, attempt, how),
            Delivery::AtLeastOnce if self.part_of(step).is_stopped => cancelled(step, attempt),
            Delivery::AtLeastOnce => Event::StepAttemptFailed {
                error: ToolError::new(
                    ErrorKind::Interrupted,
                    match how {
                        STOPPED => "the node was stopped before the attempt had ended",
                        how => how,
                    },
                ),
                retry_at: now,
                duration_us,
            }
            .of(step, attempt),
        }
    }

    /// Fails a step whose attempts were lost to crashes too often. Returns the error message for the run.
    pub(in crate::run) fn poison(
        &self,
        cx: &mut Context<'_>,
        step: StepIndex,
        state: &StepState,
    ) -> Arc<str> {
        let lost = state.lost_attempts + 1;
        let message = format!(
            "lost {lost} attempts to crashes; look for their cause in the node's log, and then retry the run"
        );
        let text = self.blame(step, &message);
        let event = Event::StepFailed {
            error: ToolError::new(ErrorKind::OutcomeUnknown, message),
            duration_us: 0,
        };
        cx.note(event.of(step, state.attempt));
        text
    }

    /// The JSON that records the outcome of an attempt which ended while the run was being cancelled. If the output
    /// exceeds a limit, only its size is recorded. `None` if the attempt has neither an output nor an error.
    fn late(&self, outcome: Outcome, limits: &Limits) -> Option<Json> {
        match outcome {
            Outcome::Completed(output) if self.check_value("output", &output, limits).is_err() => {
                Some(Json::from_trusted(format!(
                    r#"{{"status":"completed","output_bytes":{}}}"#,
                    output.size()
                )))
            }
            Outcome::Completed(output) => Some(Json::from_trusted(format!(
                r#"{{"status":"completed","output":{}}}"#,
                output.as_str()
            ))),
            Outcome::Failed(error) | Outcome::Raised(error, _) => {
                let error = bounded(error);
                Some(Json::from_value(
                    &serde_json::json!({ "status": "failed", "error": error }),
                ))
            }
            Outcome::Refused(_)
            | Outcome::Withdrawn(_)
            | Outcome::Aborted
            | Outcome::Interrupted
            | Outcome::Lost
            | Outcome::Answered(_)
            | Outcome::Unanswered(_)
            | Outcome::Forwarded(_)
            | Outcome::Traced(..)
            | Outcome::Released => None,
        }
    }

    /// Formats an error as `STEP: message`. If the step failed because of a step inside it, the message already names
    /// that step and stays as it is.
    pub(in crate::run) fn blame(&self, step: StepIndex, message: &str) -> Arc<str> {
        let is_named = self
            .facts
            .groups
            .get(&step)
            .is_some_and(|group| group.cause.is_some())
            || self.names_item(step, message);
        match self.address(step).filter(|_| !is_named) {
            Some(address) => format!("{address}: {message}").into(),
            None => message.into(),
        }
    }
}

/// The failure of a step whose attempts were lost with their workers too often.
fn poisoned(step: StepIndex, state: &StepState) -> Fact {
    let lost = state.lost_attempts.max(state.losses) + 1;
    let message = format!(
        "poisoned: lost {lost} attempts in a row with their workers, which died or stopped responding; check whether \
         this code crashes its worker, for example by running out of memory"
    );
    let event = Event::StepFailed {
        error: ToolError::new(ErrorKind::Poisoned, message),
        duration_us: 0,
    };
    event.of(step, state.attempt)
}

/// Whether one more lost attempt brings the step to the limit at which it counts as poisoned.
pub(in crate::run) fn is_poison(state: &StepState, limits: &Limits) -> bool {
    state.lost_attempts + 1 >= limits.lost_attempts
}

/// The words with which an error describes an attempt that was lost to a crash.
pub(in crate::run) const CRASHED: &str = "lost to a crash";
const SILENT: &str = "lost with its worker";
const STOPPED: &str = "cut off by the stop of its node";

/// The event that fails an at-most-once call whose attempt ended without an answer.
pub(in crate::run) fn unknown(step: StepIndex, attempt: Attempt, how: &str) -> Fact {
    let event = Event::StepFailed {
        error: ToolError::unanswered_once(how),
        duration_us: 0,
    };
    event.of(step, attempt)
}

/// The error of a proxied call that has ended with its actor or its node.
pub(in crate::run) fn unanswered() -> ToolError {
    ToolError::new(
        ErrorKind::Disconnected,
        "the call was cut off without an answer; it is made again when the function repeats its request",
    )
}

pub(in crate::run) fn cancelled(step: StepIndex, attempt: Attempt) -> Fact {
    let event = Event::StepCancelled {
        late: None,
        withdrawn: false,
    };
    event.of(step, attempt)
}

/// Turns a tool's own report of an interruption into a transient error. Otherwise the tool would be retried forever.
fn of_tool(error: ToolError) -> ToolError {
    let kind = match error.kind {
        ErrorKind::Interrupted => ErrorKind::Transient,
        kind => kind,
    };
    ToolError { kind, ..error }
}

/// The error that is recorded when no attempt follows. A timeout, panic or disconnection of an at-most-once call
/// becomes `OutcomeUnknown`, since users must know first that it may have had its effect. Other kinds stay as they are,
/// although a `Transient` error does not rule out an effect either.
fn for_good(delivery: Delivery, error: ToolError) -> ToolError {
    let kind = match (delivery, error.kind) {
        (Delivery::AtMostOnce, ErrorKind::Timeout | ErrorKind::Panic | ErrorKind::Disconnected) => {
            ErrorKind::OutcomeUnknown
        }
        (Delivery::AtMostOnce | Delivery::AtLeastOnce, kind) => kind,
    };
    ToolError { kind, ..error }
}

/// Truncates the message of an error to `ERROR_BYTES`, and appends its original length if it does.
pub(in crate::run) fn bounded(error: ToolError) -> ToolError {
    let length = error.message.len();
    if length <= ERROR_BYTES {
        return error;
    }
    let mut end = ERROR_BYTES;
    while !error.message.is_char_boundary(end) {
        end -= 1;
    }
    let message = format!("{}... ({length} bytes in all)", &error.message[..end]);
    ToolError {
        message: message.into(),
        ..error
    }
}
