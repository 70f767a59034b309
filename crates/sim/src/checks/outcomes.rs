//! Compares the outcomes in a run's journal with the calls that the simulated services received.
//!
//! Invariants: a step's output comes from a call of that step, and every unknown outcome or lost attempt is explained.
//! The usual explanation is an *excuse*, the record of an injected fault. A call that outlasted its timeout or the
//! drain timeout can also explain an unknown outcome.

use crane_core::plan::Step;
use crane_core::tool::ErrorKind;
use crane_core::{Event, RunId, StepIndex};

use super::Situation;
use super::bills::{self, Try};
use super::excuses::Culprit;
use super::journal::{self, Entry, Journal};
use super::ledger::{self, Call};
use crate::world::{Machine, Millis, ensure, setup};

pub(crate) fn check(id: RunId) {
    let calls = ledger::of_run(id);
    journal::look(id, |journal| {
        for entry in &journal.entries {
            let Some((step, _)) = entry.record.step else {
                continue;
            };
            let (call, seq) = (
                calls.iter().rfind(|call| call.step == step),
                entry.record.seq,
            );
            let address = || journal.run.address(step).expect("the run has it");
            match &entry.record.event {
                Event::StepCompleted { output, .. } if call.is_some() => {
                    let call = output.as_str().parse().ok().and_then(ledger::by_receipt);
                    let is_own = call.is_some_and(|call| {
                        (call.run, call.step) == (id, step) && call.from >= journal.entries[0].at
                    });
                    ensure!(
                        is_own,
                        id,
                        "has the receipt {output} of another call in event {seq}"
                    );
                }
                Event::StepAttemptLost { .. } => {
                    let is_excused = Attempt::before(journal, step, entry).may_be_lost();
                    ensure!(
                        is_excused,
                        id,
                        "has lost an attempt of {} at {} ms, and no fault explains it",
                        address(),
                        entry.at
                    );
                    Situation::AttemptLost.count();
                }
                event
                    if is_unknown(event)
                        && journal.run.definition(step).is_some_and(Step::is_call) =>
                {
                    let is_excused = Attempt::before(journal, step, entry).may_be_unknown(call)
                        || is_slow_payment(journal, entry);
                    let made = call.map_or("never made", |_| "made");
                    ensure!(
                        is_excused,
                        id,
                        "has an unknown outcome that no fault explains: {}, which was {made}",
                        address()
                    );
                    Situation::OutcomeUnknown.count();
                }
                _ => {}
            }
        }
    });
}

/// Whether an event is about the payment of a bill that has outlasted its timeout, or about a call that has joined one
/// and so has its outcome.
fn is_slow_payment(journal: &Journal, entry: &Entry) -> bool {
    let run = &journal.run;
    entry.record.step.is_some_and(|(step, attempt)| {
        let of = Try {
            run: run.id,
            step: run.address(step).expect("the run has it").to_string(),
            attempt: attempt.0.into(),
        };
        let mut earlier = journal
            .of_step(step)
            .filter(|it| it.record.seq < entry.record.seq);
        let is_begun =
            |it: &&Entry| ["call_joined", "step_started"].contains(&it.record.event.name());
        let has_joined = earlier
            .rfind(is_begun)
            .is_some_and(|it| it.record.event.name() == "call_joined");
        bills::was_slow(&of) || has_joined
    })
}

fn is_unknown(event: &Event) -> bool {
    matches!(event, Event::StepFailed { error, .. } if error.kind == ErrorKind::OutcomeUnknown)
}

/// Whether a call of the run failed with an unknown outcome. This reads the events, since a run stops listing such a
/// call once it is undone.
pub(crate) fn was_unknown(id: RunId) -> bool {
    journal::look(id, |journal| {
        journal
            .entries
            .iter()
            .any(|entry| is_unknown(&entry.record.event))
    })
}

/// The node and the worker that had an attempt, and the period in which their faults could affect it.
struct Attempt {
    node: Machine,
    worker: Option<Machine>,
    from: Millis,
    to: Millis,
}

impl Attempt {
    /// Finds the attempt that the event `end` ended.
    fn before(journal: &Journal, step: StepIndex, end: &Entry) -> Self {
        let mut earlier = journal.entries[..end.record.seq.0 as usize].iter().rev();
        let is_own = |entry: &Entry| entry.record.step == end.record.step;
        let start = earlier
            .clone()
            .find(|entry| is_own(entry) && entry.record.event.name() == "step_started");
        let start = start.unwrap_or(end);
        // A local call runs in the worker that runs the function of its own workflow.
        let is_local = journal.run.executor(step).is_inline();
        let steps = (0..step.position()).map(StepIndex::from_position);
        let address = |step| journal.run.address(step).expect("the run has it");
        let around = steps.filter(|it| {
            let start = format!("{}.", address(*it));
            address(step).as_str().starts_with(&start)
        });
        let code = around.rev().find_map(|it| journal.run.code_of(it));
        let is_of_function = |entry: &Entry| entry.record.step.map(|(step, _)| step) == code;
        let worker = earlier.find_map(|entry| match &entry.record.event {
            Event::StepTaken { worker, .. }
                if is_local && is_of_function(entry) || is_own(entry) =>
            {
                worker.as_ref()?[1..].parse().ok()
            }
            _ => None,
        });
        // Earlier faults count too. A dead node's write can be in flight for a lease, and a dead worker gets tasks
        // while its poll seems open.
        let from = start.at.saturating_sub(setup().lease);
        Self {
            node: start.writer,
            worker,
            from,
            to: end.at,
        }
    }

    fn has_excuse(&self, culprit: Culprit) -> bool {
        culprit.is_excused(self.from, self.to)
    }

    fn may_be_lost(&self) -> bool {
        match self.worker {
            Some(worker) => {
                self.has_excuse(Culprit::Only(worker)) || self.has_excuse(Culprit::Cluster)
            }
            None => self.has_excuse(Culprit::Only(self.node)),
        }
    }

    fn may_be_unknown(&self, call: Option<&Call>) -> bool {
        match (self.worker, call) {
            (_, Some(call)) if call.is_overdue => true,
            // Only a fault of the worker itself counts, since no outage may discard the result of a living worker.
            (Some(worker), _) => self.has_excuse(Culprit::Only(worker)),
            (None, Some(call)) => call.may_be_lost(),
            (None, None) => !setup().is_orderly && self.may_be_lost(),
        }
    }
}
