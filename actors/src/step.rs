//! The step actor, which makes the attempts of a run's steps, one at a time. It shares a *tray* with its run actor,
//! which holds the attempts to make and the reports of their outcomes.
//!
//! ```text
//!   run actor ── attempts ──> step actor ── reports ──> tray ── StepEnded, StepWaits ──> run actor
//!       ^                                                |                                   |
//!       └──────── the next attempts, or the end ─────────┼───────────────────────────────────┘
//!                 killed, or the tool panicked ──────────┘ also read when the actor ends
//! ```
//!
//! A step actor is reused for the attempts of its run, so that a chain of short steps costs one actor. An actor that is
//! spawned while another one is busy ends after its attempts. When its tool panics, only that actor fails. When the run
//! is cancelled, the actor is killed, which gives its permit back.
//!
//! Steps that start together get an actor each, unless they are [quick](Work::is_quick): spawning an actor takes longer
//! than such a call, so they share one. If one of them waits or takes long after all, the actor leaves the rest to the
//! run actor, which gives each its own.

pub(crate) mod services;
mod tray;
mod work;

use std::collections::VecDeque;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use crane_core::plan::Delivery;
use crane_core::run::{Outcome, StartStep};
use crane_core::tool::{ErrorKind, ToolError};
use crane_core::{Address, Attempt, Json, Round, RunId, StepIndex, ToolName};
use futures_util::future::poll_immediate;
use ractor::{Actor, ActorId, ActorProcessingErr, ActorRef};

use crate::mail::run::RunMsg;
use crate::observe::mailbox::Mailbox;
use crate::observe::metrics::ActorKind;
use crate::ports::tool::Followers;
use crate::step::services::{ActorGuard, Services};
use crate::tools::waiting::WaitRecorder;
use tray::Tray;
pub(crate) use tray::{AttemptId, Attempts, Found};
pub(crate) use work::{Report, Work};

/// The actor that carries out attempts.
#[derive(Debug)]
struct StepActor;

/// A message to a step actor.
#[derive(Debug)]
enum StepMsg {
    /// Carry out the attempts on the tray.
    Work,
}

impl ractor::Message for StepMsg {}

/// A step actor as its run actor sees it.
#[derive(Debug)]
pub(crate) struct StepWorker {
    actor: ActorRef<StepMsg>,
    tray: Arc<Tray>,
    is_killed: bool,
}

impl StepWorker {
    /// Spawns an actor that begins with these attempts, and ends with them unless it `is_kept`.
    pub(crate) async fn spawn(
        services: &Arc<Services>,
        run: &Mailbox<RunMsg>,
        attempts: VecDeque<Box<Work>>,
        is_kept: bool,
    ) -> Result<Self, ActorProcessingErr> {
        let state = StepState::new(services.clone(), Some(run.clone()), attempts, is_kept);
        let (tray, supervisor) = (state.tray.clone(), run.actor().get_cell());
        let (actor, _) = StepActor::spawn_linked(None, StepActor, state, supervisor).await?;
        Ok(Self {
            actor,
            tray,
            is_killed: false,
        })
    }

    pub(crate) fn id(&self) -> ActorId {
        self.actor.get_id()
    }

    /// Gives the actor, which has none, further attempts.
    pub(crate) fn take_up(&self, attempts: VecDeque<Box<Work>>) {
        self.tray.fill(attempts);
        // If it has just died, its termination reports that.
        let _ = self.actor.cast(StepMsg::Work);
    }

    /// Takes its reports, and the attempts that it has not begun.
    pub(crate) fn collect(&self) -> Attempts {
        self.tray.collect()
    }

    /// The step whose attempt it has begun and not ended.
    pub(crate) fn current_step(&self) -> Option<StepIndex> {
        self.tray.current_step()
    }

    /// Ends an attempt if this actor has it. The actor is killed if the attempt is in progress.
    pub(crate) fn abort(&mut self, id: AttemptId) -> Option<Found> {
        let found = self.tray.withdraw(id)?;
        if found == Found::Current {
            self.kill();
        }
        Some(found)
    }

    pub(crate) fn kill(&mut self) {
        self.is_killed = true;
        self.tray.close();
        self.actor.kill();
    }

    /// Whether it was killed, and so takes no other attempt.
    pub(crate) fn is_killed(&self) -> bool {
        self.is_killed
    }

    pub(crate) fn stop(&self) {
        self.actor.stop(None);
    }
}

/// The state of a step actor.
#[derive(Debug)]
struct StepState {
    services: ActorGuard,
    tray: Arc<Tray>,
    /// The actor of its run; `None` for a self-test.
    run: Option<Mailbox<RunMsg>>,
    /// Whether its run has more attempts for it; otherwise it ends with its first ones.
    is_kept: bool,
}

impl StepState {
    fn new(
        services: Arc<Services>,
        run: Option<Mailbox<RunMsg>>,
        attempts: VecDeque<Box<Work>>,
        is_kept: bool,
    ) -> Box<Self> {
        let tray = Arc::new(Tray::default());
        tray.fill(attempts);
        Box::new(Self {
            services: ActorGuard::new(services, ActorKind::Step),
            tray,
            run,
            is_kept,
        })
    }

    /// Carries out the attempts on the tray and leaves their reports there.
    async fn work(&self, myself: &ActorRef<StepMsg>) {
        let mut report = None;
        while let Some(work) = self.tray.advance(report.take()) {
            // Boxed, since ractor copies the future of a handler several times for each message.
            report = Some(Box::pin(self.attempt(&work, myself.get_id())).await);
        }
        match self.run.as_ref().filter(|_| self.is_kept) {
            Some(run) => run.send(RunMsg::StepEnded(myself.get_id())),
            None => myself.stop(None),
        }
    }

    /// Makes one attempt. If it has to wait or takes long, the other attempts go back to the run actor.
    async fn attempt(&self, work: &Work, actor: ActorId) -> Report {
        let recorder = self.run.as_ref().map(|run| WaitRecorder {
            run,
            actor,
            step: work.start.step,
            attempt: work.start.attempt,
            timeout: work.timeout(&self.services),
            needs_durable_permit: work.needs_durable_permit,
        });
        let mut attempt = pin!(work.attempt(&self.services, recorder));
        let at_once = poll_immediate(attempt.as_mut()).await;
        let is_quick = at_once.as_ref().is_some_and(Report::is_quick);
        if let Some(tool) = &work.tool {
            tool.note_pace(is_quick);
        }
        let has_others = !is_quick && self.tray.close();
        if let Some(report) = at_once {
            return report;
        }
        if let Some(run) = self.run.as_ref().filter(|_| has_others) {
            run.send(RunMsg::StepWaits(actor));
        }
        attempt.await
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
        state.work(&myself).await;
        Ok(())
    }

    async fn handle(
        &self,
        myself: ActorRef<StepMsg>,
        StepMsg::Work: StepMsg,
        state: &mut Box<StepState>,
    ) -> Result<(), ActorProcessingErr> {
        state.work(&myself).await;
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

/// Sends an attempt that calls nothing through a step actor, along the same path as any other. Returns whether it ended
/// in time.
pub(crate) async fn self_test(services: Arc<Services>, deadline: Duration) -> bool {
    let id = "self_test";
    let work = Box::new(Work {
        lenders: Vec::new(),
        is_charged: true,
        is_turn: false,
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
            proxied: None,
        }),
        large: None,
        proxied: None,
        needs_durable_permit: false,
        started_at: None,
        accepted: None,
        followers: Followers::default(),
        scheduled: tokio::time::Instant::now(),
    });
    let state = StepState::new(services, None, [work].into(), false);
    let Ok((actor, ended)) = StepActor::spawn(None, StepActor, state).await else {
        return false;
    };
    let in_time = tokio::time::timeout(deadline, ended).await;
    if in_time.is_err() {
        actor.kill();
    }
    matches!(in_time, Ok(Ok(())))
}
