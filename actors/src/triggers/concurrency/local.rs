//! What this node knows of its own queued runs. It can be lost: a run reports again whenever it is loaded.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use crane_core::concurrency::Claim;
use crane_core::{Round, RunId};
use tokio::sync::{Notify, OwnedMutexGuard};

use super::scope::LineName;

/// A run in one of its rounds: what holds a place, or waits for one.
pub(crate) type RunRound = (RunId, Round);

/// What a queued run needs.
#[derive(Clone, Debug)]
pub(super) struct Need {
    pub(super) claim: Claim,
    /// The line that it also has to pass once it has its place, if that line exists.
    pub(super) then: Option<LineName>,
    /// Whether other delayed runs may have to join the line before it.
    pub(super) was_delayed: bool,
}

/// The runs of this node in one line.
#[derive(Debug, Default)]
pub(super) struct LocalQueue {
    /// Runs that are durable and queued.
    pub(super) queued: BTreeMap<RunRound, Need>,
    /// Runs whose entries have to be compared with their summaries.
    pub(super) unchecked: BTreeSet<RunRound>,
    /// Wakes the keeper of the line.
    pub(super) changed: Arc<Notify>,
}

/// The lines that have a keeper on this node, and those that it is changing.
#[derive(Debug, Default)]
pub(crate) struct LocalQueues {
    queues: Mutex<HashMap<RunId, LocalQueue>>,
    turns: Mutex<HashMap<RunId, Weak<tokio::sync::Mutex<()>>>>,
}

impl LocalQueues {
    pub(super) fn lock(&self) -> MutexGuard<'_, HashMap<RunId, LocalQueue>> {
        self.queues.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Lets the keeper of a line check it now.
    pub(crate) fn wake(&self, line: RunId) {
        if let Some(queue) = self.lock().get(&line) {
            queue.changed.notify_one();
        }
    }

    /// Waits for the turn to change a line, so that the writes of one node do not make each other fail.
    pub(in crate::triggers) fn turn(
        &self,
        line: RunId,
    ) -> impl Future<Output = OwnedMutexGuard<()>> + use<> {
        let mut turns = self.turns.lock().unwrap_or_else(PoisonError::into_inner);
        if turns.len() == turns.capacity() {
            turns.retain(|_, turn| turn.strong_count() > 0);
        }
        let turn = turns.get(&line).and_then(Weak::upgrade).unwrap_or_default();
        turns.insert(line, Arc::downgrade(&turn));
        turn.lock_owned()
    }
}
