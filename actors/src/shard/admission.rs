//! Letting runs in: a slot for each run with an actor, a durable queue for the rest.

use std::collections::VecDeque;
use std::sync::Arc;

use crane_core::run::{Input, Rest};
use crane_core::{Epoch, Run, RunId};
use crane_store::{Append, Error, Unfinished};

use super::activation::Activation;
use super::inherited::is_under_way;
use super::queue::Rank;
use super::{Hold, ShardState, Slot};
use crate::background::background;
use crate::lease::is_loss;
use crate::places::Place;
use crate::queued::{Queued, Reply};
use crate::shards::{LoadedRun, ShardMsg};
use crate::submit::{Submit, SubmitError};
use crate::term::ShardTerm;

impl ShardState {
    /// Takes a new run in: into a slot if there is one, else into the durable queue.
    pub(super) fn submit(&mut self, submit: Submit) -> Option<Activation> {
        let run = submit.run;
        let term = match self.term(run.shard()) {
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
            // The same key twice at once: the first one's run answers both.
            drop(submit.reply.send(Err(SubmitError::Exists(run))));
            return None;
        }
        let permit = if crate::bulk::is_bulk(&submit.submission) {
            // A slot of its own: it must not queue behind the runs that it cancels.
            Arc::new(tokio::sync::Semaphore::new(1))
                .try_acquire_owned()
                .ok()
        } else if self.pending.is_empty() {
            self.services.slots.clone().try_acquire_owned().ok()
        } else {
            None
        };
        let Some(permit) = permit else {
            self.accept_pending(submit, &term);
            return None;
        };
        let mut inputs = VecDeque::with_capacity(3);
        inputs.push_back(Queued {
            input: Input::Submit(submit.submission),
            by: submit.by,
            reply: Reply::Accepted(submit.reply),
        });
        inputs.extend(submit.next.map(Queued::silent));
        inputs.push_back(Queued::silent(Input::Start));
        let hold = Hold::new(term, Some(permit));
        let run = Run::empty(run);
        self.services.metrics.queue_wait.record(0.0);
        Some(self.activation(run, inputs, hold, submit.watcher))
    }

    /// Makes a run durable without an actor; it gets one when a slot is free.
    fn accept_pending(&mut self, submit: Submit, term: &Arc<ShardTerm>) {
        let Some(place) = Place::try_take(&self.services.places) else {
            let limit = self.services.limits.pending_runs;
            drop(submit.reply.send(Err(SubmitError::TooMany { limit })));
            return;
        };
        let mut run = Run::empty(submit.run);
        let mut inputs = vec![(submit.by, Input::Submit(submit.submission))];
        inputs.extend(submit.next.map(|next| (None, next)));
        run.make_spans(self.services.spans.is_some());
        let (turn, _) = run.turn_by(inputs, self.services.clock.now(), &self.services.limits);
        let epoch = term.epoch();
        let append = Append::new(epoch, &run, &turn.records);
        let (services, shards) = (Arc::clone(&self.services), self.shards.clone());
        let reply = submit.reply;
        let leased = term.is_leased();
        self.services.append(term, append, move |result| {
            let id = run.id;
            if result.is_ok() {
                services.activity.note(&run, &turn.records);
                services.metrics.count(&turn.records, run.created_at);
                services.export(turn.spans);
            }
            let answer = match result {
                Ok(()) if run.status().is_ended() => Ok(run),
                Ok(()) => {
                    // This shard actor may have been restarted, and has read the store before.
                    shards.send(id.shard(), ShardMsg::Accepted(id, epoch, place));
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

    /// An accepted run that found no slot is durable.
    pub(super) fn accepted(&mut self, run: RunId, epoch: Epoch, place: Place) {
        // Of an epoch that is over: the node that owns the shard now has read it in the store.
        if self.is_of_now(run.shard(), epoch) {
            self.enqueue(run, Rank::Usual, Some(place));
            self.fill_slots();
        }
    }

    /// Takes up a run that was left alone.
    pub(super) fn resume(&mut self, run: RunId) {
        self.enqueue(run, Rank::Usual, None);
        self.fill_slots();
    }

    /// An unfinished run of the store: one that only waits gets its timer if it has one, others a place
    /// in the queue; nothing is spawned or even read here. What is known of the run already is newer.
    pub(super) fn take_up(&mut self, unfinished: &Unfinished) {
        let run = unfinished.run;
        if self.runs.contains_key(&run) || self.timers.contains(run) {
            return;
        }
        match unfinished.summary.rest() {
            // It keeps its turn.
            _ if self.pending.contains(run) => {}
            Rest::Until(at) => self.timers.set(run, at),
            Rest::UntilTold => {}
            Rest::Busy => {
                let rank = match is_under_way(unfinished) {
                    true => Rank::UnderWay,
                    false => Rank::Usual,
                };
                let place = Place::take(&self.services.places);
                self.enqueue(run, rank, Some(place));
            }
        }
    }

    /// Puts a durable run into the queue, unless it has an actor or its shard takes nothing up.
    pub(super) fn enqueue(&mut self, run: RunId, rank: Rank, place: Option<Place>) {
        let takes_up = self
            .term(run.shard())
            .is_some_and(|term| !term.is_closing());
        if takes_up && !self.runs.contains_key(&run) {
            self.pending.push(run, rank, place);
        }
    }

    /// Gives the slots that were set aside for this shard to the first of its queue.
    pub(super) fn use_granted_slots(&mut self) {
        let Some(mut slots) = self.granted.take() else {
            return;
        };
        while !self.pending.is_empty()
            && let Some(slot) = slots.split(1)
        {
            self.give(slot);
        }
    }

    /// Starts loading pending runs as long as there are slots; then asks for the next one.
    pub(super) fn fill_slots(&mut self) {
        while !self.pending.is_empty() && !self.asked_for_slot {
            match self.services.slots.clone().try_acquire_owned() {
                Ok(permit) => self.give(permit),
                Err(_) => self.ask_for_slot(),
            }
        }
    }

    fn ask_for_slot(&mut self) {
        self.asked_for_slot = true;
        let slots = self.services.slots.clone();
        let shard = self.me.clone();
        background(async move {
            if let Ok(permit) = slots.acquire_owned().await {
                shard.send(ShardMsg::Slot(permit));
            }
        });
    }

    /// A slot that was asked for is free.
    pub(super) fn got_slot(&mut self, permit: tokio::sync::OwnedSemaphorePermit) {
        self.asked_for_slot = false;
        self.give(permit);
        self.fill_slots();
    }

    /// Gives a slot to the run that waited longest. Must not look for the next one: there may be as
    /// many as a node has slots, and each would take stack.
    fn give(&mut self, permit: tokio::sync::OwnedSemaphorePermit) {
        while let Some(run) = self.pending.pop() {
            if self.runs.contains_key(&run) {
                continue;
            }
            let Some(term) = self.held_now(run.shard()).cloned() else {
                continue;
            };
            self.load(run, Hold::new(term, Some(permit)));
            break;
        }
    }

    /// Shows how many runs this shard holds, and how many wait for a slot.
    pub(super) fn show_load(&self) {
        self.shards
            .counts(self.index)
            .show_load(self.runs.len(), self.pending.len());
    }

    /// Remembers a run whose state is being read.
    pub(super) fn load(&mut self, run: RunId, hold: Hold) {
        let epoch = hold.term().epoch();
        self.runs.insert(run, Slot::Loading(hold));
        let services = self.services.clone();
        let shard = self.me.clone();
        background(async move {
            let result = Box::new(LoadedRun::read(&services, run).await);
            shard.send(ShardMsg::Loaded(run, epoch, result));
        });
    }
}
