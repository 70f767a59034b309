//! Asks models for a plan, and sends back what is wrong with it.

use std::sync::Arc;
use std::time::Duration;

use crane_core::cause::{ErrorCause, foreign_text};
use crane_core::event::{Accepted, Purpose, Reservation, Settlement};
use crane_core::model::{
    Completion, Message, ModelCall, ModelRequest, Reply, StopReason, TokenUsage,
};
use crane_core::run::PlannerCall;
use crane_core::tool::{ErrorKind, ToolError};
use crane_core::trace::{Operation, Span, SpanKey, SpanOutcome, TraceContext};
use crane_core::{Json, Plan, Round, RunId, Timestamp, limits};
use serde_json::json;

use super::answer::{self, Proposal};
use super::{Payer, question};
use crate::models::services::Services;
use crate::models::{self, Calling};
use crate::observe::metrics::planner::PlanSource;
use crate::ports::planner::{ModelPlanner, NoPlan};
use crate::support::error::summary;
use crate::support::term::ShardTerm;
use crate::tools::entry::WaitLimit;

/// A low estimate of bytes per token, so that a reservation errs on the large side.
const BYTES_PER_TOKEN: usize = 3;

/// The planning of one prompt by models.
pub(super) struct Dialog<'a> {
    pub(super) services: &'a Services,
    pub(super) term: Option<&'a ShardTerm>,
    pub(super) planner: &'a ModelPlanner,
    pub(super) run: &'a Accepted,
    /// The run and its round; `None` if only the plan is wanted.
    pub(super) round: Option<(RunId, Round)>,
    /// `None` if only the plan is wanted.
    pub(super) payer: Option<Payer<'a>>,
    /// Whether the rules have a plan; then a model that fails is not asked again.
    pub(super) has_other_plan: bool,
}

impl Dialog<'_> {
    pub(super) async fn plan(&self) -> Result<(Arc<Plan>, PlanSource), NoPlan> {
        let services = self.services;
        let (instructions, goal) = (
            question::instructions(&services.tools.current()),
            question::goal(self.run),
        );
        let tenant = services.tenants.of(&self.run.labels);
        let key = Json::from_value(&json!([instructions, goal, tenant])).fingerprint();
        if let Some(source) = services.prompts.get(key)
            && let Ok(plan) = services.check_plan(&source.to_value())
        {
            return Ok((plan, PlanSource::Cache));
        }
        let request = ModelRequest {
            instructions: Some(instructions),
            messages: vec![Message::User(goal)],
            ..ModelRequest::default()
        };
        let plan = self.repaired(request).await?;
        services.prompts.put(key, &plan.source);
        Ok((plan, PlanSource::Model))
    }

    async fn repaired(&self, mut request: ModelRequest) -> Result<Arc<Plan>, NoPlan> {
        let (mut models, mut problem) = (self.planner.models.clone(), String::new());
        for _ in 0..=limits::PLAN_REPAIRS {
            let Completion { reply, stop, .. } = self.ask(&mut models, &request).await?;
            let proposal = match stop {
                StopReason::End => answer::read(&reply.text, self.planner.parse),
                // A part of a YAML document may be a valid plan, without its last steps.
                StopReason::Length => {
                    Err("the answer was cut off; write a shorter plan".to_owned())
                }
                StopReason::Refusal => Ok(Proposal::Impossible("it refuses to answer".to_owned())),
            };
            problem = match proposal {
                Ok(Proposal::Plan(source)) => match self.services.check_plan(&source) {
                    Ok(plan) => return Ok(plan),
                    Err(findings) => summary(&findings),
                },
                Ok(Proposal::Impossible(why)) => {
                    return Err(NoPlan::NotUnderstood(reason("the model has no plan", &why)));
                }
                Err(problem) => problem,
            };
            // Providers refuse empty messages.
            let text = Some(reply.text)
                .filter(|text| !text.trim().is_empty())
                .unwrap_or_else(|| "{}".to_owned());
            let reply = Reply {
                text,
                ..Reply::default()
            };
            request.messages.extend([
                Message::Assistant(reply),
                Message::User(question::repair(&problem)),
            ]);
        }
        let what = format!(
            "the model's plan is invalid after {} repairs",
            limits::PLAN_REPAIRS
        );
        Err(NoPlan::Invalid(reason(&what, &problem)))
    }

    /// Gets one answer from a model. `models` is a queue: a model that fails moves to its end, or leaves it if it would
    /// fail again.
    async fn ask(
        &self,
        models: &mut Vec<Arc<str>>,
        request: &ModelRequest,
    ) -> Result<Completion, NoPlan> {
        let longest = self
            .payer
            .map_or(limits::PLANNER_PAUSE, |_| limits::PLANNER_RUN_PAUSE);
        let mut errors = Vec::new();
        for attempt in 1..=limits::PLANNER_ATTEMPTS {
            let mut pause = longest;
            for left in (0..models.len()).rev() {
                let error = match self.call(&models[0], request, left > 0).await {
                    Ok(completion) => return Ok(completion),
                    Err(error) if error.known_cause() == Some(ErrorCause::BudgetExhausted) => {
                        return Err(NoPlan::Unanswered(error.to_string()));
                    }
                    Err(error) => error,
                };
                let model = models.remove(0);
                if let Some(wanted) =
                    pause_after(&error, attempt).filter(|wanted| *wanted <= longest)
                {
                    pause = pause.min(wanted);
                    models.push(model);
                }
                if !errors.contains(&error.message) {
                    errors.push(error.message);
                }
            }
            if self.has_other_plan || models.is_empty() || attempt == limits::PLANNER_ATTEMPTS {
                break;
            }
            tokio::time::sleep(pause).await;
        }
        Err(NoPlan::Unanswered(reason(
            "no model has answered",
            &errors.join("; "),
        )))
    }

    async fn call(
        &self,
        model: &Arc<str>,
        request: &ModelRequest,
        has_fallback: bool,
    ) -> Result<Completion, ToolError> {
        let configured = self
            .services
            .tools
            .model(model)
            .and_then(|entry| entry.settings.spec.max_output);
        let max_output = configured.unwrap_or(limits::PLANNER_OUTPUT_TOKENS);
        let bytes = json!([request.instructions, request.messages])
            .to_string()
            .len();
        let call = ModelCall {
            model: model.clone(),
            request: ModelRequest {
                max_output,
                ..request.clone()
            },
            estimate: TokenUsage {
                input: bytes.div_ceil(BYTES_PER_TOKEN) as u64,
                output: max_output,
                ..TokenUsage::default()
            },
            has_fallback,
        };
        self.send(&call).await
    }

    /// Sends a request between its reservation and its settlement.
    async fn send(&self, call: &ModelCall) -> Result<Completion, ToolError> {
        let price = self
            .services
            .tools
            .model(&call.model)
            .and_then(|entry| entry.price.clone());
        self.record(PlannerCall::Begins(Box::new(Reservation {
            model: call.model.clone(),
            purpose: Purpose::Plan,
            request_bytes: call.request.bytes() as u64,
            reserved_tokens: call.estimate.total(),
            reserved_usd: price.as_ref().map(|price| price.at_most(&call.estimate)),
            ..Reservation::default()
        })))
        .await?;
        let start = self.services.clock.now();
        let how = Calling {
            reasoning: None,
            lenders: &[],
            is_charged: true,
            origin: None,
            labels: &self.run.labels,
            priority: self.run.priority,
            trace: self.trace(start),
            timeout: None,
            wait_limit: WaitLimit::TRY,
            recorder: None,
        };
        let called = models::call(self.services, self.term, call, how, &mut |_| ()).await;
        let end = match &called.result {
            Ok(answer) => Settlement::at_price(answer, price.as_ref()),
            Err(failure) => Settlement {
                is_billed: failure.is_billed,
                failure: Some(failure.error.kind),
                ..Settlement::default()
            },
        };
        self.record(PlannerCall::Ends(Box::new(end.clone())))
            .await?;
        let result = called.result.map_err(|failure| failure.error);
        self.services
            .export(Vec::from_iter(self.span(&call.model, start, &end)));
        let completion = result?;
        self.services
            .metrics
            .planner
            .used(completion.usage.unwrap_or_default().total());
        Ok(completion)
    }

    /// The parent of the provider's spans for the request that began at `start`.
    fn trace(&self, start: Timestamp) -> Option<TraceContext> {
        match self.round {
            Some((run, _)) => self.run.span(run, SpanKey::Planning(start)),
            None => self.run.caller_span(),
        }
    }

    /// The span of that request. It is made here, since the request has no step.
    fn span(&self, model: &Arc<str>, start: Timestamp, end: &Settlement) -> Option<Span> {
        let (run, round) = self.round?;
        Some(Span {
            context: self.trace(start)?,
            parent: Some(SpanKey::Round(round).id(run)),
            run,
            round,
            step: None,
            start,
            end: self.services.clock.now(),
            operation: Operation::of_model(model.clone(), end),
            outcome: match end.failure {
                None => SpanOutcome::Completed,
                Some(kind) => SpanOutcome::Failed(kind.as_str()),
            },
            cost: end.cost_usd,
            conversation: None,
        })
    }

    async fn record(&self, call: PlannerCall) -> Result<(), ToolError> {
        match self.payer {
            Some(payer) => payer(call).await,
            None => Ok(()),
        }
    }
}

/// When a model may be asked again after this error; `None` for never.
fn pause_after(error: &ToolError, attempt: u32) -> Option<Duration> {
    let passes = error.kind.is_retryable()
        || matches!(
            error.kind,
            ErrorKind::Unavailable | ErrorKind::InvalidAnswer
        );
    let pause = error
        .retry_after
        .unwrap_or(Duration::from_secs(attempt.into()));
    passes.then_some(pause)
}

/// The error of a run without a plan; its beginning is the same for all planners.
fn reason(what: &str, detail: &str) -> String {
    let detail = &detail[..detail.floor_char_boundary(limits::ERROR_BYTES / 2)];
    format!("Could not parse prompt: {what}: {}", foreign_text(detail))
}
