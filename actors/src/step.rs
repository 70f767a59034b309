//! Attempts of steps, one at a time.
//!
//! ```text
//!   run actor ── Work ──> step actor ── report ──> left for the run actor ── StepEnded ──> run actor
//!       ^                                                  |                                   |
//!       └──────── the next attempt, or the end ────────────┼───────────────────────────────────┘
//!                 killed, or the tool panicked ────────────┘ also read when the actor ends
//! ```
//!
//! A step actor carries out the attempts of its run one after the other, so that a chain of short steps
//! costs one actor; those that start while another runs end with their attempt. It leaves each report where the run actor finds it in any case: its termination may
//! arrive before a message that it has sent. When its tool panics, it fails alone; when the run is
//! cancelled, it is killed, which gives its permit back.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use crane_core::event::{Accepted, Labels};
use crane_core::model::ModelCall;
use crane_core::plan::Delivery;
use crane_core::run::{Outcome, StartStep};
use crane_core::tool::{ErrorKind, ToolError};
use crane_core::trace::{SpanKey, TraceContext};
use crane_core::{Address, Attempt, Json, Round, RunId, StepIndex, Timestamp, ToolName, limits};
use ractor::{Actor, ActorId, ActorProcessingErr, ActorRef};

use crate::mailbox::Mailbox;
use crate::metrics::ActorKind;
use crate::models::{self, Calling};
use crate::probe;
use crate::run::RunMsg;
use crate::secrets::{Filled, GivenSecret};
use crate::services::{ActorGuard, Services};
use crate::term::ShardTerm;
use crate::tool::{self, Followers, Origin};
use crate::tools::call::{self, Call};
use crate::tools::entry::{ToolEntry, WaitLimit};
use crate::tools::outage;
use crate::waiting::WaitRecorder;

/// The actor that carries out attempts.
#[derive(Debug)]
struct StepActor;

/// A message to a step actor.
#[derive(Debug)]
enum StepMsg {
    /// Carry out this attempt.
    Attempt(Box<Work>),
}

impl ractor::Message for StepMsg {}

/// An attempt that is to be made.
#[derive(Debug)]
pub(crate) struct Work {
    /// The term of the run's shard; `None` for a self-test.
    pub(crate) term: Option<Arc<ShardTerm>>,
    /// `None` when the node has no such tool (any more).
    pub(crate) tool: Option<Arc<ToolEntry>>,
    pub(crate) run: RunId,
    pub(crate) start: Box<StartStep>,
    /// Whether the call, if it has to wait, begins only when the end of its wait is durable.
    pub(crate) needs_durable_permit: bool,
    /// The labels and the trace of the run.
    pub(crate) accepted: Option<Arc<Accepted>>,
    pub(crate) followers: Followers,
    pub(crate) scheduled: tokio::time::Instant,
}

/// Where a step actor leaves its report.
type Outbox = Arc<Mutex<Option<Report>>>;

/// A step actor as its run actor sees it.
#[derive(Debug)]
pub(crate) struct StepWorker {
    actor: ActorRef<StepMsg>,
    outbox: Outbox,
}

impl StepWorker {
    /// Spawns an actor that begins with this attempt, and ends with it unless it `is_kept`.
    pub(crate) async fn spawn(
        services: &Arc<Services>,
        run: &Mailbox<RunMsg>,
        work: Box<Work>,
        is_kept: bool,
    ) -> Result<Self, ActorProcessingErr> {
        let outbox = Outbox::default();
        let state = Box::new(StepState {
            services: ActorGuard::new(services.clone(), ActorKind::Step),
            first: Some(work),
            outbox: outbox.clone(),
            run: Some(run.clone()),
            is_kept,
        });
        let supervisor = run.actor().get_cell();
        let (actor, _) = StepActor::spawn_linked(None, StepActor, state, supervisor).await?;
        Ok(Self { actor, outbox })
    }

    pub(crate) fn id(&self) -> ActorId {
        self.actor.get_id()
    }

    /// Gives the actor, which has none, another attempt.
    pub(crate) fn take_up(&self, work: Box<Work>) {
        // If it has just died, its termination reports that.
        let _ = self.actor.cast(StepMsg::Attempt(work));
    }

    /// The report of its last attempt, if that came to an end.
    pub(crate) fn take_report(&self) -> Option<Report> {
        let mut outbox = self.outbox.lock().unwrap_or_else(PoisonError::into_inner);
        outbox.take()
    }

    pub(crate) fn kill(&self) {
        self.actor.kill();
    }

    pub(crate) fn stop(&self) {
        self.actor.stop(None);
    }
}

/// The state of a step actor.
#[derive(Debug)]
struct StepState {
    services: ActorGuard,
    first: Option<Box<Work>>,
    outbox: Outbox,
    /// The actor of its run; `None` for a self-test.
    run: Option<Mailbox<RunMsg>>,
    /// Whether its run has more attempts for it; otherwise it ends with its first.
    is_kept: bool,
}

/// What came of an attempt.
#[derive(Debug)]
pub(crate) struct Report {
    pub(crate) outcome: Outcome,
    pub(crate) duration_us: u64,
    /// Until when it continues elsewhere, if it does; then there is no outcome yet.
    pub(crate) taken_until: Option<Timestamp>,
}

impl Report {
    /// The attempt ended before it reached its tool.
    fn not_called(outcome: Outcome) -> Self {
        Self {
            outcome,
            duration_us: 0,
            taken_until: None,
        }
    }
}

impl StepState {
    /// Carries out an attempt and leaves the report.
    async fn work(&self, work: Box<Work>, myself: &ActorRef<StepMsg>) {
        let recorder = self.run.as_ref().map(|run| WaitRecorder {
            run,
            actor: myself.get_id(),
            step: work.start.step,
            attempt: work.start.attempt,
            timeout: work.timeout(),
            needs_durable_permit: work.needs_durable_permit,
        });
        let report = work.attempt(&self.services, recorder).await;
        *self.outbox.lock().unwrap_or_else(PoisonError::into_inner) = Some(report);
        match self.run.as_ref().filter(|_| self.is_kept) {
            Some(run) => run.send(RunMsg::StepEnded(myself.get_id())),
            None => myself.stop(None),
        }
    }
}

impl Work {
    /// The input with its secrets and links, and the links as what has to be hidden.
    async fn fill(&self, services: &Services) -> Result<(Filled, Vec<GivenSecret>), ToolError> {
        let StartStep {
            tool,
            input,
            secrets,
            links,
            ..
        } = &*self.start;
        let store = services.store.as_ref();
        let links = services.links.give(store, self.run, input, links).await?;
        let filled = services.secrets.fill(tool, input, secrets, &links).await?;
        let links = links.into_iter();
        let links = links.map(|link| GivenSecret::new("link", link.url));
        Ok((filled, links.collect()))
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
    fn timeout(&self) -> Duration {
        let tool = self.tool.as_ref().filter(|_| self.start.model.is_none());
        let declared = tool.map_or(limits::MODEL_REQUEST_TIME, |tool| tool.spec().timeout);
        self.start.timeout.unwrap_or(declared)
    }

    /// How long the attempt may still wait for its tool or model.
    fn wait_limit(&self, services: &Services) -> WaitLimit {
        let waited = self
            .start
            .refused_since
            .map_or(Duration::ZERO, |at| services.clock.now().since(at));
        WaitLimit::of_step(self.start.start_within).after(waited)
    }

    /// Sends one request to a model, and its text to those who follow the run.
    async fn ask_model(
        &self,
        services: &Services,
        call: &ModelCall,
        recorder: Option<WaitRecorder<'_>>,
    ) -> Report {
        let (origin, no_labels) = (self.origin(), Labels::new());
        let how = Calling {
            origin: Some(&origin),
            labels: self
                .accepted
                .as_ref()
                .map_or(&no_labels, |accepted| &accepted.labels),
            trace: self.trace(),
            timeout: self.start.timeout,
            wait_limit: self.wait_limit(services),
            recorder,
        };
        let mut text = self.followers.text(&origin);
        let term = self.term.as_deref();
        let called = models::call(services, term, call, how, &mut |piece| text.push(piece)).await;
        let waited = self.scheduled.elapsed().saturating_sub(called.took);
        services.metrics.schedule_to_start.record(waited);
        Report {
            outcome: match called.result {
                Ok(completion) => Outcome::Answered(Arc::new(completion)),
                Err(failure) if called.is_put_off => Outcome::Refused(failure.error),
                Err(failure) => Outcome::Unanswered(failure),
            },
            duration_us: u64::try_from(called.took.as_micros()).unwrap_or(u64::MAX),
            taken_until: None,
        }
    }

    async fn attempt(&self, services: &Services, recorder: Option<WaitRecorder<'_>>) -> Report {
        if let Some(call) = &self.start.model {
            return Box::pin(self.ask_model(services, call, recorder)).await;
        }
        let Some(tool) = &self.tool else {
            if self.start.tool.as_str() == crate::bulk::TOOL {
                let output = Box::pin(crate::bulk::call(services.runs(), &self.start)).await;
                return Report::not_called(output.map_or_else(Outcome::Failed, Outcome::Completed));
            }
            let (tools, now) = (services.tools.current(), services.clock.now());
            return Report::not_called(outage::missing(&tools, &self.start, now));
        };
        let start = &self.start;
        let filled = match start.secrets.is_empty() && start.links.is_empty() {
            true => Ok((start.input.to_value().into(), Vec::new())),
            false => Box::pin(self.fill(services)).await,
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
                secrets: input.secrets,
                links,
                origin: Some(self.origin()),
                trace: self.trace(),
                followers: self.followers.clone(),
                timeout: self.start.timeout,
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
        let left = self.timeout().saturating_sub(called.took);
        let is_taken = matches!(called.result, Ok(tool::Outcome::Later));
        Report {
            taken_until: is_taken.then(|| services.clock.now().after(left)),
            outcome: match called.result {
                Ok(tool::Outcome::Done { output, .. }) => {
                    Outcome::Completed(Json::from_value(&output))
                }
                Ok(tool::Outcome::Later) => Outcome::Aborted,
                Err(error) if called.is_put_off => Outcome::Refused(error),
                Err(error) if called.reached => {
                    outage::failed(tool, error, start, services.clock.now())
                }
                Err(error) => Outcome::Failed(error),
            },
            duration_us: u64::try_from(called.took.as_micros()).unwrap_or(u64::MAX),
        }
    }
}

impl Actor for StepActor {
    type Msg = StepMsg;
    // Boxed: the state moves through several futures between spawning and termination.
    type State = Box<StepState>;
    type Arguments = Box<StepState>;

    async fn pre_start(
        &self,
        _myself: ActorRef<StepMsg>,
        state: Box<StepState>,
    ) -> Result<Box<StepState>, ActorProcessingErr> {
        Ok(state)
    }

    async fn post_start(
        &self,
        myself: ActorRef<StepMsg>,
        state: &mut Box<StepState>,
    ) -> Result<(), ActorProcessingErr> {
        if let Some(work) = state.first.take() {
            state.work(work, &myself).await;
        }
        Ok(())
    }

    async fn handle(
        &self,
        myself: ActorRef<StepMsg>,
        message: StepMsg,
        state: &mut Box<StepState>,
    ) -> Result<(), ActorProcessingErr> {
        let StepMsg::Attempt(work) = message;
        state.work(work, &myself).await;
        Ok(())
    }
}

/// The report of an attempt whose actor ended without one.
pub(crate) fn report_of_panic(reason: &str) -> Report {
    Report {
        outcome: Outcome::Failed(ToolError::new(
            ErrorKind::Panic,
            format!("the tool panicked: {reason}"),
        )),
        duration_us: 0,
        taken_until: None,
    }
}

/// Sends an attempt of a step that calls nothing through an actor, as every attempt goes. Whether it
/// came to its end in time.
pub(crate) async fn self_test(services: Arc<Services>) -> bool {
    let id = "self_test";
    let work = Box::new(Work {
        term: None,
        tool: None,
        run: RunId::from_bytes([0; 16]),
        start: Box::new(StartStep {
            step: StepIndex(0),
            address: Address::new(id),
            turn: None,
            attempt: Attempt(1),
            round: Round(1),
            tool: ToolName::new(id),
            input: Json::null(),
            secrets: Vec::new(),
            links: Vec::new(),
            timeout: None,
            start_within: None,
            refused_since: None,
            delivery: Delivery::AtLeastOnce,
            model: None,
        }),
        needs_durable_permit: false,
        accepted: None,
        followers: Followers::default(),
        scheduled: tokio::time::Instant::now(),
    });
    let state = Box::new(StepState {
        services: ActorGuard::new(services, ActorKind::Step),
        first: Some(work),
        outbox: Outbox::default(),
        run: None,
        is_kept: false,
    });
    let Ok((actor, ended)) = StepActor::spawn(None, StepActor, state).await else {
        return false;
    };
    let in_time = tokio::time::timeout(probe::DEADLINE, ended).await;
    if in_time.is_err() {
        actor.kill();
    }
    matches!(in_time, Ok(Ok(())))
}
