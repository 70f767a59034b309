//! Handles the end of a run's actor: cleans up after a normal stop, restarts the actor after a failure, and fails
//! (*poisons*) a run whose actor fails too often. A `Slot` is the state of a run's actor, and its `hold` has the run's
//! buffered messages and its `term`, the node's ownership of the shard. To *passivate* is to stop the actor of a run
//! that only waits.

use std::sync::Arc;

use crane_core::restart::{RestartIntensity, RestartPolicy, Verdict};
use crane_core::run::Command;
use crane_core::{Epoch, RunId, limits};
use crane_store::{Append, Error};
use ractor::actor::messages::BoxedState;
use ractor::{ActorId, ActorProcessingErr};

use super::{Hold, ShardState, Slot};
use crate::admission::slots::{Rank, Wish};
use crate::mail::shards::ShardMsg;
use crate::observe::mailbox::Mail;
use crate::observe::metrics::{ActorKind, Failure, FailureKind};
use crate::run::{self, Ending, Refused};
use crate::step::services::Services;
use crate::support::background::background;
use crate::support::error::LoadError;
use crate::support::term::ShardTerm;
use crate::tasks::token::TaskId;
use crate::triggers::notify::{self, Outbox};
use crate::triggers::threads::updates::Writing;

impl ShardState {
    /// Handles an actor that stopped without a failure: its run has ended or sleeps, its shard is closing, or the run
    /// that it was to create already exists. `left` is the actor's final state.
    pub(super) fn run_stopped(&mut self, actor: ActorId, left: Option<BoxedState>) {
        let Some(run) = self.actors.remove(&actor) else {
            return;
        };
        // This matters only if the actor has found that its run waits or has ended, which a late write may have changed.
        let mut may_be_outdated = false;
        match self.slot_of(actor, run) {
            Some(Slot::Passivating(_, hold)) => {
                may_be_outdated = hold.may_be_outdated;
                self.services.store.passivate(run);
                match hold.buffer.is_empty() {
                    true if run::ending(left) == Ending::NeedsSlot => {
                        let (need, wish) =
                            (hold.need, self.wish(hold.share.clone(), Rank::UnderWay));
                        drop(hold);
                        self.enqueue(run, Wish { need, ..wish }, None);
                    }
                    true => drop(hold),
                    false if hold.term().wakes() => self.load(run, hold),
                    false => hold.turn_away(),
                }
            }
            Some(Slot::Active(_, hold)) => match run::ending(left) {
                Ending::RunEnded => {
                    may_be_outdated = hold.may_be_outdated;
                    self.timers.clear(run);
                    self.budgets.remove(&run);
                    self.not_hot(run);
                }
                // The existing run could not be resumed while this actor had its id, so load it now.
                Ending::RunExisted if hold.term().wakes() => self.load(run, hold),
                Ending::RunExisted | Ending::NeedsSlot | Ending::Other => {
                    if hold.term().is_closing() && hold.term().is_leased() {
                        // The run continues on another node. A node that shuts down needs no such call, since it makes
                        // its whole store durable.
                        self.services.store.passivate(run);
                    }
                }
            },
            Some(Slot::Loading(_) | Slot::Backoff(_)) | None => {}
        }
        if may_be_outdated {
            self.resume(run);
        }
        self.report_closed();
    }

    /// Makes sure that a run is loaded after a write that has outlasted its actor. An actor that lacks those events
    /// finds out at its next write, which the store refuses. If it stops without one, the run is loaded again.
    pub(super) fn late_write(&mut self, run: RunId) {
        match self.runs.get_mut(&run) {
            Some(Slot::Active(_, hold) | Slot::Passivating(_, hold) | Slot::Loading(hold)) => {
                hold.may_be_outdated = true;
            }
            Some(Slot::Backoff(_)) => {}
            None => self.resume(run),
        }
    }

    /// An actor panicked or its append was refused: reload it from the store, unless it has
    /// failed too often.
    pub(super) fn run_failed(&mut self, actor: ActorId, error: &ActorProcessingErr) {
        let Some(run) = self.actors.remove(&actor) else {
            return;
        };
        let services = Arc::clone(&self.services);
        let metrics = services.metrics.kind(ActorKind::Run);
        let (reason, shown) = match error.downcast_ref::<Refused>() {
            Some(refused) => (FailureKind::Store, refused.outline()),
            None => (FailureKind::Failed, error.to_string()),
        };
        let error = &error.to_string();
        let now = self.services.clock.now();
        services.actor_failed(
            ActorKind::Run,
            Failure::new(now, format!("run {run}"), Some(run), &shown),
        );
        let Some(Slot::Active(_, hold) | Slot::Passivating(_, hold)) = self.slot_of(actor, run)
        else {
            return;
        };
        if hold.term().is_closing() {
            hold.turn_away();
            self.report_closed();
            return;
        }
        let epoch = hold.term().epoch();
        let seed = u64::from_be_bytes(run.to_bytes()[8..].try_into().unwrap_or_default());
        let budget = self
            .budgets
            .entry(run)
            .or_insert_with(|| RestartIntensity::new(RestartPolicy::default(), seed));
        match budget.failed(now) {
            Verdict::RestartAfter(delay) => {
                metrics.restarted(reason);
                tracing::warn!(run_id = %run, error, ?delay, "run actor failed, will be restarted");
                self.runs.insert(run, Slot::Backoff(hold));
                self.me.actor().send_after(delay, move || {
                    Mail::uncounted(ShardMsg::Restart(run, epoch))
                });
            }
            Verdict::GiveUp => {
                metrics.exhausted.one();
                tracing::error!(run_id = %run, error, "run actor failed too often, the run is failed as poisoned");
                self.poison(run, hold.term().clone(), error);
                self.runs.insert(run, Slot::Backoff(hold));
            }
        }
    }

    /// Takes out the slot of a run that this actor has.
    fn slot_of(&mut self, actor: ActorId, run: RunId) -> Option<Slot> {
        let is_its = |slot: &Slot| match slot {
            Slot::Active(mailbox, _) | Slot::Passivating(mailbox, _) => {
                mailbox.actor().get_id() == actor
            }
            Slot::Loading(_) | Slot::Backoff(_) => false,
        };
        self.take_slot(run, is_its)
    }

    pub(super) fn restart(&mut self, run: RunId, epoch: Epoch) {
        if let Some(hold) = self.take_backoff(run, epoch) {
            self.load(run, hold);
        }
    }

    /// What is held for a run that waits for a restart in this epoch.
    fn take_backoff(&mut self, run: RunId, epoch: Epoch) -> Option<Hold> {
        let is_meant =
            |slot: &Slot| matches!(slot, Slot::Backoff(hold) if hold.term().epoch() == epoch);
        match self.take_slot(run, is_meant)? {
            Slot::Backoff(hold) => Some(hold),
            Slot::Active(..) | Slot::Passivating(..) | Slot::Loading(_) => None,
        }
    }

    /// Ends a run without an actor of its own, since that is what keeps failing. The work runs
    /// outside of the shard's actor, so that nothing that is wrong with the run can hurt that.
    fn poison(&self, run: RunId, term: Arc<ShardTerm>, error: &str) {
        let services = self.services.clone();
        let shard = self.me.clone();
        let message = format!("the run's actor failed too often, last with: {error}");
        background(async move {
            while !term.is_over()
                && let Err(error) = fail(&services, &term, run, &message).await
            {
                tracing::error!(run_id = %run, %error, "a poisoned run could not be failed");
                if !may_pass(&error) {
                    break;
                }
                // The failed actor's last write may have reached the store in between.
                tokio::time::sleep(limits::RELOAD_PAUSE).await;
            }
            let has_work_left =
                matches!(services.load(run).await, Ok(Some(run)) if run.is_undoing());
            shard.send(ShardMsg::Poisoned(run, term.epoch(), has_work_left));
        });
    }

    /// Drops all that is held for a run that was given up.
    pub(super) fn poisoned(&mut self, run: RunId, epoch: Epoch, has_work_left: bool) {
        if let Some(share) = self.take_backoff(run, epoch).map(|hold| hold.share) {
            self.budgets.remove(&run);
            self.timers.clear(run);
            self.adopted(run);
            // It may have undos or children left. If its actor fails at those as well, it ends without them.
            if has_work_left {
                self.enqueue(run, self.wish(share, Rank::Usual), None);
            }
            self.report_closed();
        }
    }
}

/// Whether an error is transient, so that another try may succeed.
fn may_pass(error: &LoadError) -> bool {
    match error {
        LoadError::Store(error) => match error {
            Error::Conflict { .. } | Error::DiskReserve { .. } | Error::Unavailable(_) => true,
            Error::Io { .. }
            | Error::Database { .. }
            | Error::Fenced { .. }
            | Error::LeaseLost { .. }
            | Error::InUse { .. }
            | Error::Corrupt { .. }
            | Error::Schema { .. }
            | Error::Limit { .. }
            | Error::RowChanged { .. }
            | Error::Erased(_)
            | Error::Unsuitable(_)
            | Error::Fatal(_) => false,
        },
        LoadError::Fold { .. } => false,
    }
}

async fn fail(
    services: &Arc<Services>,
    term: &Arc<ShardTerm>,
    id: RunId,
    message: &str,
) -> Result<(), LoadError> {
    let Some(mut run) = services.load(id).await? else {
        return Ok(());
    };
    if let Some(marks) = services.rewinds.for_runs() {
        run.use_rewinds(&marks);
    }
    let inputs = [(None, Command::Poison(message.into()))];
    run.make_spans(services.spans.is_some());
    let nothing_starts = crane_core::Limits {
        parallel_steps: 0,
        ..services.limits.clone()
    };
    let before = services.notifier.watch(&run);
    let (turn, _) = run.take_turn(inputs, services.clock.now(), &nothing_starts);
    if turn.records.is_empty() || term.is_over() {
        return Ok(());
    }
    let append = Append::new(term.epoch(), &run, &turn.records);
    let decided = (&run, &turn.records[..]);
    let outbox = before.and_then(|before| Outbox::of(services, before, decided, term.epoch()));
    let _writing = Writing::to_run(services, &run);
    notify::commit(services, term, (append, outbox)).await?;
    services.activity.note(&run, &turn.records);
    services.count(&run, &turn.records);
    services.export(turn.spans);
    for record in &turn.records {
        if let Some((step, attempt)) = record.step {
            let task = TaskId {
                run: id,
                step,
                attempt,
            };
            services.tasks.lock().follow(task, &record.event);
        }
    }
    services.hub.publish(id, turn.records);
    Ok(())
}
