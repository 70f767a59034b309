//! The rewinds so far, and the runs that they hold.
//!
//! Invariant: in a run that a certain rewind has met, nothing expires or is undone before an operator clears it.

use std::collections::BTreeSet;

use crane_core::tool::ErrorKind;
use crane_core::{Event, Record, Run, RunId};

use crate::world::{Global, ensure};

static COUNT: Global<usize> = Global::new();
static HELD: Global<BTreeSet<RunId>> = Global::new();

pub(crate) fn count() -> usize {
    COUNT.with(|count| *count)
}

/// Counts a rewind that holds these runs.
pub(crate) fn add(runs: Vec<RunId>) {
    COUNT.with(|count| *count += 1);
    HELD.with(|held| *held = BTreeSet::from_iter(runs));
}

pub(crate) fn holds(run: RunId) -> bool {
    HELD.with(|held| held.contains(&run))
}

/// An operator is about to clear these runs.
pub(crate) fn release(runs: &[RunId]) {
    HELD.with(|held| held.retain(|run| !runs.contains(run)));
}

/// Sees each event as it becomes durable.
pub(super) fn check(run: &Run, record: &Record) {
    if !holds(run.id) {
        return;
    }
    if let Event::StepFailed { error, .. } = &record.event {
        ensure!(
            error.kind != ErrorKind::Timeout,
            run.id,
            "expires before the clearing: {}",
            error.message
        );
    }
    // An undo that the backup has as begun is a call like any other.
    let undoes = matches!(record.event, Event::StepUndoing);
    ensure!(!undoes, run.id, "undoes a step before the clearing");
}
