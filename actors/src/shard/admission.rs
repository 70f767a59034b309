//! Admits runs to a shard. A run gets an actor if one of the node's slots for active runs is free. Otherwise it is
//! saved as pending, takes a *place* in the bounded backlog, and queues with a `Wish`, which is its request for a slot.
//! A `term` is one period of owning a shard, and a `share` is a run's tenant and priority.

use std::collections::VecDeque;
use std::sync::Arc;

use crane_core::run::Command;
use crane_core::run::{RunKind, SlotRule};
use crane_core::tenant::Share;
use crane_core::{Epoch, Run, RunId, Timestamp};
use crane_store::{Append, Error};

use super::activation::Activation;
use super::{Hold, ShardState, Slot};
use crate::admission::places::Place;
use crate::admission::slots::{Need, Rank, RunPermit, Wish};
use crate::mail::queued::{Queued, Reply};
use crate::mail::shards::{LoadedRun, ShardMsg};
use crate::mail::submit::{Submit, SubmitError};
use crate::support::background::background;
use crate::support::lease::is_loss;
use crate::support::term::ShardTerm;
use crate::triggers::notify::{self, Outbox};
use crate::triggers::threads::updates::Writing;

impl ShardState {
    /// Takes a new run in: into a slot if there is one, else into the durable queue.
    pub(super) fn submit(&mut self, submit: Submit) -> Option<Activation> {
        let run = submit.run;
        let is_meant = |term: &Arc<ShardTerm>| submit.epoch.is_none_or(|it| it == term.epoch());
        let term = match self.term(run.shard()).filter(is_meant) {
            Some(term) if !term.is_closing() => term,
            Some(term) if !term.is_leased() => {
                drop(submit.reply.send(Err(SubmitError::Stopping)));
                return None;
            }
            Some(_) | None => {
                let elsewhere = SubmitError::NotOwner(run.shard());
                drop(submit.reply.send(Err(elsewhere)));
                return None;
            }
        };
        if self.runs.contains_key(&run) || self.pending.contains(run) {
            // Two requests with the same idempotency key arrived at once. The run of the first one answers both.
            drop(submit.reply.send(Err(SubmitError::Exists(run))));
            return None;
        }
        let admission = &self.services.admission;
        let share = admission.share_of(Some(&submit.submission.accepted));
        let kind = RunKind::of(run, submit.submission.plan.as_deref());
        let permit = match kind.traits().slot == SlotRule::Extra {
            true => Some(RunPermit::extra()),
            false => admission.slots.try_take(Need::of_new(run), &share),
        };
        let Some(permit) = permit else {
            self.accept_pending(submit, share, &term);
            return None;
        };
        let mut inputs = VecDeque::with_capacity(3);
        inputs.push_back(Queued {
            input: Command::Submit(submit.submission),
            by: submit.by,
            reply: Reply::Accepted(submit.reply),
        });
        let further = submit.opening.into_iter().chain(submit.next);
        inputs.extend(further.map(Queued::silent));
        inputs.push_back(Queued::silent(Command::Start));
        let mut hold = Hold::new(term, Some(permit));
        hold.share = share;
        let run = Run::empty(run);
        self.services.metrics.queue_wait.record(0.0);
        Some(self.activation(run, inputs, hold, submit.watcher))
    }

    /// Makes a run durable without an actor; it gets one when a slot is free.
    fn accept_pending(&mut self, submit: Submit, share: Share, term: &Arc<ShardTerm>) {
        let place = match self.services.admission.places.try_take(&share.tenant) {
            Ok(place) => place,
            Err(limit) => {
                drop(submit.reply.send(Err(SubmitError::TooMany { limit })));
                return;
            }
        };
        let mut run = Run::empty(submit.run);
        let mut inputs = vec![(submit.by, Command::Submit(submit.submission))];
        let further = submit.opening.into_iter().chain(submit.next);
        inputs.extend(further.map(|next| (None, next)));
        run.make_spans(self.services.spans.is_some());
        let (turn, _) = run.take_turn(inputs, self.services.clock.now(), &self.services.limits);
        let epoch = term.epoch();
        let append = Append::new(epoch, &run, &turn.records);
        let (services, shards) = (Arc::clone(&self.services), self.shards.clone());
        let reply = submit.reply;
        let leased = term.is_leased();
        let before = services.notifier.watch(&Run::empty(run.id));
        let outbox =
            before.and_then(|before| Outbox::of(&services, before, (&run, &turn.records), epoch));
        let writing = Writing::to_run(&services, &run);
        notify::append(&self.services, term, (append, outbox), move |result| {
            if let Some(writing) = writing {
                writing.end(&result);
            }
            let id = run.id;
            if result.is_ok() {
                services.activity.note(&run, &turn.records);
                services.count(&run, &turn.records);
                services.export(turn.spans);
            }
            let answer = match result {
                Ok(()) if run.status().is_ended() => Ok(run),
                Ok(()) => {
                    // This shard actor may have been restarted, and may have read the store before this write.
                    let waiting = Box::new((first_start(id, share, run.created_at), place));
                    shards.send(id.shard(), ShardMsg::Accepted(id, epoch, waiting));
                    drop(reply.send(Ok(run)));
                    return;
                }
                Err(Error::Conflict { .. }) => Err(SubmitError::Exists(id)),
                Err(error) if leased && is_loss(&error) => {
                    shards.send(id.shard(), ShardMsg::Owned);
                    Err(SubmitError::NotOwner(id.shard()))
                }
                Err(error) => Err(SubmitError::Store(error)),
            };
            drop(place);
            drop(reply.send(answer));
        });
    }

    /// Queues an accepted run that found no slot, now that it is durable.
    pub(super) fn accepted(&mut self, run: RunId, epoch: Epoch, (wish, place): (Wish, Place)) {
        // If the epoch is over, the shard's new owner finds the run in the store.
        if self.is_of_now(run.shard(), epoch) {
            // A repeated submission may have queued it without knowing its tenant.
            self.pending.remove(run);
            self.enqueue(run, wish, Some(place));
        }
    }

    /// Takes up a run that was left alone.
    pub(super) fn resume(&mut self, run: RunId) {
        self.enqueue(run, self.wish(Share::default(), Rank::Usual), None);
    }

    /// The request for a slot of a run that could continue from now on.
    pub(super) fn wish(&self, share: Share, rank: Rank) -> Wish {
        Wish {
            need: Need::Resume,
            share,
            rank,
            since: self.services.clock.now(),
        }
    }

    /// Puts a durable run into the queue, unless it has an actor or its shard takes nothing up.
    pub(super) fn enqueue(&mut self, run: RunId, wish: Wish, place: Option<Place>) {
        let takes_up = self
            .term(run.shard())
            .is_some_and(|term| !term.is_closing());
        if takes_up && !self.runs.contains_key(&run) {
            self.pending.push(run, wish, place);
        }
    }

    /// Loads a run whose turn has come. If it has left the queue meanwhile, its slot goes to the next.
    pub(super) fn got_slot(&mut self, run: RunId, permit: RunPermit) {
        if self.pending.remove(run).is_some()
            && !self.runs.contains_key(&run)
            && let Some(term) = self.held_now(run.shard()).cloned()
        {
            self.load(run, Hold::new(term, Some(permit)));
        }
    }

    /// Shows how many runs this shard holds, and how many wait for a slot.
    pub(super) fn show_load(&self) {
        self.shards
            .counts(self.index)
            .show_load(self.runs.len(), self.pending.len());
    }

    /// Remembers a run whose state is being read.
    pub(super) fn load(&mut self, run: RunId, mut hold: Hold) {
        hold.may_be_outdated = false;
        let epoch = hold.term().epoch();
        self.runs.insert(run, Slot::Loading(hold));
        let services = self.services.clone();
        let shard = self.me.clone();
        let parked = self.shards.parked.take_open(run).map(Box::new);
        background(async move {
            let result = Box::new(LoadedRun::read(&services, run, parked).await);
            shard.send(ShardMsg::Loaded(run, epoch, result));
        });
    }
}

/// The request for a slot of a run that was accepted at this time, and has not begun.
pub(super) fn first_start(run: RunId, share: Share, since: Timestamp) -> Wish {
    Wish {
        need: Need::of_new(run),
        share,
        rank: Rank::Usual,
        since,
    }
}
