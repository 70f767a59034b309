//! Tracks *rewinds*, in which the database goes back to a backup, and the runs that are on hold after one.
//!
//! Invariant: after a rewind that is marked as certain, nothing in a restored run expires or is undone until an
//! operator clears the run.

use std::collections::BTreeSet;

use crane_core::tool::ErrorKind;
use crane_core::{Event, Record, Run, RunId};

use crate::world::{Global, ensure};

static COUNT: Global<usize> = Global::new();
static HELD: Global<BTreeSet<RunId>> = Global::new();

pub(crate) fn count() -> usize {
    COUNT.with(|count| *count)
}

/// Records a rewind that puts these runs on hold.
pub(crate) fn add(runs: Vec<RunId>) {
    COUNT.with(|count| *count += 1);
    HELD.with(|held| *held = BTreeSet::from_iter(runs));
}

pub(crate) fn holds(run: RunId) -> bool {
    HELD.with(|held| held.contains(&run))
}

/// Ends the hold on these runs, because an operator is about to clear them.
pub(crate) fn release(runs: &[RunId]) {
    HELD.with(|held| held.retain(|run| !runs.contains(run)));
}

/// Checks the invariant for an event that just became durable.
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
    // Only the start of an undo is forbidden. One that had already begun in the backup continues like any other call.
    let undoes = matches!(record.event, Event::StepUndoing);
    ensure!(!undoes, run.id, "undoes a step before the clearing");
}
