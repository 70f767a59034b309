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

mod work;

use std::sync::{Arc, Mutex, PoisonError};

use crane_core::plan::Delivery;
use crane_core::run::{Outcome, StartStep};
use crane_core::tool::{ErrorKind, ToolError};
use crane_core::{Address, Attempt, Json, Round, RunId, StepIndex, ToolName};
use ractor::{Actor, ActorId, ActorProcessingErr, ActorRef};

use crate::mailbox::Mailbox;
use crate::metrics::ActorKind;
use crate::probe;
use crate::run::RunMsg;
use crate::services::{ActorGuard, Services};
use crate::tool::Followers;
use crate::waiting::WaitRecorder;
pub(crate) use work::{Report, Work};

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

impl StepState {
    /// Carries out an attempt and leaves the report.
    async fn work(&self, work: Box<Work>, myself: &ActorRef<StepMsg>) {
        let recorder = self.run.as_ref().map(|run| WaitRecorder {
            run,
            actor: myself.get_id(),
            step: work.start.step,
            attempt: work.start.attempt,
            timeout: work.timeout(&self.services),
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
        large: None,
        needs_durable_permit: false,
        started_at: None,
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
