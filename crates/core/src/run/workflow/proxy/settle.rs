//! Decides the end of an attempt of a proxied model call: records its cost, and whether replays get its response.
//!
//! An error that is about the request, such as a 400 for a prompt that is too long, would come again, and the function
//! may have reacted to it. So it is recorded like an answer. Other errors, such as a 503, may be gone at the next try,
//! so a replay sends the request anew.
//!
//! | response | the step | an equal request later |
//! |---|---|---|
//! | an answer | completes | gets it |
//! | an error that is about the request | fails, with the response as the data of its error | gets it |
//! | an answer that a budget has cut off | fails, and the function is fenced | starts the next attempt |
//! | any other, or none | fails | starts the next attempt, unless the caller [went on](super::fallback) |
//!
//! A *fenced* function has its proxy closed for the rest of its attempt.

use crate::budget::{BudgetKind, OnExhausted};
use crate::event::{ErrorDetail, Event, Settlement};
use crate::ids::StepIndex;
use crate::limits::{self};
use crate::model::{ModelFailure, StopReason, entry_of};
use crate::proxy::{Forwarded, StoredAnswer};
use crate::run::machine::context::Context;
use crate::run::machine::report::{bounded, unanswered};
use crate::run::{Command, Outcome, Phase, Run, StepStatus};
use crate::tool::{ErrorKind, ToolError};

impl Run {
    /// Records the cost of a proxied call, and its failure if it failed. Returns any outcome that remains to be decided
    /// as for other calls.
    pub(in crate::run) fn settle_proxied(
        &self,
        cx: &mut Context<'_>,
        step: StepIndex,
        outcome: Outcome,
        duration_us: u64,
    ) -> Option<Outcome> {
        let failed = |failure: &ModelFailure| {
            let end = Settlement {
                is_billed: failure.is_billed,
                ..Settlement::default()
            };
            (Some(end), Err((failure.error.clone(), None)))
        };
        // `end` is the settlement, which replaces the call's reservation with its real cost.
        let (end, result) = match outcome {
            Outcome::Forwarded(forwarded) => self.read_response(step, &forwarded),
            Outcome::Unanswered(failure) => failed(&failure),
            Outcome::Refused(error) | Outcome::Withdrawn(error) => {
                (Some(Settlement::default()), Err((error, None)))
            }
            // Nobody knows what the provider has billed. Without a settlement, these cost their reservation.
            Outcome::Failed(error) | Outcome::Raised(error, _) => (None, Err((error, None))),
            other if self.phase == Phase::Cancelling => return Some(other),
            _ => (None, Err((unanswered(), None))),
        };
        // A budget error for which nothing was billed comes from the daily budget of a label, which is checked outside
        // of the run. The run still has to record that a budget was exhausted.
        let is_over_label = matches!((&end, &result), (Some(end), Err((error, _)))
            if !end.is_billed && error.kind == ErrorKind::Budget);
        if let Some(mut end) = end {
            end.failure = result.as_ref().err().map(|(error, _)| error.kind);
            let sent = self.live.requests.sent.get(&step);
            let limit = sent.and_then(|sent| sent.limit).filter(|_| result.is_ok());
            cx.decision
                .events
                .extend(self.warnings_of_answer(step, &end, limit));
            cx.note(self.about(step, Event::ModelSettled(Box::new(end))));
        }
        let (error, detail) = match result {
            Ok(answer) => return Some(answer),
            Err((error, _)) if self.phase == Phase::Cancelling => {
                return Some(Outcome::Failed(error));
            }
            Err((error, detail)) => (bounded(self.without_false_cause(step, error)), detail),
        };
        if is_over_label {
            cx.note(self.exhaustion(step, None, BudgetKind::Usd, OnExhausted::Fail));
        }
        // The call fails without a retry, since no event has the request's exact bytes. Only the client can send it
        // again.
        let raised = detail.map(|detail| self.about(step, Event::ErrorRaised(Box::new(detail))));
        cx.decision.events.extend(raised);
        cx.note(self.about(step, Event::StepFailed { error, duration_us }));
        None
    }

    /// Turns a provider's response into the call's settlement, and its output or failure.
    fn read_response(
        &self,
        step: StepIndex,
        Forwarded { answer, result }: &Forwarded,
    ) -> (Option<Settlement>, Result<Outcome, Failure>) {
        let completion = match result {
            Ok(completion) => completion,
            Err(failure) => {
                let end = Settlement {
                    is_billed: failure.is_billed,
                    ..Settlement::default()
                };
                return (
                    Some(end),
                    Err((failure.error.clone(), refusal(answer, failure))),
                );
            }
        };
        let request = self.facts.models.request(step);
        let known = self.live.catalog.get().zip(request);
        let price = known.and_then(|(catalog, request)| catalog.price(entry_of(&request.model)));
        let end = Settlement::at_price(completion, price.as_ref());
        // An answer that ran into a limit which the budget had lowered must not be recorded. Replays would get the
        // truncated text even after the budget was raised.
        let is_shortened = request.is_some_and(|request| request.is_shortened);
        if is_shortened && completion.stop == StopReason::Length {
            let problem = "the answer is longer than the budget had room for";
            return (
                Some(end),
                Err((ToolError::new(ErrorKind::Budget, problem), None)),
            );
        }
        (Some(end), Ok(Outcome::Completed(answer.to_json())))
    }

    /// The step and its outcome, if the command reports on a proxied call.
    pub(in crate::run) fn proxied_report<'c>(
        &self,
        command: &'c Command,
    ) -> Option<(StepIndex, &'c Outcome)> {
        let Command::StepReported { step, outcome, .. } = command else {
            return None;
        };
        self.is_proxied(*step).then_some((*step, outcome))
    }

    /// Remembers the parts of a provider's response that no event has: the tool calls in an answer, or an error.
    pub(in crate::run) fn remember_response(&mut self, step: StepIndex, outcome: &Outcome) {
        if let Outcome::Forwarded(forwarded) = outcome
            && let Ok(answer) = &forwarded.result
            && !answer.reply.calls.is_empty()
        {
            let calls = answer.reply.calls.clone();
            self.live.requests.tool_calls.insert(step, calls);
        }
        if let Some(sent) = self.live.requests.sent.get_mut(&step) {
            match outcome {
                Outcome::Forwarded(forwarded) if forwarded.result.is_err() => {
                    let answer = &forwarded.answer;
                    sent.has_begun = answer.status < 300;
                    sent.response = (answer.body.len() <= limits::PROXY_NOTED_ERROR_BYTES)
                        .then(|| answer.clone());
                }
                Outcome::Unanswered(failure) => {
                    sent.has_begun =
                        failure.is_billed && failure.error.kind == ErrorKind::Disconnected;
                }
                _ => {}
            }
        }
    }

    /// Runs after the end of a proxied call is committed. If it has an answer, its caller's earlier errors become
    /// followed, so that replays get them again. If a budget failed it, the function is fenced, and its next attempt
    /// runs into that budget before the request is sent.
    pub(in crate::run) fn after_proxied(&mut self, cx: &mut Context<'_>, step: StepIndex) {
        let state = self
            .step(step)
            .filter(|state| state.status == StepStatus::Failed);
        let error = state.and_then(|state| state.error.as_ref());
        let must_fence = error.is_some_and(|error| error.kind == ErrorKind::Budget)
            && self
                .proxy_around(step)
                .is_some_and(|proxy| proxy.session.is_some());
        let Some(code) = self.record_around(step).and_then(|record| record.code) else {
            return;
        };
        if self.status_of(step) == Some(StepStatus::Completed) {
            if let Some(mut serving) = self.serving(cx, code) {
                serving.follow_errors_by_answer(step);
                serving.follow_errors_around(step);
            }
            self.live.requests.sent.remove(&step);
        } else if must_fence {
            let callers = Vec::from_iter(self.callers(step));
            if let Some(mut serving) = self.serving(cx, code) {
                serving.close(&callers);
                serving.end_closed(false);
            }
        }
    }
}

/// Why a call has no answer, with the provider's response if equal requests should get it again.
type Failure = (ToolError, Option<ErrorDetail>);

/// The provider's error response, if it is about the request and should therefore be recorded for replays. An error
/// about an account without money never is, whatever its status.
fn refusal(answer: &StoredAnswer, failure: &ModelFailure) -> Option<ErrorDetail> {
    let is_kept = answer.status >= 400
        && StoredAnswer::is_recorded(answer.status)
        && failure.error.kind != ErrorKind::OutOfMoney
        && answer.body.len() <= limits::MODEL_ERROR_BYTES;
    is_kept.then(|| ErrorDetail {
        r#type: Some(format!("HTTP {}", answer.status).into()),
        data: Some(answer.to_json()),
    })
}
