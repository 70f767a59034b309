//! Compares the drops that nodes have acknowledged with the steps that workers were told to begin.
//!
//! Invariant: nothing begins under a dropped call. For an inner workflow, that holds from the answer to the drop. A child
//! run has to hear of it first.

use std::collections::{BTreeMap, BTreeSet};

use crane_core::RunId;
use crane_core::run::Phase;

use super::journal;
use crate::world::{Global, Millis, ensure, now, setup};

/// How long after the last fault has begun, or after its drop, a child run has been ordered to stop at the latest.
pub(crate) const ORDER: Millis = 30_000;

/// When a node first acknowledged the drop of each call, by its run and its id.
static DROPPED: Global<BTreeMap<(RunId, String), Millis>> = Global::new();
static EARLIER: Global<BTreeSet<RunId>> = Global::new();

/// Records that an attempt in this run has the rules from before drops.
pub(crate) fn note_earlier_rules(run: RunId) {
    EARLIER.with(|runs| runs.insert(run));
}

/// Whether an attempt in this run had the earlier rules, which promise nothing about drops and signals.
pub(crate) fn had_earlier_rules(run: RunId) -> bool {
    EARLIER.with(|runs| runs.contains(&run))
}

/// Records that a node has answered the entry in which a function gave up a call.
pub(crate) fn acknowledge(run: RunId, call: &str) {
    DROPPED.with(|dropped| _ = dropped.entry((run, call.to_owned())).or_insert(now()));
}

/// When this call was dropped, if it was.
pub(crate) fn dropped_at(run: RunId, call: &str) -> Option<Millis> {
    let at = DROPPED.with(|dropped| dropped.get(&(run, call.to_owned())).copied());
    at.filter(|_| !had_earlier_rules(run))
}

/// Whether no step may begin any more for a function in the run `own`, which `call` of the run `caller` has started.
pub(crate) fn is_barred(own: RunId, caller: RunId, call: &str) -> bool {
    dropped_at(caller, call).is_some_and(|at| {
        own == caller
            || now() > at.max(setup().end) + ORDER
            || journal::look(own, |journal| journal.run.phase != Phase::Running)
    })
}

/// Checks the start of a step. `was_barred` is from the moment before its worker asked for it.
pub(crate) fn check_start(run: RunId, address: &str, was_barred: bool) {
    ensure!(!was_barred, run, "begins {address} under a dropped call");
}
