//! A shard actor, which manages the runs of many logical shards.
//!
//! [`crate::support::term::ShardTerms`] says which logical shards the node owns, and in which epoch; each such period
//! of ownership is a *term*. The actor follows that table, even if messages are lost or reordered ([`ownership`]).
//!
//! It admits runs to the node's limited slots for active runs, spawns and restarts their actors, keeps their timers,
//! stops (*passivates*) the actors of waiting runs, and wakes them again. It tracks the state of each run's actor
//! ([`Slot`]). Messages for a run without a running actor are buffered here, since a stopping actor drops its queue.
//!
//! ```text
//!   Submit ──> slot free? ── yes ──> Active <──────── loaded <── Loading <── timer, message, retry
//!                 │ no                 │  │ Idle                  ^  ^
//!                 v                    │  └──> Passivating ──────┘  │
//!          accepted, pending ──────────│──── a slot is free ────────┤
//!                                      └── failed ──> Backoff ──────┘   (or poisoned)
//! ```

mod activation;
mod admission;
mod adoption;
mod closing;
pub(crate) mod latecomers;
mod ownership;
mod queue;
mod restoring;
mod supervision;
mod timers;

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use crane_core::RunId;
use crane_core::restart::RestartIntensity;
use crane_core::tenant::Share;
use crane_store::Unfinished;
use ractor::{Actor, ActorId, ActorProcessingErr, ActorRef, SupervisionEvent};

use crate::admission::slots::{Need, RunPermit};
use crate::mail::queued::Queued;
use crate::mail::run::RunMsg;
use crate::mail::shards::{ShardMsg, Shards};
use crate::observe::mailbox::{Mail, Mailbox};
use crate::observe::metrics::ActorKind;
use crate::step::services::{ActorGuard, Services};
use crate::support::term::{ShardTerm, UnderWay};
use adoption::Adoptions;
use closing::Closing;
use queue::Queue;
use timers::Timers;

/// The actor that carries the runs of many logical shards.
#[derive(Debug)]
pub(crate) struct RunShard;

/// What a shard is given.
#[derive(Debug)]
pub(crate) struct ShardArgs {
    pub(crate) services: Arc<Services>,
    pub(crate) shards: Arc<Shards>,
    /// Which of the node's shards it is.
    pub(crate) index: usize,
    /// The unfinished runs to resume, if they were already read; otherwise the shard reads them.
    pub(crate) inherited: Option<Vec<Unfinished>>,
}

/// The state of one run's actor, as its shard sees it. This is not one of the node's slots for active runs, which is a
/// `RunPermit`.
#[derive(Debug)]
enum Slot {
    /// The actor runs.
    Active(Mailbox<RunMsg>, Hold),
    /// The actor was asked to stop; messages wait.
    Passivating(Mailbox<RunMsg>, Hold),
    /// The run is being read from the store; messages wait.
    Loading(Hold),
    /// The actor failed and its restart is scheduled; messages wait.
    Backoff(Hold),
}

/// What a shard keeps for a run in every state of its actor, such as its slot and its buffered messages.
#[derive(Debug)]
struct Hold {
    /// Counts the run as active in the current term of its shard.
    under: UnderWay,
    /// Its slot; `None` for a run that was only woken to be cancelled, or to record what was sent to it.
    permit: Option<RunPermit>,
    /// Whether it asks for a slot as soon as it is loaded, which is when its tenant is known.
    wants_slot: bool,
    /// What it asks for if it has to queue for a slot.
    need: Need,
    share: Share,
    buffer: VecDeque<Queued>,
    /// Whether a write of an earlier actor has ended since the run's load began.
    may_be_outdated: bool,
}

impl Hold {
    fn new(term: Arc<ShardTerm>, permit: Option<RunPermit>) -> Self {
        Self {
            under: UnderWay::new(term),
            permit,
            wants_slot: false,
            need: Need::Resume,
            share: Share::default(),
            buffer: VecDeque::new(),
            may_be_outdated: false,
        }
    }

    fn term(&self) -> &Arc<ShardTerm> {
        self.under.term()
    }
}

/// The state of a shard.
#[derive(Debug)]
pub(crate) struct ShardState {
    services: ActorGuard,
    shards: Arc<Shards>,
    index: usize,
    /// This actor's own mailbox, for those who answer it.
    me: Mailbox<ShardMsg>,
    /// The logical shards that it carries, as far as the node owns them: see [`ownership`].
    held: Vec<Option<Arc<ShardTerm>>>,
    runs: HashMap<RunId, Slot>,
    actors: HashMap<ActorId, RunId>,
    timers: Timers,
    pending: Queue,
    budgets: HashMap<RunId, RestartIntensity>,
    closings: Vec<Closing>,
    adoptions: Adoptions,
}

impl ShardState {
    /// Takes out the slot of a run if it is the one that is meant; any other stays.
    fn take_slot(&mut self, run: RunId, is_meant: impl FnOnce(&Slot) -> bool) -> Option<Slot> {
        let is_there = self.runs.get(&run).is_some_and(is_meant);
        is_there.then(|| self.runs.remove(&run)).flatten()
    }
}

impl Actor for RunShard {
    type Msg = Mail<ShardMsg>;
    type State = ShardState;
    type Arguments = ShardArgs;

    async fn pre_start(
        &self,
        myself: ActorRef<Mail<ShardMsg>>,
        args: ShardArgs,
    ) -> Result<ShardState, ActorProcessingErr> {
        let depth = &args.shards.counts(args.index).depth;
        let me = Mailbox::new(myself, depth);
        let (slots, shard) = (args.services.admission.slots.clone(), me.clone());
        let recipient = move |run, permit| shard.send(ShardMsg::Slot(run, permit));
        let mut state = ShardState {
            me,
            services: ActorGuard::new(args.services, ActorKind::Shard),
            shards: args.shards,
            index: args.index,
            held: Vec::new(),
            runs: HashMap::new(),
            actors: HashMap::new(),
            timers: Timers::default(),
            pending: Queue::new(slots, Arc::new(recipient)),
            budgets: HashMap::new(),
            closings: Vec::new(),
            adoptions: Adoptions::new(),
        };
        if let Some(inherited) = args.inherited {
            state.hold_all();
            state.take_up_all(&inherited);
            let terms = state.held.iter().flatten();
            let fences = Vec::from_iter(terms.map(|term| term.fence()));
            state.listed(&fences);
        }
        Ok(state)
    }

    async fn post_start(
        &self,
        _myself: ActorRef<Mail<ShardMsg>>,
        state: &mut ShardState,
    ) -> Result<(), ActorProcessingErr> {
        state.timers.arm(&state.me, &state.services.clock);
        state.show_load();
        Ok(())
    }

    async fn handle(
        &self,
        _myself: ActorRef<Mail<ShardMsg>>,
        mail: Mail<ShardMsg>,
        state: &mut ShardState,
    ) -> Result<(), ActorProcessingErr> {
        let _timer = state.services.metrics.kind(ActorKind::Shard).time();
        let mut activation = None;
        match mail.message {
            ShardMsg::Submit(submit) => activation = state.submit(*submit),
            ShardMsg::Accepted(run, epoch, waiting) => state.accepted(run, epoch, *waiting),
            ShardMsg::Deliver(run, queued) => state.deliver(run, queued),
            ShardMsg::Describe(run, describer) => state.describe(run, describer),
            ShardMsg::Resume(run) => state.resume(run),
            ShardMsg::LateWrite(run) => state.late_write(run),
            ShardMsg::Owned => state.reconcile(),
            ShardMsg::Restored(runs) => state.restored(runs),
            ShardMsg::Listed(fences) => state.listed(&fences),
            ShardMsg::Loaded(run, epoch, result) => activation = state.loaded(run, epoch, *result),
            ShardMsg::Slot(run, permit) => state.got_slot(run, permit),
            ShardMsg::SetTimer(run, epoch, at, share) => state.set_timer(run, epoch, at, share),
            ShardMsg::TimersDue => state.fire_timers(),
            ShardMsg::Idle(actor) => state.idle(actor),
            ShardMsg::Busy(actor) => state.busy(actor),
            ShardMsg::Restart(run, epoch) => state.restart(run, epoch),
            ShardMsg::Poisoned(run, epoch, has_work_left) => {
                state.poisoned(run, epoch, has_work_left)
            }
            // The caller may have stopped waiting.
            ShardMsg::Probe(reply) => drop(reply.send(())),
            ShardMsg::Close(shards, reply) => state.close(&shards, reply),
            ShardMsg::Interrupt => state.interrupt(),
            #[cfg(any(test, feature = "testing"))]
            ShardMsg::Panic(None) => panic!("asked to panic"),
            #[cfg(any(test, feature = "testing"))]
            ShardMsg::Panic(Some(run)) => state.panic_run(run),
            #[cfg(test)]
            ShardMsg::Stick(until) => drop(until.await),
        }
        state.spawn(activation).await?;
        state.show_load();
        Ok(())
    }

    async fn handle_supervisor_evt(
        &self,
        _myself: ActorRef<Mail<ShardMsg>>,
        event: SupervisionEvent,
        state: &mut ShardState,
    ) -> Result<(), ActorProcessingErr> {
        match event {
            SupervisionEvent::ActorTerminated(cell, left, _) => {
                state.run_stopped(cell.get_id(), left);
            }
            SupervisionEvent::ActorFailed(cell, error) => {
                state.run_failed(cell.get_id(), &error);
            }
            SupervisionEvent::ActorStarted(_)
            | SupervisionEvent::ProcessGroupChanged(_)
            | SupervisionEvent::PidLifecycleEvent(_) => {}
        }
        state.show_load();
        Ok(())
    }
}
