//! Activates a stored run: loads it, queues the inputs that recover it, and spawns its actor. It also stops the actor
//! again when the run is idle. A `Hold` is what the shard keeps for the run meanwhile, including the `permit` for its
//! slot among the node's active runs. A `term` is one period of owning a shard, and a *parked* run is a cached copy
//! that saves the load.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use crane_core::run::{Command, Phase};
use crane_core::tenant::Share;
use crane_core::{Epoch, Run, RunId, Timestamp, limits};
use crane_store::Error;
use ractor::{Actor, ActorId, ActorProcessingErr};
use tokio::sync::oneshot;

use super::{Hold, ShardState, Slot};
use crate::admission::slots::{Need, Rank};
use crate::mail::queued::{Queued, Reply};
use crate::mail::run::RunMsg;
use crate::mail::shards::{LoadedRun, ShardMsg};
use crate::mail::viewer::Viewer;
use crate::observe::mailbox::{Mail, Mailbox};
use crate::observe::metrics::ActorKind;
use crate::run::{RunActor, RunArgs};
use crate::step::services::Services;
use crate::support::error::{ChangeError, LoadError};
use crate::workers::catalog;
use crate::workers::sweeper::Sweeper;

/// A run that is about to get an actor.
pub(super) struct Activation {
    args: Box<RunArgs>,
    hold: Hold,
}

/// Whether an input is refused while its run cannot have a slot. The result of a worker is recorded without one.
fn needs_slot(queued: &Queued) -> bool {
    matches!(
        queued.input,
        Command::Retry(_) | Command::StepReported { .. }
    ) && !matches!(queued.reply, Reply::Durable(_))
}

/// The names of the tools whose tasks workers are executing for this run.
fn held_tools(run: &Run) -> Vec<&str> {
    let held = run.running_calls().filter(|(_, it)| it.lease.is_some());
    Vec::from_iter(held.filter_map(|(step, _)| Some(run.tool(step)?.as_str())))
}

impl LoadedRun {
    pub(super) async fn read(
        services: &Arc<Services>,
        id: RunId,
        parked: Option<Box<Run>>,
    ) -> Result<Option<Self>, LoadError> {
        services.learn_rewinds().await?;
        let was_parked = parked.is_some();
        let stored = match parked {
            Some(run) => Some(*run),
            None => services.load(id).await?,
        };
        let Some(run) = stored else {
            return Ok(None);
        };
        if let Some(source) = run.forked_from() {
            super::latecomers::check(services, id, source);
        }
        // A task is counted under the declaration of its tool, which this node may have missed.
        catalog::learn(services, &held_tools(&run)).await?;
        let was_on_trial = services.quarantine.was_on_trial(&run).await?;
        Ok(Some(Self {
            run,
            was_on_trial,
            was_parked,
        }))
    }
}

impl ShardState {
    /// Prepares the actor of a run.
    pub(super) fn activation(
        &self,
        run: Run,
        inputs: VecDeque<Queued>,
        hold: Hold,
        watcher: Option<oneshot::Sender<Run>>,
    ) -> Activation {
        let args = Box::new(RunArgs {
            services: self.services.clone(),
            shards: self.shards.clone(),
            term: hold.term().clone(),
            shard: self.me.clone(),
            has_slot: hold.permit.is_some(),
            run,
            was_parked: false,
            inputs,
            watcher,
            release: None,
        });
        Activation { args, hold }
    }

    /// Spawns the actor of a run, if there is one to activate.
    pub(super) async fn spawn(
        &mut self,
        activation: Option<Activation>,
    ) -> Result<(), ActorProcessingErr> {
        let Some(Activation { args, hold }) = activation else {
            return Ok(());
        };
        let (id, supervisor) = (args.run.id, self.me.actor().get_cell());
        // Boxed, since ractor copies the future of a handler several times for each message.
        let (actor, _) = Box::pin(RunActor::spawn_linked(None, RunActor, args, supervisor)).await?;
        self.actors.insert(actor.get_id(), id);
        let depth = &self.services.metrics.kind(ActorKind::Run).depth;
        let mailbox = Mailbox::new(actor, depth);
        self.runs.insert(id, Slot::Active(mailbox, hold));
        Ok(())
    }

    /// Sends an input to a run, and starts its actor if necessary.
    pub(super) fn deliver(&mut self, run: RunId, queued: Queued) {
        let shard = run.shard();
        let Some(term) = self.term(shard) else {
            queued.reply.refuse(ChangeError::Elsewhere(shard));
            return;
        };
        match self.runs.get_mut(&run) {
            Some(Slot::Active(actor, _)) => {
                actor.send(RunMsg::Input(queued));
            }
            Some(Slot::Passivating(_, hold) | Slot::Loading(hold) | Slot::Backoff(hold)) => {
                hold.buffer.push_back(queued);
            }
            None if !term.wakes() => queued.reply.refuse(ChangeError::Elsewhere(shard)),
            None if self.services.admission.slots.is_full() && needs_slot(&queued) => {
                self.refuse_for_slot(queued);
            }
            None => {
                // A cancel does not wait for a slot, since it must work on a full node. Nor does a message to the run:
                // it is recorded, and the work that follows waits for a slot. So the run leaves the queue here.
                self.pending.remove(run);
                let mut hold = Hold::new(term, None);
                hold.wants_slot = true;
                hold.buffer.push_back(queued);
                self.load(run, hold);
            }
        }
    }

    fn refuse_for_slot(&self, queued: Queued) {
        let limit = self.services.limits.active_runs;
        queued.reply.refuse(ChangeError::TooMany { limit });
    }

    /// Counts the slot of a loaded run for its tenant, or tries to get one for a run that was woken.
    fn settle_slot(&self, run: &Run, hold: &mut Hold) {
        hold.share = self.services.tenants.share(run);
        if let Some(permit) = &mut hold.permit {
            permit.assign(&hold.share.tenant);
        } else if std::mem::take(&mut hold.wants_slot) {
            // A run that waits for a concurrency key was already counted by the cluster-wide limits on starts.
            let is_new = run.phase == Phase::Pending && !run.is_queued() && !run.was_delayed();
            let need = if is_new {
                Need::of_new(run.id)
            } else {
                Need::Resume
            };
            hold.permit = self.services.admission.slots.try_take(need, &hold.share);
            if hold.permit.is_none() {
                hold.need = need;
                if let Some(queued) = hold.buffer.pop_front_if(|first| needs_slot(first)) {
                    self.refuse_for_slot(queued);
                }
            }
        }
    }

    /// Forwards a request for a run's state to its actor. Without an actor it is dropped, and the caller reads the
    /// store.
    pub(super) fn describe(&self, run: RunId, describer: Viewer) {
        if let Some(Slot::Active(actor, _)) = self.runs.get(&run) {
            actor.send(RunMsg::Describe(describer));
        }
    }

    /// Handles a run that was loaded: prepares its actor with the buffered inputs and those that recover the run.
    pub(super) fn loaded(
        &mut self,
        id: RunId,
        epoch: Epoch,
        result: Result<Option<LoadedRun>, LoadError>,
    ) -> Option<Activation> {
        let mut hold = self.take_loading(id, epoch)?;
        if hold.may_be_outdated {
            self.load(id, hold);
            return None;
        }
        let LoadedRun {
            run,
            was_on_trial,
            was_parked,
        } = match result {
            Ok(Some(loaded)) => loaded,
            Ok(None) => {
                tracing::debug!(run_id = %id, "the store has no such run");
                self.leave(id, hold);
                return None;
            }
            // Nothing is wrong with the run, and the store may be back soon.
            Err(LoadError::Store(Error::Unavailable(detail))) => {
                tracing::warn!(run_id = %id, %detail, "run cannot be loaded now, will be tried again");
                self.runs.insert(id, Slot::Backoff(hold));
                let again = move || Mail::uncounted(ShardMsg::Restart(id, epoch));
                self.me.actor().send_after(limits::RELOAD_PAUSE, again);
                return None;
            }
            Err(error) => {
                tracing::error!(run_id = %id, %error, "run cannot be loaded");
                self.leave(id, hold);
                return None;
            }
        };
        self.settle_slot(&run, &mut hold);
        // An actor that failed may not have published what it wrote, above all the run's end.
        if run.status().is_ended() || self.budgets.contains_key(&id) {
            self.services.hub.look_again(id);
        }
        // A request of the model proxy starts its call at once, so it has to follow the recovery.
        let (mut requests, mut inputs): (VecDeque<_>, VecDeque<_>) =
            std::mem::take(&mut hold.buffer)
                .into_iter()
                .partition(|queued| matches!(queued.input, Command::Proxy(_)));
        for input in Sweeper::new(&self.services, &self.shards).adopt(&run, hold.term()) {
            inputs.push_front(Queued::silent(input));
        }
        self.adopted(id);
        if run.status().is_ended() && inputs.is_empty() && requests.is_empty() {
            self.leave(id, hold);
            return None;
        }
        // Recovery comes after the buffered commands, so that a cancelled run does not restart its lost attempts. It
        // must still be in the first turn, or attempts that this actor starts would be taken for lost ones.
        let place = inputs.len().min(limits::TURN_INPUTS - 2);
        // If the run's own actor failed here, it alone caused the loss of its attempts. Otherwise they were lost with a
        // node.
        let has_failed = self.budgets.contains_key(&id);
        let alone = has_failed || was_on_trial || self.services.ran_alone.load(Relaxed);
        inputs.insert(place, Queued::silent(Command::Recovered { alone }));
        if run.phase == Phase::Pending {
            let waited = self.services.clock.now().since(run.created_at);
            if !run.was_delayed() {
                self.services.metrics.queue_wait.record(waited);
            }
            inputs.insert(place + 1, Queued::silent(Command::Start));
        }
        inputs.append(&mut requests);
        // A run without a slot starts nothing and is loaded again later, so it needs no quarantine yet.
        let release = (run.suspect(alone, &self.services.limits))
            .filter(|_| !has_failed && hold.permit.is_some())
            .map(|suspect| (self.services.quarantine).admit(&run, suspect, hold.term().fence()));
        let mut activation = self.activation(run, inputs, hold, None);
        (activation.args.release, activation.args.was_parked) = (release, was_parked);
        Some(activation)
    }

    /// What is held for a run that is being loaded in this epoch.
    fn take_loading(&mut self, id: RunId, epoch: Epoch) -> Option<Hold> {
        let is_meant =
            |slot: &Slot| matches!(slot, Slot::Loading(hold) if hold.term().epoch() == epoch);
        match self.take_slot(id, is_meant)? {
            Slot::Loading(hold) => Some(hold),
            Slot::Active(..) | Slot::Passivating(..) | Slot::Backoff(_) => None,
        }
    }

    /// Cleans up after a run that gets no actor after all. Its failures must not count for a later run with its id.
    fn leave(&mut self, id: RunId, hold: Hold) {
        self.adopted(id);
        self.budgets.remove(&id);
        drop(hold);
        self.report_closed();
    }

    pub(super) fn set_timer(&mut self, run: RunId, epoch: Epoch, at: Timestamp, share: Share) {
        if self.is_of_now(run.shard(), epoch) {
            self.timers.set(run, at, share);
            self.timers.arm(&self.me, &self.services.clock);
        }
    }

    pub(super) fn fire_timers(&mut self) {
        let due = self.timers.due(self.services.clock.now());
        for (run, share) in due {
            match self.runs.get_mut(&run) {
                Some(Slot::Active(actor, _)) => {
                    actor.send(RunMsg::Input(Queued::silent(Command::TimerFired)));
                }
                Some(Slot::Passivating(_, hold) | Slot::Loading(hold) | Slot::Backoff(hold)) => {
                    hold.buffer.push_back(Queued::silent(Command::TimerFired));
                }
                None => self.enqueue(run, self.wish(share, Rank::Usual), None),
            }
        }
        self.timers.arm(&self.me, &self.services.clock);
    }

    /// A run's actor offers to stop: from here on its messages are buffered.
    pub(super) fn idle(&mut self, actor: ActorId) {
        let Some(run) = self.actors.get(&actor).copied() else {
            return;
        };
        // It may have offered that twice.
        let is_active = |slot: &Slot| matches!(slot, Slot::Active(..));
        if let Some(Slot::Active(actor, hold)) = self.take_slot(run, is_active) {
            actor.send(RunMsg::Passivate);
            self.runs.insert(run, Slot::Passivating(actor, hold));
        }
    }

    /// A run's actor took its offer back.
    pub(super) fn busy(&mut self, actor: ActorId) {
        let Some(run) = self.actors.get(&actor).copied() else {
            return;
        };
        let sleeps = |slot: &Slot| matches!(slot, Slot::Passivating(..));
        if let Some(Slot::Passivating(actor, mut hold)) = self.take_slot(run, sleeps) {
            for queued in hold.buffer.drain(..) {
                actor.send(RunMsg::Input(queued));
            }
            // The actor missed the message that was sent to all active actors.
            if hold.term().is_closing() {
                actor.send(RunMsg::Drain);
            }
            self.runs.insert(run, Slot::Active(actor, hold));
        }
    }

    #[cfg(any(test, feature = "testing"))]
    pub(super) fn panic_run(&self, run: RunId) {
        if let Some(Slot::Active(actor, _)) = self.runs.get(&run) {
            actor.send(RunMsg::Panic);
        }
    }
}
