//! The shard actors of a node: their messages, their addresses, and what is counted for each.

use std::sync::{Arc, PoisonError, RwLock, Weak};

use crane_core::run::Command;
use crane_core::tenant::Share;
use crane_core::{Epoch, Run, RunId, ShardId, Timestamp, limits};
use crane_store::{Fence, Unfinished};
use ractor::ActorId;
use tokio::sync::oneshot;

use crate::admission::places::Place;
use crate::admission::slots::{RunPermit, Wish};
use crate::mail::directory::Directory;
use crate::mail::parked::ParkedRuns;
use crate::mail::queued::{Queued, Reply};
use crate::mail::run::Inlet;
use crate::mail::submit::Submit;
use crate::mail::viewer::Viewer;
use crate::observe::mailbox::Mailbox;
use crate::observe::supervision::ShardCounts;
use crate::support::error::{ChangeError, LoadError};

/// The shards of a node; a restarted one takes the place of the old.
#[derive(Debug)]
pub(crate) struct Shards {
    actors: RwLock<Vec<Option<Mailbox<ShardMsg>>>>,
    counts: Box<[ShardCounts]>,
    /// Direct handles to the loaded runs that have workflow functions.
    pub(crate) inlets: Arc<Directory<Weak<dyn Inlet>>>,
    pub(crate) parked: ParkedRuns,
}

impl Shards {
    pub(crate) fn new(count: usize) -> Self {
        let count = count.max(1);
        Self {
            actors: RwLock::new(vec![None; count]),
            counts: (0..count).map(|_| ShardCounts::default()).collect(),
            inlets: Arc::default(),
            parked: ParkedRuns::default(),
        }
    }

    pub(crate) fn count(&self) -> usize {
        self.counts.len()
    }

    /// What is counted for the shard with this number.
    pub(crate) fn counts(&self, index: usize) -> &ShardCounts {
        &self.counts[index]
    }

    /// Messages to shards that are not handled yet.
    pub(crate) fn depth(&self) -> u64 {
        self.counts.iter().map(|counts| counts.depth.get()).sum()
    }

    /// Which of `count` shard actors carries a logical shard.
    pub(crate) fn index_of(shard: ShardId, count: usize) -> usize {
        usize::from(shard.0) % count
    }

    /// The actor that carries a logical shard; `None` while it is being restarted.
    pub(crate) fn of(&self, shard: ShardId) -> Option<Mailbox<ShardMsg>> {
        let actors = self.actors.read().unwrap_or_else(PoisonError::into_inner);
        actors[Self::index_of(shard, actors.len())].clone()
    }

    /// Sends a message to the actor of a logical shard. An actor that is being restarted misses it, but then reads the
    /// store and the node's ownership anyway.
    pub(crate) fn send(&self, shard: ShardId, message: ShardMsg) {
        if let Some(actor) = self.of(shard) {
            actor.send(message);
        }
    }

    /// Sends an input to a run. Its reply is dropped if the run's actor ends first: see [`until_answered`].
    pub(crate) fn deliver(&self, run: RunId, queued: Queued) {
        self.send(run.shard(), ShardMsg::Deliver(run, queued));
    }

    /// Sends an input to a run at once. The verdict arrives when its events are durable.
    pub(crate) fn ask(
        &self,
        run: RunId,
        input: Command,
    ) -> oneshot::Receiver<Result<(), ChangeError>> {
        let (sender, verdict) = oneshot::channel();
        let (by, reply) = (None, Reply::Durable(sender));
        self.deliver(run, Queued { input, by, reply });
        verdict
    }

    /// Hands an *entry*, a request from a workflow's function, to its run, if possible on this thread. It may overtake
    /// earlier messages to the run.
    pub(crate) fn enter(&self, run: RunId, queued: Queued) {
        let left = match self.inlets.find(run).and_then(|inlet| inlet.upgrade()) {
            Some(inlet) => inlet.take(queued),
            None => Some(queued),
        };
        if let Some(queued) = left {
            self.deliver(run, queued);
        }
    }

    pub(crate) fn all(&self) -> Vec<Mailbox<ShardMsg>> {
        self.each().into_iter().flatten().collect()
    }

    /// Every shard by its number; `None` for one that is being restarted.
    pub(crate) fn each(&self) -> Vec<Option<Mailbox<ShardMsg>>> {
        let actors = self.actors.read().unwrap_or_else(PoisonError::into_inner);
        actors.clone()
    }

    pub(crate) fn put(&self, index: usize, shard: Option<Mailbox<ShardMsg>>) {
        let mut actors = self.actors.write().unwrap_or_else(PoisonError::into_inner);
        actors[index] = shard;
    }
}

/// Repeats a request to a run while it returns `None`, which means that the run's actor has ended without answering.
/// Fails with `lost` after [`limits::ENDED_ACTOR_TRIES`] attempts.
pub(crate) async fn until_answered<T, E, F>(lost: E, mut attempt: impl FnMut() -> F) -> Result<T, E>
where
    F: Future<Output = Result<Option<T>, E>>,
{
    for _ in 0..limits::ENDED_ACTOR_TRIES {
        if let Some(answer) = attempt().await? {
            return Ok(answer);
        }
        tokio::time::sleep(limits::ENDED_ACTOR_PAUSE).await;
    }
    Err(lost)
}

/// A run as the store has it.
#[derive(Debug)]
pub(crate) struct LoadedRun {
    pub(crate) run: Run,
    /// Whether the crash that has ended its attempts is blamed on it.
    pub(crate) was_on_trial: bool,
    /// Whether it comes from the node's cache, and not from the store.
    pub(crate) was_parked: bool,
}

/// A message to a shard actor. A message about a run may be left over from an earlier ownership epoch, so it carries
/// its epoch or the id of the run's actor.
#[derive(Debug)]
pub(crate) enum ShardMsg {
    /// A new run.
    Submit(Box<Submit>),
    /// An accepted run that found no slot is durable now.
    Accepted(RunId, Epoch, Box<(Wish, Place)>),
    /// Something for a run that exists.
    Deliver(RunId, Queued),
    /// Answer with the run as it is; dropped when it has no actor.
    Describe(RunId, Viewer),
    /// Take up an unfinished run.
    Resume(RunId),
    /// A write has ended after the actor that made it, so what was loaded of the run since may be outdated.
    LateWrite(RunId),
    /// The set of shards that the node owns may have changed.
    Owned,
    /// Unfinished runs of the store, each with the epoch in which it was read.
    Restored(Vec<(Epoch, Unfinished)>),
    /// All unfinished runs of these shards, in these epochs, have been sent with `Restored`.
    Listed(Vec<Fence>),
    /// A run was read from the store.
    Loaded(RunId, Epoch, Box<Result<Option<LoadedRun>, LoadError>>),
    /// The slot for which this run has waited.
    Slot(RunId, RunPermit),
    /// Wake this run at this time, which replaces an earlier one. The message carries an epoch and not an actor's id,
    /// because the actor that set the timer may have stopped before it arrives.
    SetTimer(RunId, Epoch, Timestamp, Share),
    /// The earliest timer may be due.
    TimersDue,
    /// This run actor has nothing to do for a while.
    Idle(ActorId),
    /// This run actor has something to do after all.
    Busy(ActorId),
    /// The back-off of a failed run's actor is over.
    Restart(RunId, Epoch),
    /// The attempt to mark the run as poisoned has finished, successfully or not. The flag is set if the run still has
    /// undos or children.
    Poisoned(RunId, Epoch, bool),
    /// Answer, as a sign of life.
    Probe(oneshot::Sender<()>),
    /// Let the running steps of these shards finish, and start no new ones. When none of their runs has an actor,
    /// respond with the runs that were active or pending and have not ended.
    Close(Vec<ShardId>, oneshot::Sender<Vec<RunId>>),
    /// Cut off the steps that still run in shards where it is time for that.
    Interrupt,
    /// Panic, for tests of supervision.
    #[cfg(any(test, feature = "testing"))]
    Panic(Option<RunId>),
    /// Be stuck until the other end is dropped, for tests of probes.
    #[cfg(test)]
    Stick(oneshot::Receiver<()>),
}
