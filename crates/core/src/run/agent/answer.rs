//! Decides what follows when a request to a model ends. The request reserved its estimated cost in the budgets when it
//! started, and is now *settled*: the real cost replaces that reservation. Then the answer is checked, for example
//! against the step's schema.
//!
//! After a failure, the step may call the same model again or fall back to another of its models. It takes the one
//! that it may call first, and fails if none is left. The table shows when the model that failed may be called again.
//!
//! | failure | the same model is called again |
//! |---|---|
//! | rate limit | after the time that the provider asks for, without using an attempt of the step's `retry` |
//! | overload, or another temporary error | as the step's `retry` says |
//! | context full | at once with a shorter conversation, if it can be shortened |
//! | invalid answer | at once, with what was wrong, twice; then the step fails |
//! | answer that the provider withholds as invalid | at once, twice; then never, but a fallback may be |
//! | out of money, or a refusal | never |
//!
//! In a workflow with the option `outage`, a model that is down is tried for that long.

use std::time::Duration;

use serde_json::json;

use super::sentences;
use super::state::{FailedCall, ModelState};
use crate::budget::{BudgetKind, OnExhausted};
use crate::event::{Event, Purpose, Settlement};
use crate::expr::depth;
use crate::ids::StepIndex;
use crate::json::Json;
use crate::limits;
use crate::model::conversation::excerpt;
use crate::model::grant::wire_name;
use crate::model::task::ModelTask;
use crate::model::{Completion, StopReason};
use crate::plan::Delivery;
use crate::run::machine::context::Context;
use crate::run::machine::report::bounded;
use crate::run::{Outcome, Phase, Run};
use crate::time::Timestamp;
use crate::tool::{ErrorKind, ToolError};

/// An attempt of a model step that has just ended.
struct EndedCall<'a> {
    run: &'a Run,
    step: StepIndex,
    task: &'a ModelTask,
    state: &'a ModelState,
    now: Timestamp,
    limits: &'a limits::Limits,
}

impl Run {
    /// Records the cost and the result of a model step's request. Returns the outcome if it still has to be decided
    /// like that of any other call, or `None` if the failure is already handled.
    pub(in crate::run) fn settle_model(
        &self,
        cx: &mut Context<'_>,
        step: StepIndex,
        outcome: Outcome,
        duration_us: u64,
    ) -> Option<Outcome> {
        // Reports of tool calls come through here too. Such a step has made no request to a model.
        let Some(state) = self.facts.models.calls.get(&step) else {
            return Some(outcome);
        };
        // A request that was never sent costs nothing, so an empty settlement releases its reservation.
        if let Some(error) = self.stopped_before_request(step, &outcome) {
            cx.note(self.about(step, Event::ModelSettled(Box::default())));
            return Some(Outcome::Withdrawn(error));
        }
        let task = match self.task(self.agent_of(step).unwrap_or(step)) {
            Ok(task) => task,
            Err(error) => return Some(Outcome::Failed(error)),
        };
        let call = EndedCall {
            run: self,
            step,
            task: &task,
            state,
            now: cx.now,
            limits: cx.limits,
        };
        // First, work out what the request cost, and whether it brought a usable answer.
        let mut settlement = Settlement::default();
        let result = match outcome {
            Outcome::Answered(completion) => call
                .answered(&completion, &mut settlement)
                .map(Outcome::Completed),
            Outcome::Unanswered(failure) => {
                settlement.is_billed = failure.is_billed;
                if failure.error.kind == ErrorKind::InvalidAnswer {
                    settlement.rejected = Some(rejection("", &failure.error.message));
                }
                Err(failure.error)
            }
            // The node refused to send the request, for example because the model's circuit breaker is open. If the
            // step has another model, treat that as a failure so that it falls back. Otherwise it waits, like any call
            // that its tool refuses.
            Outcome::Refused(error) if call.has_others() => Err(error),
            refused @ Outcome::Refused(_) => Ok(refused),
            other => return Some(other),
        };
        let result = result.map_err(|error| bounded(self.without_false_cause(step, error)));
        // Second, decide what follows a failure. The kernel's retries know nothing of fallback models, so that is done
        // here. Only a run that is being cancelled leaves the failure to the kernel, which cancels the step.
        let (outcome, event) = match result {
            Ok(outcome) => (Some(outcome), None),
            Err(error) if self.phase == Phase::Cancelling => (Some(Outcome::Failed(error)), None),
            Err(error) => match call.failed(&error, &mut settlement) {
                Some(retry_at) => (
                    None,
                    Some(Event::StepAttemptFailed {
                        error,
                        retry_at,
                        duration_us,
                    }),
                ),
                None => (None, Some(Event::StepFailed { error, duration_us })),
            },
        };
        // Last, record it all. The settlement must precede the end of the attempt, which would otherwise charge the
        // whole reservation. A budget failure that cost nothing comes from the daily budget of one of the run's
        // labels, which the runtime enforces.
        let is_over_label_budget =
            settlement.failure == Some(ErrorKind::Budget) && !settlement.is_billed;
        let limit = matches!(outcome, Some(Outcome::Completed(_))).then(|| call.own_limit());
        cx.decision
            .events
            .extend(self.warnings_of_answer(step, &settlement, limit.flatten()));
        cx.note(self.about(step, Event::ModelSettled(Box::new(settlement))));
        cx.decision.events.extend(
            is_over_label_budget
                .then(|| self.exhaustion(step, None, BudgetKind::Usd, OnExhausted::Fail)),
        );
        cx.decision
            .events
            .extend(event.map(|event| self.about(step, event)));
        outcome
    }

    /// The error of a call that the node ended before it sent the request. That is not a failure of the model, so the
    /// step does not move on to another one.
    fn stopped_before_request(&self, step: StepIndex, outcome: &Outcome) -> Option<ToolError> {
        match outcome {
            Outcome::Withdrawn(error) => Some(error.clone()),
            Outcome::Interrupted if self.is_in_tool_queue(step) => Some(ToolError::new(
                ErrorKind::Unavailable,
                "the model was not called before the node stopped",
            )),
            _ => None,
        }
    }
}

/// Packs an unusable answer and what is wrong with it for [`Settlement::rejected`]. The next request shows both to the
/// model, and asks it to answer again.
fn rejection(text: &str, problem: &str) -> Json {
    let text = excerpt(text, limits::RESULT_BYTES);
    Json::from_value(&json!({ "text": text, "problem": problem }))
}

impl EndedCall<'_> {
    /// Records the answer's cost in `end`, and returns the step's output or the reason why the answer cannot be used.
    fn answered(&self, completion: &Completion, end: &mut Settlement) -> Result<Json, ToolError> {
        let (request, text) = (&self.state.request, &completion.reply.text);
        let catalog = self.run.live.catalog.get();
        let price = catalog.and_then(|catalog| catalog.price(&request.model));
        *end = Settlement::at_price(completion, price.as_ref());
        match completion.stop {
            StopReason::Refusal => Err(ToolError::permanent(format!(
                "model {} refuses to answer: {text:.500}",
                request.model
            ))),
            // The answer hit a limit that was lowered to fit a budget. After this error, the next attempt insists on
            // the full length, and so waits for the budget or exhausts it. A last answer has no such second chance.
            StopReason::Length
                if request.is_shortened && request.purpose != Purpose::LastAnswer =>
            {
                Err(ToolError::new(
                    ErrorKind::Budget,
                    "the answer is longer than the budget had room for",
                ))
            }
            StopReason::Length if text.trim().is_empty() && completion.reply.calls.is_empty() => {
                Err(ToolError::permanent(format!(
                    "model {} used all its output tokens before it began to answer; raise max_output in the call, or \
                     for that model in crane.toml",
                    request.model
                )))
            }
            StopReason::Length | StopReason::End => {
                self.output(completion).map_err(|mut problem| {
                    if completion.stop == StopReason::Length {
                        problem.push_str("; it was cut off at max_output");
                    }
                    let problem = excerpt(&problem, limits::ERROR_BYTES);
                    end.rejected = Some(rejection(text, &problem));
                    ToolError::new(ErrorKind::InvalidAnswer, problem)
                })
            }
        }
    }

    /// Converts an answer to the step's output. The error tells the model what is wrong, so that it can answer again.
    fn output(&self, completion: &Completion) -> Result<Json, String> {
        let purpose = self.state.request.purpose;
        let is_of_agent = self.run.agent_of(self.step).is_some();
        let mut reply = completion.reply.clone();
        // Only an ordinary answer of an agent may call tools. Calls in a summary, a last answer or an `llm` step would
        // never get results, so they are dropped, along with the provider's data about the answer (`opaque`).
        if (purpose != Purpose::Answer || !is_of_agent) && !reply.calls.is_empty() {
            (reply.calls, reply.opaque) = (Vec::new(), None);
        }
        // Drop provider data that nests too deeply, or the stored output could not be parsed again.
        reply
            .opaque
            .take_if(|opaque| depth(&opaque.parts.to_string()) > limits::JSON_DEPTH);
        // The model knows each tool by a name that providers accept. Translate it back, and limit the length of a name
        // that the model invented. The provider's id is not stored, since a call is identified by its position.
        for call in &mut reply.calls {
            let grant = self
                .task
                .tools
                .iter()
                .find(|grant| wire_name(&grant.name) == call.name);
            call.name =
                grant.map_or_else(|| format!("{:.200}", call.name), |grant| grant.name.clone());
            call.id.clear();
        }
        let most = limits::ANSWER_CALLS;
        match reply.calls.len() {
            0 if (is_of_agent || !completion.reply.calls.is_empty())
                && reply.text.trim().is_empty() =>
            {
                return Err("the answer has no text".to_owned());
            }
            // This is a final answer. Check it now, while the model can still be asked to repair it. An `llm` step
            // outputs the value. An agent's step outputs the whole reply, which is a part of its conversation.
            0 if purpose != Purpose::Summary => {
                let output = self.task.output(&reply.text)?;
                if let Some((schema, catalog)) =
                    self.task.schema.as_ref().zip(self.run.live.catalog.get())
                {
                    sentences(catalog.check_data(schema, &output))
                        .map_err(|all| format!("the answer does not fit the schema: {all}"))?;
                }
                if !is_of_agent {
                    return Ok(Json::from_value(&output));
                }
            }
            1.. if completion.stop == StopReason::Length => {
                return Err("the calls are incomplete".to_owned());
            }
            calls if calls > most => {
                return Err(format!(
                    "the answer has {calls} calls, and the limit is {most}"
                ));
            }
            _ => {}
        }
        Ok(Json::from_value(&json!(reply)))
    }

    /// Records the failure in `end`. Returns the time of the step's next attempt, with this model or another, or
    /// `None` if the step fails.
    fn failed(&self, error: &ToolError, end: &mut Settlement) -> Option<Timestamp> {
        end.failure = Some(error.kind);
        // `not_before` is about this model only. If it is `None`, the step does not call this model again.
        let pause = self.pause(error).or_else(|| self.pause_in_outage(error));
        end.not_before = pause.map(|pause| self.now.after(pause));
        let is_past_repair = self.state.rejected.len() >= limits::ANSWER_REPAIRS;
        // A final failure ends the step even if it has other models.
        let is_final = match error.kind {
            // The provider withheld the answer as invalid. Another model's provider may not, so a fallback is still
            // tried.
            ErrorKind::InvalidAnswer if is_past_repair && end.stop.is_none() => {
                end.not_before = None;
                false
            }
            ErrorKind::InvalidAnswer => is_past_repair,
            // If nothing was billed, the daily budget of a label has refused the call. Otherwise the answer was cut
            // short by a budget, and may be asked for again.
            ErrorKind::Budget => !end.is_billed,
            // A billed request has reached the provider, so an at-most-once step must not send another.
            _ => end.is_billed && self.run.delivery(self.step) == Delivery::AtMostOnce,
        };
        if is_final || self.run.is_given_up(self.step) {
            return None;
        }
        // The next attempt is due as soon as any of the step's models may be called. This failure is not in the run's
        // state yet, so it is passed along.
        let request = &self.state.request;
        let latest = FailedCall {
            model: request.model.clone(),
            kind: error.kind,
            at: self.now,
            not_before: end.not_before,
            request_bytes: request.request_bytes,
        };
        let candidates = self
            .run
            .candidates(self.step, self.task, Some(&latest), self.now);
        Some(candidates.ok()?.first()?.ready_at)
    }

    /// The pause before a model that has used up its attempts is called again, if the workflow waits out outages of
    /// its provider. The outage counts from the step's first failure of that kind.
    fn pause_in_outage(&self, error: &ToolError) -> Option<Duration> {
        let first = self.state.failures.iter().find(|it| it.kind.is_outage());
        let since = first.map_or(self.now, |call| call.at);
        let pause = self.run.pause_in_outage(self.step, since, self.now);
        pause.filter(|_| error.kind.is_outage())
    }

    /// The limit on the answer's tokens, if it comes from the model's settings or from Crane's default rather than
    /// from the step or a budget. The user may not know of such a limit, so an answer that it cuts off gets a warning.
    fn own_limit(&self) -> Option<u64> {
        let request = Some(&self.state.request).filter(|it| !it.is_shortened)?;
        let spec = self.run.live.catalog.get()?.models().spec(&request.model);
        match (spec?.max_output, self.task.max_output) {
            (configured, None) => Some(configured.unwrap_or(limits::ANSWER_TOKENS)),
            (configured, Some(asked)) => configured.filter(|limit| *limit < asked),
        }
    }

    /// Whether the step has more than one model that it may still call.
    fn has_others(&self) -> bool {
        self.run
            .candidates(self.step, self.task, None, self.now)
            .is_ok_and(|models| models.len() > 1)
    }

    /// How long until the step may call the same model again; `None` for never.
    fn pause(&self, error: &ToolError) -> Option<Duration> {
        let of_model = self
            .state
            .failures
            .iter()
            .filter(|call| call.model == self.state.request.model);
        // Each model has its own attempts. The counts include the failure that is being handled.
        let count = |counts: &dyn Fn(ErrorKind) -> bool| {
            1 + of_model.clone().filter(|call| counts(call.kind)).count() as u32
        };
        let same_kind = count(&|kind| kind == error.kind);
        let retry = self.run.retry_policy(self.step)?;
        let seed = self.run.seed(
            self.step,
            self.run.definition(self.step)?,
            self.run.step(self.step)?.attempt,
        );
        let retry_after = error
            .retry_after
            .map(|pause| pause.min(limits::LONGEST_DURATION));
        match error.kind {
            // Waiting would not help with these, and the next request will be a different one.
            ErrorKind::InvalidAnswer | ErrorKind::Budget => Some(Duration::ZERO),
            ErrorKind::ContextFull => (same_kind <= limits::SHORTER_REQUESTS
                && self.run.has_history(self.step, self.task))
            .then_some(Duration::ZERO),
            ErrorKind::RateLimited => (same_kind <= limits::MODEL_PAUSES)
                .then(|| retry_after.unwrap_or_else(|| retry.policy.delay(same_kind, seed))),
            // The node did not send the request. A call with a fallback was refused without waiting for the model, so
            // it may come back to it. A call without one has already waited as long as it may.
            ErrorKind::Unavailable => (self.has_others() && same_kind <= limits::MODEL_PAUSES)
                .then(|| retry_after.unwrap_or(limits::REFUSED_PAUSE)),
            kind if kind.is_retryable() => {
                let failed = count(&|kind| kind.is_retryable() && kind != ErrorKind::RateLimited);
                let wanted = retry.policy.delay(failed, seed);
                let next = (failed, wanted.max(retry_after.unwrap_or_default()));
                (self.run).allowed_pause(self.step, &retry, next, self.now, self.limits)
            }
            _ => None,
        }
    }
}
