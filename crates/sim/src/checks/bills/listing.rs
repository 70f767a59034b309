//! Works out which payments are in doubt from what the bank and the operator have said, and compares that with the list of
//! doubts.
//!
//! Invariant: an at-most-once call that has begun, and of which nobody has told its run what became of it, is in the list,
//! also after the end of its run.

use std::collections::BTreeSet;

use crane_core::run::Safeguard;
use crane_core::{Event, RunId, StepIndex, StepStatus};
use serde_json::Value;

use super::{BOOKS, Try, family};
use crate::checks::Situation;
use crate::checks::journal::{self, Journal};
use crate::world::{Global, ensure};

/// The attempts about which a look-up or a person has given an answer.
static ANSWERED: Global<BTreeSet<Try>> = Global::new();

/// The runs whose undos a person has ordered.
static UNDO_ORDERED: Global<BTreeSet<RunId>> = Global::new();

/// Records that an order to undo this run, and so its children, is on its way.
pub(crate) fn note_undo_order(run: RunId) {
    UNDO_ORDERED.with(|ordered| ordered.insert(run));
}

/// Records that an answer about this attempt is on its way.
pub(crate) fn note_answer(of: &Try) {
    ANSWERED.with(|answered| answered.insert(of.clone()));
}

/// Returns the waits that `list` reads, and checks that no call in doubt of a run's family is missing among them.
pub(crate) async fn checked(run: RunId, list: impl Future<Output = Vec<Value>>) -> Vec<Value> {
    let doubts = || BTreeSet::from_iter(family(run).into_iter().flat_map(in_doubt));
    let before = doubts();
    let waits = list.await;
    for of in before.intersection(&doubts()) {
        let is_listed = waits.iter().any(|wait| {
            wait["kind"] == "outcome"
                && wait["run_id"] == of.run.to_string()
                && wait["step"] == *of.step
        });
        ensure!(
            is_listed,
            of.run,
            "does not list its doubt about {}",
            of.step
        );
        let has_ended = journal::look(of.run, |journal| journal.run.status().is_ended());
        Situation::DoubtOutlivedRun.count_if(has_ended);
    }
    waits
}

fn in_doubt(run: RunId) -> Vec<Try> {
    let mut tries = journal::look(run, |journal| {
        let steps = (0..journal.run.steps.len()).map(StepIndex::from_position);
        Vec::from_iter(steps.filter_map(|step| without_result(journal, step)))
    });
    tries.retain(|of| {
        let safeguard = BOOKS.with(|books| books.payments.get(of).map(|it| it.safeguard));
        let safeguard = safeguard.or(of.in_journal().map(|(_, safeguard)| safeguard));
        safeguard >= Some(Safeguard::AtMostOnce) && !ANSWERED.with(|it| it.contains(of))
    });
    tries
}

/// The last attempt of a payment, if that has ended without a result, is not said to have had no effect, and was not
/// followed by an undo or by a retry that makes the call again.
fn without_result(journal: &Journal, step: StepIndex) -> Option<Try> {
    let (run, state) = (&journal.run, journal.run.step(step)?);
    let address = run.address(step)?.to_string();
    let is_payment = run.recorded_call(step)?.target.as_str() == "pay";
    let is_over = matches!(state.status, StepStatus::Failed | StepStatus::Cancelled);
    let mut latest = (journal.of_step(step).rev())
        .take_while(|entry| !matches!(entry.record.event, Event::StepStarted { .. }));
    let is_told = latest.any(|entry| match &entry.record.event {
        Event::StepFailed { error, .. } | Event::StepAttemptFailed { error, .. } => {
            error.had_no_effect()
        }
        // An order to undo takes what its own look-up finds. No other found result settles a call after its end.
        event if event.name() == "call_settled_late" => {
            let top = run.parent().map_or(run.id, |order| order.parent);
            UNDO_ORDERED.with(|ordered| ordered.contains(&top))
        }
        event => ["step_completed", "step_undoing", "call_repeated"].contains(&event.name()),
    });
    // A retry that lets a call start over takes its input away.
    let has_begun = state.input.is_some() && run.joined_call(step).is_none();
    let is_open = run.doubt(step).is_some_and(|doubt| !doubt.is_answered());
    (is_payment && has_begun && (is_over || is_open) && !is_told).then(|| Try {
        run: run.id,
        step: address,
        attempt: state.attempt.0.into(),
    })
}
