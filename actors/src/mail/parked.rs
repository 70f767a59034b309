//! Caches the state of small runs whose actors have stopped but that will be needed soon, which saves loading them from
//! the store. These *parked* runs are new runs that wait for a concurrency key or for their turn in a thread, and child
//! runs that have ended.
//!
//! Architecture Invariant: a parked run equals the stored one. Its actor has written its last event, only a new actor
//! can write more while this node owns the shard, and loading the run for that actor removes it from the cache.

use std::sync::Arc;

use crane_core::{Run, RunId, limits};
use tokio::time::Instant;

use crate::support::recent::Recent;
use crate::support::term::ShardTerm;

/// The parked runs of a node.
#[derive(Debug, Default)]
pub(crate) struct ParkedRuns(Recent<(Run, Arc<ShardTerm>, Instant), { limits::PARKED_RUNS }>);

impl ParkedRuns {
    /// Caches a run whose events are all durable, if `is_last` confirms that no newer actor can have been started.
    pub(crate) fn park(&self, run: &Run, term: &Arc<ShardTerm>, is_last: impl FnOnce() -> bool) {
        let most = limits::PARKED_RUN_SIZE;
        if run.seq.0 < most as u64 && run.steps.len() < most {
            let parked = (run.to_folded(), term.clone(), Instant::now());
            let mut runs = self.0.lock();
            if is_last() {
                runs.put(run.id, parked);
            }
        }
    }

    /// Removes an unfinished run from the cache for its next actor. An ended run may have been erased, so it must be
    /// read from the store.
    pub(crate) fn take_open(&self, id: RunId) -> Option<Run> {
        let (run, term, _) = self.0.lock().pop(&id)?;
        (term.may_call() && !run.status().is_ended()).then_some(run)
    }

    /// Takes out a child that has just ended.
    pub(crate) fn take_ended(&self, id: RunId) -> Option<Run> {
        let mut runs = self.0.lock();
        runs.peek(&id).filter(|(run, ..)| run.status().is_ended())?;
        let (run, term, since) = runs.pop(&id)?;
        (term.may_call() && since.elapsed() < limits::PASSIVATE_AFTER).then_some(run)
    }
}
