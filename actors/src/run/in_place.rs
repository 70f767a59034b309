//! A fast path that lets other tasks take a run's turns *in place*, without a message to its actor. It serves
//! *entries*, the requests of a workflow's function, and the store's acknowledgements of their events, which arrive
//! through the *doorbell* task.
//!
//! ```text
//!   request ──> entry: turn, append ──> store ──> doorbell: publish, answer ──> request
//!                  └── the actor is busy, or more is to do ──> mailbox <──┘
//! ```
//!
//! A run's state is behind a lock, which its actor holds while it handles a message. A task that brings an entry or an
//! acknowledgement and finds the lock free does what the actor would do, but never waits: it leaves effects and further
//! turns to the actor. It also hands over any panic, which the actor raises as its own, so that its shard restarts it.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::{Arc, Weak};

use crane_core::Seq;
use crane_core::run::Effect;
use ractor::{ActorProcessingErr, ActorStatus};
use tokio::sync::{Mutex, MutexGuard};

use super::{Ending, RunState};
use crate::mail::directory::Listing;
use crate::mail::pending_ack::PendingAck;
use crate::mail::queued::Queued;
use crate::mail::run::{Inlet, RunMsg};
use crate::observe::mailbox::Mailbox;
use crate::support::doorbell::Doorbell;

/// The state of a run behind its lock. Only the actor keeps it alive.
#[derive(Debug)]
pub(crate) struct RunCell(Mutex<Box<RunState>>);

/// The data that the actor and the tasks that act in its place hand to each other.
#[derive(Debug, Default)]
pub(super) struct InPlace {
    cell: Weak<RunCell>,
    /// The run's registration for direct entries. It is set once the run has a function.
    listing: Option<Listing<Weak<dyn Inlet>>>,
    /// Whether the last holder of the lock finished its work, and so left the state consistent.
    is_sound: bool,
    /// What the actor has to carry out before anything else.
    due: Vec<Effect>,
    /// A caught panic for the actor to raise. The mutex only makes the field `Sync`.
    panic: Option<Mutex<Box<dyn Any + Send>>>,
}

/// Delivers the store's acknowledgement directly to a run that has a function, bypassing its mailbox.
pub(super) struct Shortcut {
    doorbell: Arc<Doorbell>,
    cell: Weak<RunCell>,
}

impl RunCell {
    pub(super) fn new(mut state: Box<RunState>) -> Arc<Self> {
        Arc::new_cyclic(|cell| {
            state.in_place.cell = cell.clone();
            Self(Mutex::new(state))
        })
    }

    /// Locks the state for the actor. No other task uses the state again unless [`RunState::finish`] follows.
    pub(super) async fn enter(&self) -> Result<MutexGuard<'_, Box<RunState>>, ActorProcessingErr> {
        let mut state = match self.0.try_lock() {
            Ok(state) => state,
            Err(_) => Box::pin(self.0.lock()).await,
        };
        let left = &mut state.in_place;
        left.is_sound = false;
        if let Some(panic) = left.panic.take() {
            resume_unwind(panic.into_inner());
        }
        if !left.due.is_empty() {
            let due = std::mem::take(&mut left.due);
            Box::pin(state.carry_out(due)).await?;
        }
        Ok(state)
    }

    /// Handles `cause` as the actor would, or returns it if the actor itself has to handle it.
    fn act<T>(&self, cause: T, act: impl FnOnce(&mut RunState, T) -> Vec<Effect>) -> Option<T> {
        let state = self.0.try_lock().ok();
        let Some(mut state) = state.filter(|state| state.allows_others()) else {
            return Some(cause);
        };
        let acted = catch_unwind(AssertUnwindSafe(|| {
            state.in_place.due = act(&mut state, cause);
            let is_done = state.in_place.due.is_empty() && !state.has_turn();
            if is_done {
                state.rest();
            }
            is_done
        }));
        let is_done = acted.unwrap_or_else(|panic| {
            state.in_place.is_sound = false;
            state.in_place.panic = Some(Mutex::new(panic));
            false
        });
        if !is_done {
            state.me.send(RunMsg::Proceed);
        }
        None
    }
}

impl Shortcut {
    /// Tells the run from any thread that its events up to `seq` are durable.
    pub(super) fn acknowledge(self, seq: Seq, pending: PendingAck, actor: Mailbox<RunMsg>) {
        let Self { doorbell, cell } = self;
        doorbell.ring(move || {
            let Some(cell) = cell.upgrade() else { return };
            let left = cell.act(pending, |state, pending| {
                let effects = state.durable(seq, pending);
                if effects.is_empty() {
                    state.look_around();
                }
                effects
            });
            if let Some(pending) = left {
                actor.send(RunMsg::Durable(seq, Ok(()), pending));
            }
        });
    }
}

impl Inlet for RunCell {
    fn take(&self, queued: Queued) -> Option<Queued> {
        self.act(queued, |state, queued| {
            state.queue.push_back(queued);
            state.look_around();
            // Only the actor can wait for the store.
            if !state.has_turn() || state.runs_to_read().is_some() {
                return Vec::new();
            }
            let effects = state.take_turn();
            state.count_memory();
            effects
        })
    }
}

impl RunState {
    /// Records that the actor finished handling its message, so that other tasks may use the state again.
    pub(super) fn finish(&mut self) -> Ending {
        self.in_place.is_sound = true;
        self.ending
    }

    /// Whether another task may act in the actor's place. After its shard failed, the actor may not have seen its kill
    /// yet, and the run must not take an acknowledgement then: see [`PendingAck`].
    fn allows_others(&self) -> bool {
        self.in_place.is_sound
            && self.in_place.due.is_empty()
            && !self.stopping
            && !self.term.is_closing()
            && self.shard.actor().get_status() == ActorStatus::Running
    }

    /// Registers the run so that its functions' entries come here directly. A rehearsal is not registered, since it
    /// reads its source before each turn.
    pub(super) fn invite_entries(&mut self) {
        if self.in_place.listing.is_none() && self.run.rehearsed().is_none() {
            let (actor, cell) = (self.me.actor().get_id(), self.in_place.cell.clone());
            self.in_place.listing = Some(self.shards.inlets.list(self.run.id, actor, cell));
        }
    }

    /// The direct route for the acknowledgement of a batch that the run waits for. There is none while an earlier batch
    /// is unacknowledged, since it must not be overtaken.
    pub(super) fn shortcut(&self) -> Option<Shortcut> {
        if self.in_place.listing.is_none() || !self.unsaved.saving.is_empty() {
            return None;
        }
        let doorbell = self.services.doorbell.get_or_init(Doorbell::start);
        let (doorbell, cell) = (doorbell.clone()?, self.in_place.cell.clone());
        Some(Shortcut { doorbell, cell })
    }
}
