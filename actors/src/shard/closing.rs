//! Closes logical shards gracefully: one that is handed over to another node, or all of them when the node shuts down.
//!
//! ```text
//!   Close ──> run actors: start nothing, stop when no step runs ──> none is left ──> answer
//!                 ^                                                     ^
//!   Interrupt ────┴── cut off what runs, journal that ──────────────────┘
//! ```
//!
//! Each shard's *term*, the shared state of its ownership, is marked as closing before any message is sent.

use std::collections::HashSet;
use std::sync::Arc;

use crane_core::{RunId, ShardId};
use tokio::sync::oneshot;

use super::{ShardState, Slot};
use crate::mail::run::RunMsg;
use crate::support::term::ShardTerm;

/// Shards that are being closed, for somebody who waits for that.
#[derive(Debug)]
pub(super) struct Closing {
    terms: Vec<Arc<ShardTerm>>,
    /// Runs that were active and have not ended.
    hot: HashSet<RunId>,
    reply: oneshot::Sender<Vec<RunId>>,
}

impl ShardState {
    /// Begins to close these shards: running steps may end, and no step starts.
    pub(super) fn close(&mut self, shards: &[ShardId], reply: oneshot::Sender<Vec<RunId>>) {
        let terms: Vec<_> = shards.iter().filter_map(|id| self.term(*id)).collect();
        let closed: HashSet<_> = terms.iter().map(|term| term.shard()).collect();
        let is_closed = |run: RunId| closed.contains(&run.shard());
        let mut hot = HashSet::new();
        let unspawned = |run: &RunId, slot: &mut Slot| {
            if !is_closed(*run) {
                return false;
            }
            match slot {
                Slot::Active(actor, _) => {
                    actor.send(RunMsg::Drain);
                    hot.insert(*run);
                    false
                }
                // The actor is already stopping, and its run only waits.
                Slot::Passivating(..) => false,
                Slot::Loading(_) | Slot::Backoff(_) => {
                    hot.insert(*run);
                    true
                }
            }
        };
        for (_, slot) in self.runs.extract_if(unspawned) {
            if let Slot::Loading(hold) | Slot::Backoff(hold) = slot {
                hold.turn_away();
            }
        }
        hot.extend(self.pending.remove_all(is_closed));
        self.closings.push(Closing { terms, hot, reply });
        self.report_closed();
    }

    /// Interrupts the running steps of the shards whose grace period is over.
    pub(super) fn interrupt(&self) {
        for slot in self.runs.values() {
            if let Slot::Active(actor, hold) = slot
                && hold.term().is_cut_off()
            {
                actor.send(RunMsg::Interrupt);
            }
        }
    }

    /// A run of a shard that is being closed has ended normally.
    pub(super) fn not_hot(&mut self, run: RunId) {
        for closing in &mut self.closings {
            closing.hot.remove(&run);
        }
    }

    /// Answers the callers whose shards have no active run any more.
    pub(super) fn report_closed(&mut self) {
        let is_done = |closing: &mut Closing| closing.terms.iter().all(|held| held.load() == 0);
        for closing in self.closings.extract_if(.., is_done) {
            // The caller may have stopped waiting.
            let _ = closing.reply.send(closing.hot.into_iter().collect());
        }
    }
}
