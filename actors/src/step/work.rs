//! One attempt of a step: the call of its tool or model, and the report of the outcome.

use std::sync::Arc;
use std::time::Duration;

use crane_core::event::{Accepted, Labels};
use crane_core::model::ModelCall;
use crane_core::run::{Outcome, StartStep};
use crane_core::tenant::Priority;
use crane_core::trace::{SpanKey, TraceContext};
use crane_core::{Json, RunId, Timestamp, limits};
use crane_store::ClusterFeature;

use super::AttemptId;
use crate::admission::caps::Lender;
use crate::models::proxy::calls::ProxyWork;
use crate::models::{self, Calling, ReasoningWriter};
use crate::ports::tool::{self, Followers, Origin};
use crate::step::services::Services;
use crate::support::term::ShardTerm;
use crate::tools::call::{self, Call};
use crate::tools::entry::{ToolEntry, WaitLimit};
use crate::tools::large_input::{self, LargeInput};
use crate::tools::outage;
use crate::tools::waiting::WaitRecorder;

/// The longest call that is quick, in microseconds.
const QUICK_MICROS: u64 = 100;
/// The largest input of a quick call: parsing and checking it takes time as well.
const QUICK_INPUT_BYTES: usize = 8 << 10;

/// An attempt that is to be made.
#[derive(Debug)]
pub(crate) struct Work {
    /// This node's ownership of the run's shard; `None` for a self-test.
    pub(crate) term: Option<Arc<ShardTerm>>,
    /// `None` when the node has no such tool (any more).
    pub(crate) tool: Option<Arc<ToolEntry>>,
    pub(crate) run: RunId,
    pub(crate) start: Box<StartStep>,
    /// The input if it is large; `start` has its reference then.
    pub(crate) large: Option<Box<LargeInput>>,
    /// The request and its readers, if it is a call of the model proxy.
    pub(crate) proxied: Option<Box<ProxyWork>>,
    /// Whether a call that had to wait for its permit may begin only after the end of that wait is durable.
    pub(crate) needs_durable_permit: bool,
    /// When the first attempt of the step started.
    pub(crate) started_at: Option<Timestamp>,
    /// The labels and the trace of the run.
    pub(crate) accepted: Option<Arc<Accepted>>,
    /// The steps that wait for this attempt. They lend it their slots under cluster-wide limits (caps).
    pub(crate) lenders: Vec<Lender>,
    /// Whether daily budgets pay for it.
    pub(crate) is_charged: bool,
    /// Whether its run is a turn of a thread, which a chat may show.
    pub(crate) is_turn: bool,
    pub(crate) followers: Followers,
    pub(crate) scheduled: tokio::time::Instant,
}

/// What came of an attempt.
#[derive(Debug)]
pub(crate) struct Report {
    pub(crate) outcome: Outcome,
    pub(crate) duration_us: u64,
    /// Set if the call continues outside this node, to the deadline for its result. There is then no outcome yet.
    pub(crate) taken_until: Option<Timestamp>,
}

impl Report {
    /// The attempt ended before it reached its tool.
    pub(crate) fn not_called(outcome: Outcome) -> Self {
        Self {
            outcome,
            duration_us: 0,
            taken_until: None,
        }
    }

    /// Whether its tool has taken hardly any time.
    pub(super) fn is_quick(&self) -> bool {
        self.duration_us <= QUICK_MICROS
    }
}

impl Work {
    pub(crate) fn id(&self) -> AttemptId {
        (self.start.step, self.start.attempt)
    }

    /// Whether the attempt is expected to end at once, because it has a small input and calls a pure tool whose last
    /// call was quick.
    pub(crate) fn is_quick(&self) -> bool {
        let is_quick = |tool: &Arc<ToolEntry>| tool.spec().pure && tool.is_quick();
        self.tool.as_ref().is_some_and(is_quick)
            && self.start.model.is_none()
            && self.start.input.size() <= QUICK_INPUT_BYTES
    }

    fn origin(&self) -> Origin {
        Origin {
            run: self.run,
            step: self.start.address.clone(),
            turn: self.start.turn,
            index: self.start.step,
            round: self.start.round,
            attempt: self.start.attempt,
        }
    }

    fn trace(&self) -> Option<TraceContext> {
        self.accepted.as_ref()?.span(
            self.run,
            SpanKey::Attempt(self.start.step, self.start.attempt),
        )
    }

    /// The longest time of the call.
    pub(super) fn timeout(&self, services: &Services) -> Duration {
        if let Some(work) = &self.proxied {
            return work.request.timeout;
        }
        let declared = match &self.start.model {
            Some(call) => services
                .tools
                .model(&call.model)
                .map(|entry| entry.model.timeout()),
            None => self.tool.as_ref().map(|tool| tool.spec().timeout),
        };
        self.start
            .timeout
            .or(declared)
            .unwrap_or(limits::MODEL_REQUEST_TIME)
    }

    /// How long the attempt may still wait for its tool or model.
    fn wait_limit(&self, services: &Services) -> WaitLimit {
        let waited = self
            .start
            .refused_since
            .map_or(Duration::ZERO, |at| services.clock.now().since(at));
        // A call that a restart or a long pause has taken out of the queue goes ahead of younger ones.
        let since = self.start.refused_since.and(self.started_at);
        let limit = WaitLimit::of_step(self.start.start_within);
        limit.after(waited).queued_since(since)
    }

    /// Sends one request to a model, and its text to those who follow the run.
    async fn ask_model(
        &self,
        services: &Services,
        call: &ModelCall,
        recorder: Option<WaitRecorder<'_>>,
    ) -> Report {
        let (origin, no_labels) = (self.origin(), Labels::new());
        let reasoning = (self.is_turn).then(|| ReasoningWriter::new(&self.followers, &origin));
        let how = Calling {
            reasoning: reasoning.as_deref(),
            origin: Some(&origin),
            is_charged: self.is_charged,
            lenders: &self.lenders,
            labels: self
                .accepted
                .as_ref()
                .map_or(&no_labels, |accepted| &accepted.labels),
            priority: (self.accepted.as_ref()).map_or_else(Priority::default, |run| run.priority),
            trace: self.trace(),
            timeout: self.start.timeout,
            wait_limit: self.wait_limit(services),
            recorder,
        };
        let mut text = self.followers.text(&origin);
        let term = self.term.as_deref();
        let on_text = &mut |piece: &str| text.push(piece);
        let (outcome, took) = match &self.proxied {
            Some(work) => {
                Box::pin(models::forward(
                    services,
                    term,
                    (call, &**work),
                    how,
                    on_text,
                ))
                .await
            }
            None if self.start.proxied.is_some() => {
                return Report::not_called(Outcome::Interrupted);
            }
            None => {
                let mut called = models::call(services, term, call, how, on_text).await;
                // A node of an earlier release could not load a run that records an answer's reasoning and sources
                // (`grounds`).
                if called.grounds.is_some() && !supports_additions(services).await {
                    called.grounds = None;
                }
                let outcome = match (called.result, called.put_off) {
                    (Ok(completion), _) => Outcome::answered(completion, called.grounds),
                    (Err(failure), Some(put_off)) => put_off.outcome(failure.error),
                    (Err(failure), None) => Outcome::Unanswered(failure),
                };
                (outcome, called.took)
            }
        };
        let is_relayed = matches!(&outcome, Outcome::Forwarded(it) if it.result.is_ok());
        text.end(is_relayed || matches!(outcome, Outcome::Answered(_)));
        let waited = self.scheduled.elapsed().saturating_sub(took);
        services.metrics.schedule_to_start.record(waited);
        Report {
            outcome,
            duration_us: u64::try_from(took.as_micros()).unwrap_or(u64::MAX),
            taken_until: None,
        }
    }

    /// The attempt of a tool that is in no catalog: one of Crane's own, or one that is missing.
    async fn without_tool(&self, services: &Services) -> Report {
        let output = match self.start.tool.as_str() {
            crane_core::notify::TOOL => {
                let outcome = Box::pin(crate::triggers::notify::attempt(
                    services,
                    self.run,
                    &self.start,
                ));
                let mut report = Report::not_called(outcome.await);
                let took = self.scheduled.elapsed().as_micros();
                report.duration_us = u64::try_from(took).unwrap_or(u64::MAX);
                return report;
            }
            crate::jobs::erasure::TOOL => {
                Box::pin(crate::jobs::erasure::call(services, &self.start)).await
            }
            crane_core::evaluation::TOOL => {
                let run = (self.run, self.accepted.as_deref());
                Box::pin(crate::jobs::evaluation::call(services, run, &self.start)).await
            }
            crate::jobs::bulk::TOOL => {
                Box::pin(crate::jobs::bulk::call(services, &self.start)).await
            }
            _ => {
                let (tools, now) = (services.tools.current(), services.clock.now());
                return Report::not_called(outage::missing(&tools, &self.start, now));
            }
        };
        Report::not_called(output.map_or_else(Outcome::Failed, Outcome::Completed))
    }

    pub(super) async fn attempt(
        &self,
        services: &Services,
        recorder: Option<WaitRecorder<'_>>,
    ) -> Report {
        if let Some(call) = &self.start.model {
            return Box::pin(self.ask_model(services, call, recorder)).await;
        }
        let Some(tool) = &self.tool else {
            return Box::pin(self.without_tool(services)).await;
        };
        let start = &self.start;
        let filled = match start.secrets.is_empty() && start.links.is_empty() {
            _ if self.large.is_some() => Ok((serde_json::Value::Null.into(), Vec::new())),
            true => Ok((start.input.to_value().into(), Vec::new())),
            false => Box::pin(large_input::fill(services, self.run, start, &start.input)).await,
        };
        let (input, links) = match filled {
            Ok(filled) => filled,
            Err(error) => return Report::not_called(Outcome::Failed(error)),
        };
        let called = call::call(
            services,
            self.term.as_deref(),
            tool,
            Call {
                input: input.value,
                large: self.large.as_deref(),
                secrets: input.secrets,
                links,
                origin: Some(self.origin()),
                trace: self.trace(),
                followers: self.followers.clone(),
                timeout: self.start.timeout,
                share: &services.admission.share_of(self.accepted.as_deref()),
                lenders: &self.lenders,
                wait_limit: self.wait_limit(services),
                recorder,
            },
        )
        .await;
        let waited = self.scheduled.elapsed().saturating_sub(called.took);
        services.metrics.schedule_to_start.record(waited);
        if called.reached {
            tool.metrics.duration.record(called.took);
        }
        let left = self.timeout(services).saturating_sub(called.took);
        let is_taken = matches!(called.result, Ok(tool::Outcome::Later));
        Report {
            taken_until: is_taken.then(|| services.clock.now().after(left)),
            outcome: match called.result {
                Ok(tool::Outcome::Done { output, .. }) => {
                    let output = called.text.unwrap_or_else(|| Json::from_value(&output));
                    services.memory.count(&output);
                    self.followers.complete_text(self.run, start.step);
                    Outcome::Completed(output)
                }
                Ok(tool::Outcome::Later) => Outcome::Aborted,
                Err(error) => match called.put_off {
                    Some(put_off) => put_off.outcome(error),
                    None if called.reached => {
                        outage::failed(tool, error, start, services.clock.now())
                    }
                    None => Outcome::Failed(error),
                },
            },
            duration_us: u64::try_from(called.took.as_micros()).unwrap_or(u64::MAX),
        }
    }
}

/// Whether all nodes understand the events that were added after the release. If the store fails to answer, that counts
/// as no.
async fn supports_additions(services: &Services) -> bool {
    let answer = services.store.supports(ClusterFeature::Additions).await;
    answer.unwrap_or(false)
}
