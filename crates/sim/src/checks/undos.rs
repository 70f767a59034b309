//! Compares the undos in the ledger with the calls that they undo.
//!
//! Invariant: no undo begins while its step's body runs, unless that has taken five minutes or its worker's lease is
//! lost.

use super::excuses::Culprit;
use super::journal;
use super::ledger::{self, Call};
use crate::world::{Millis, ensure, now};

/// How long an undo waits for a body.
const PATIENCE: Millis = 300_000;

/// Checks a call that is about to begin at this address, if it is an undo.
pub(super) fn check(undo: &Call, address: &str) {
    let Some(undone) = address.strip_suffix(":undo") else {
        return;
    };
    let step = journal::look(undo.run, |journal| journal.run.find(undone));
    let calls = ledger::of_run(undo.run);
    let running = calls
        .iter()
        .filter(|call| Some(call.step) == step && call.to.is_none());
    for body in running {
        ensure!(
            now() >= body.from + PATIENCE || may_have_lost_lease(body),
            undo.run,
            "undoes {undone} while its body runs"
        );
    }
}

/// Whether a fault may have made the cluster give up the machine on which this body runs.
fn may_have_lost_lease(body: &Call) -> bool {
    let is_excused = |culprit: Culprit| culprit.is_excused(body.from, now());
    let was_lost = || journal::look(body.run, |journal| journal.count("step_attempt_lost") > 0);
    is_excused(Culprit::Only(body.machine))
        || body.is_in_worker() && is_excused(Culprit::Cluster) && was_lost()
}
