//! Compares the outcomes in a run's journal with what has happened outside.
//!
//! Invariants: an output belongs to a call of its own step, and an unknown outcome or a lost attempt has an excuse.

use crane_core::plan::Step;
use crane_core::tool::ErrorKind;
use crane_core::{Event, RunId, StepIndex};

use super::Situation;
use super::excuses::Culprit;
use super::journal::{self, Journal};
use super::ledger::{self, Call};
use crate::world::{Millis, ensure, setup};

pub(crate) fn check(id: RunId) {
    let calls = ledger::of_run(id);
    journal::look(id, |journal| {
        for entry in &journal.entries {
            let Some((step, _)) = entry.record.step else {
                continue;
            };
            match &entry.record.event {
                Event::StepCompleted { output, .. }
                    if calls.iter().any(|call| call.step == step) =>
                {
                    let call = output.as_str().parse().ok().and_then(ledger::by_receipt);
                    let is_own = call.is_some_and(|call| {
                        (call.run, call.step) == (id, step) && call.from >= journal.entries[0].at
                    });
                    ensure!(
                        is_own,
                        id,
                        "has the receipt {output} of another call in event {}",
                        entry.record.seq
                    );
                }
                Event::StepAttemptLost { .. } => {
                    let from = begun(journal, step);
                    let is_excused = [Culprit::Cluster, Culprit::AnyWorker]
                        .iter()
                        .any(|one| one.is_excused(from, entry.at));
                    ensure!(
                        is_excused,
                        id,
                        "has lost an attempt in event {}, and no fault explains it",
                        entry.record.seq
                    );
                    Situation::AttemptLost.count();
                }
                Event::StepFailed { error, .. }
                    if error.kind == ErrorKind::OutcomeUnknown
                        && journal.run.definition(step).is_some_and(Step::is_call) =>
                {
                    check_unknown(journal, step, calls.iter().rfind(|call| call.step == step));
                }
                _ => {}
            }
        }
    });
}

/// Whether a call of a run has failed with an unknown outcome. The run no longer lists one that it has undone.
pub(crate) fn was_unknown(id: RunId) -> bool {
    let is_unknown = |event: &Event| matches!(event, Event::StepFailed { error, .. } if error.kind == ErrorKind::OutcomeUnknown);
    journal::look(id, |journal| {
        journal
            .entries
            .iter()
            .any(|entry| is_unknown(&entry.record.event))
    })
}

/// The earliest time at which a step may have begun. The write of a node that has died can be under way for a lease.
fn begun(journal: &Journal, step: StepIndex) -> Millis {
    journal
        .of_step(step)
        .next()
        .map_or(0, |first| first.at.saturating_sub(setup().lease))
}

fn check_unknown(journal: &Journal, step: StepIndex, call: Option<&Call>) {
    let (from, to) = (
        begun(journal, step),
        journal.of_step(step).last().map_or(0, |last| last.at),
    );
    let names_worker = |event: &Event| {
        matches!(
            event,
            Event::StepTaken {
                worker: Some(_),
                ..
            }
        )
    };
    let is_excused = match call {
        // Only the worker's own fault counts: no outage voids what a living worker has done.
        Some(call) if call.is_in_worker() => Culprit::Only(call.machine).is_excused(from, to),
        Some(call) => call.may_be_lost(),
        None if journal
            .entries
            .iter()
            .any(|entry| names_worker(&entry.record.event)) =>
        {
            Culprit::AnyWorker.is_excused(from, to)
        }
        None => !setup().is_orderly && Culprit::AnyNode.is_excused(from, to),
    };
    let (address, made) = (
        journal.run.address(step).expect("the run has it"),
        call.map_or("never made", |_| "made"),
    );
    ensure!(
        is_excused,
        journal.run.id,
        "has an unknown outcome that no fault explains: {address}, which was {made}"
    );
    Situation::OutcomeUnknown.count();
}
