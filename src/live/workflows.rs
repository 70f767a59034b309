//! Keeps the live view of a long workflow short. The first calls of a run get their own lines. Later calls are only
//! counted (they are *quiet*), unless they fail or wait.

use std::collections::HashMap;
use std::sync::Arc;

use crane_core::event::WaitKind;
use crane_core::{Event, Record, Run, RunId, StepIndex};

use super::names;
use crate::output::counted;

/// The number of a run's calls that get all their lines.
const DETAILED: usize = 50;
/// The most failures and waits of quiet calls that still get a line. Questions always get one.
const NOTABLE: usize = 20;

/// How many calls the workflows of each run have made since the view has begun.
#[derive(Debug, Default)]
pub(super) struct Calls(HashMap<RunId, Count>);

#[derive(Debug, Default)]
struct Count {
    added: usize,
    done: usize,
    failed: usize,
    /// Lines about calls that are only counted otherwise.
    notable: usize,
    /// The first step whose call is only counted.
    quiet_from: Option<usize>,
}

impl Calls {
    /// Counts an event. Returns the counts in words when a line about them is due: at 100, 200, ... 1,000, 2,000 calls.
    pub(super) fn count(&mut self, run: &Run, record: &Record) -> Option<String> {
        let (step, _) = record.step?;
        if let Event::CallAdded(_) = record.event {
            let count = self.0.entry(run.id).or_default();
            count.added += 1;
            if count.added == DETAILED {
                count.quiet_from = Some(run.steps.len());
            }
        }
        run.recorded_call(step)?;
        let count = self.0.entry(run.id).or_default();
        match record.event {
            Event::StepCompleted { .. } | Event::StepKept { .. } => count.done += 1,
            Event::StepFailed { .. } => count.failed += 1,
            _ => return None,
        }
        let ended = count.done + count.failed;
        let is_due = ended > DETAILED && ended.is_multiple_of(10_usize.pow(ended.ilog10().max(2)));
        is_due.then(|| self.text(run.id))
    }

    /// Such as `340 calls done, 1 failed`; empty for a run without calls.
    pub(super) fn text(&self, run: RunId) -> String {
        match self.0.get(&run) {
            None => String::new(),
            Some(Count {
                done, failed: 0, ..
            }) => format!("{} done", counted(*done, "call")),
            Some(Count { done, failed, .. }) => {
                format!("{} done, {failed} failed", counted(*done, "call"))
            }
        }
    }

    /// Whether the run has so many calls that some are only counted.
    pub(super) fn is_long(&self, run: RunId) -> bool {
        self.0
            .get(&run)
            .is_some_and(|count| count.quiet_from.is_some())
    }

    /// Whether the step is a call that is only counted.
    pub(super) fn is_quiet(&self, run: &Run, step: StepIndex) -> bool {
        let from = self.0.get(&run.id).and_then(|count| count.quiet_from);
        from.is_some_and(|from| step.position() >= from) && run.recorded_call(step).is_some()
    }

    /// Whether an event of a quiet call still gets a line.
    pub(super) fn is_notable(&mut self, run: &Run, record: &Record) -> bool {
        match &record.event {
            Event::StepWaiting { kind, .. } if WaitKind::ANSWERABLE.contains(kind) => true,
            Event::SignalReceived { .. } => true,
            Event::StepFailed { .. }
            | Event::StepAttemptFailed { .. }
            | Event::StepWaiting { .. } => {
                let count = self.0.entry(run.id).or_default();
                count.notable += 1;
                count.notable <= NOTABLE
            }
            _ => super::calls::is_for_people(record),
        }
    }
}

/// The code version of the latest attempt of each run.
#[derive(Debug, Default)]
pub(super) struct Versions(HashMap<RunId, Arc<str>>);

impl Versions {
    /// Notes an event. Returns whether it hands a function that ran before to a code version that may be a different
    /// one.
    pub(super) fn is_news(&mut self, run: RunId, record: &Record) -> bool {
        let Event::StepTaken {
            code_version: Some(version),
            ..
        } = &record.event
        else {
            return false;
        };
        let is_other = self.0.insert(run, version.clone()).as_ref() != Some(version);
        is_other && record.step.is_some_and(|(_, attempt)| attempt.0 > 1)
    }
}

/// Whether an event only repeats what the events of the run and its calls say. This concerns two internal steps: the
/// one that runs a workflow's function, and the *wrapper* that stands for the workflow of the whole run.
pub(super) fn is_routine(run: &Run, record: &Record) -> bool {
    let Some((step, attempt)) = record.step.filter(|(step, _)| {
        run.executor(*step).is_body_of_parent() || names::is_wrapper(run, *step)
    }) else {
        return false;
    };
    match record.event {
        Event::StepStarted { .. } => attempt.0 <= 1 || names::is_wrapper(run, step),
        Event::StepTaken { .. }
        | Event::StepCompleted { .. }
        | Event::StepFailed { .. }
        | Event::StepCancelled { .. } => true,
        _ => false,
    }
}
