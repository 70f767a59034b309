//! Handles the end of a model call: records its cost, checks whether its answer can be used, and after a failure
//! chooses between a retry and a fallback model. To *settle* a request is to replace the budget that was reserved for
//! it with its real cost. The table shows when the model that failed is called again.
//!
//! | failure | the same model again |
//! |---|---|
//! | limited | after the time that it asks for; no attempt of `retry` |
//! | overloaded, broken | by the step's `retry` |
//! | context full | at once with a shorter conversation, if there is one |
//! | invalid answer | at once with the findings, twice; then the step fails |
//! | answer that the provider finds invalid | the same; then never |
//! | out of money, refused | never |
//!
//! Another model that is ready earlier comes first. In a workflow with `outage`, a model that is down is tried for that long.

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
        let Some(state) = self.facts.models.calls.get(&step) else {
            return Some(outcome);
        };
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
        };
        let mut end = Settlement::default();
        let result = match outcome {
            Outcome::Answered(completion) => {
                call.answered(&completion, &mut end).map(Outcome::Completed)
            }
            Outcome::Unanswered(failure) => {
                end.is_billed = failure.is_billed;
                if failure.error.kind == ErrorKind::InvalidAnswer {
                    end.rejected = Some(rejection("", &failure.error.message));
                }
                Err(failure.error)
            }
            Outcome::Refused(error) if call.has_others() => Err(error),
            refused @ Outcome::Refused(_) => Ok(refused),
            other => return Some(other),
        };
        let result = result.map_err(|error| bounded(self.without_false_cause(step, error)));
        let (outcome, event) = match result {
            Ok(outcome) => (Some(outcome), None),
            Err(error) if self.phase == Phase::Cancelling => (Some(Outcome::Failed(error)), None),
            Err(error) => match call.failed(&error, &mut end) {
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
        let is_over_label = end.failure == Some(ErrorKind::Budget) && !end.is_billed;
        let limit = matches!(outcome, Some(Outcome::Completed(_))).then(|| call.own_limit());
        cx.decision
            .events
            .extend(self.warnings_of_answer(step, &end, limit.flatten()));
        cx.note(self.about(step, Event::ModelSettled(Box::new(end))));
        cx.decision.events.extend(
            is_over_label.then(|| self.exhaustion(step, None, BudgetKind::Usd, OnExhausted::Fail)),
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

/// An answer that its model is asked to repair, as [`Settlement::rejected`] has it.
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
                    "model {} has used all its output before it began to answer; raise max_output",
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

    /// The output, or why the model has to answer again.
    fn output(&self, completion: &Completion) -> Result<Json, String> {
        let (purpose, is_of_agent) = (
            self.state.request.purpose,
            self.run.agent_of(self.step).is_some(),
        );
        let mut reply = completion.reply.clone();
        if (purpose != Purpose::Answer || !is_of_agent) && !reply.calls.is_empty() {
            (reply.calls, reply.opaque) = (Vec::new(), None);
        }
        // Drop provider data that nests too deeply, or the stored output could not be parsed again.
        reply
            .opaque
            .take_if(|opaque| depth(&opaque.parts.to_string()) > limits::JSON_DEPTH);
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

    /// Notes the failure. Returns when the next attempt is due, if one follows.
    fn failed(&self, error: &ToolError, end: &mut Settlement) -> Option<Timestamp> {
        end.failure = Some(error.kind);
        let pause = self.pause(error).or_else(|| self.pause_in_outage(error));
        end.not_before = pause.map(|pause| self.now.after(pause));
        let is_past_repair = self.state.rejected.len() >= limits::ANSWER_REPAIRS;
        let is_final = match error.kind {
            // The provider withheld the answer as invalid. Another model's provider may not, so a fallback is still
            // tried.
            ErrorKind::InvalidAnswer if is_past_repair && end.stop.is_none() => {
                end.not_before = None;
                false
            }
            ErrorKind::InvalidAnswer => is_past_repair,
            // The budget of a label has refused the call.
            ErrorKind::Budget => !end.is_billed,
            _ => end.is_billed && self.run.delivery(self.step) == Delivery::AtMostOnce,
        };
        if is_final || self.run.is_given_up(self.step) {
            return None;
        }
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

    /// The pause for a model that has used up its attempts, while the workflow waits for its provider.
    fn pause_in_outage(&self, error: &ToolError) -> Option<Duration> {
        let first = self.state.failures.iter().find(|it| it.kind.is_outage());
        let since = first.map_or(self.now, |call| call.at);
        let pause = self.run.pause_in_outage(self.step, since, self.now);
        pause.filter(|_| error.kind.is_outage())
    }

    /// The limit on the answer's tokens, if Crane chose it rather than the step or a budget.
    fn own_limit(&self) -> Option<u64> {
        let request = Some(&self.state.request).filter(|it| !it.is_shortened)?;
        let spec = self.run.live.catalog.get()?.models().spec(&request.model);
        match (spec?.max_output, self.task.max_output) {
            (configured, None) => Some(configured.unwrap_or(limits::ANSWER_TOKENS)),
            (configured, Some(asked)) => configured.filter(|limit| *limit < asked),
        }
    }

    /// Whether the step may call another model.
    fn has_others(&self) -> bool {
        self.run
            .candidates(self.step, self.task, None, self.now)
            .is_ok_and(|models| models.len() > 1)
    }

    /// How long until the step may call the same model again; `None` for never.
    fn pause(&self, error: &ToolError) -> Option<Duration> {
        let own = self
            .state
            .failures
            .iter()
            .filter(|call| call.model == self.state.request.model);
        let count = |counts: &dyn Fn(ErrorKind) -> bool| {
            1 + own.clone().filter(|call| counts(call.kind)).count() as u32
        };
        let (alike, retry) = (
            count(&|kind| kind == error.kind),
            self.run.retry_policy(self.step)?,
        );
        let seed = self.run.seed(
            self.step,
            self.run.definition(self.step)?,
            self.run.step(self.step)?.attempt,
        );
        let asked = error
            .retry_after
            .map(|pause| pause.min(limits::LONGEST_DURATION));
        match error.kind {
            ErrorKind::InvalidAnswer | ErrorKind::Budget => Some(Duration::ZERO),
            ErrorKind::ContextFull => (alike <= limits::SHORTER_REQUESTS
                && self.run.has_history(self.step, self.task))
            .then_some(Duration::ZERO),
            ErrorKind::RateLimited => (alike <= limits::MODEL_PAUSES)
                .then(|| asked.unwrap_or_else(|| retry.delay(alike, seed))),
            // A call with a fallback did not wait for the model. One without a fallback already waited as long as it
            // may.
            ErrorKind::Unavailable => (self.has_others() && alike <= limits::MODEL_PAUSES)
                .then(|| asked.unwrap_or(limits::REFUSED_PAUSE)),
            kind => {
                let failed = count(&|kind| kind.is_retryable() && kind != ErrorKind::RateLimited);
                (kind.is_retryable() && failed < retry.max_attempts)
                    .then(|| retry.delay(failed, seed).max(asked.unwrap_or_default()))
            }
        }
    }
}
