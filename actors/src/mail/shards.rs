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
    /// The loaded runs that have functions.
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

    /// Sends something to the shard actor that carries a logical shard; one that is being restarted
    /// reads the store and what the node owns.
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

    /// Hands an entry to its run, if possible on this thread. It may overtake what was sent to the run before.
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
}

/// A message to a shard. What concerns a run may come from an epoch that is over by now, so it
/// carries its epoch or the id of its actor.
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
    /// What the node owns has changed, or may have.
    Owned,
    /// Unfinished runs of the store, each with the epoch in which it was read.
    Restored(Vec<(Epoch, Unfinished)>),
    /// All unfinished runs of these terms were sent.
    Listed(Vec<Fence>),
    /// A run was read from the store.
    Loaded(RunId, Epoch, Box<Result<Option<LoadedRun>, LoadError>>),
    /// The slot for which this run has waited.
    Slot(RunId, RunPermit),
    /// Wake this run then; replaces an earlier time. By epoch and not by actor: one that has set the
    /// timer that wakes it may have stopped before this arrives.
    SetTimer(RunId, Epoch, Timestamp, Share),
    /// The earliest timer may be due.
    TimersDue,
    /// This run actor has nothing to do for a while.
    Idle(ActorId),
    /// This run actor has something to do after all.
    Busy(ActorId),
    /// The back-off of a failed run's actor is over.
    Restart(RunId, Epoch),
    /// The run could not be marked as poisoned, or was.
    /// The flag is set if it still has undos or children.
    Poisoned(RunId, Epoch, bool),
    /// Answer, as a sign of life.
    Probe(oneshot::Sender<()>),
    /// Let running steps of these shards finish, start none; answer when none of their runs has an
    /// actor, with those that are not at their end.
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
