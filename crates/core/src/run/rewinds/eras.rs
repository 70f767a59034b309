//! Tracks which attempts of a run began before which rewind, so that workers from the lost time can be told apart.
//!
//! In a *rewind* the store lost, or may have lost, the events of some period, the *lost time*. Suppose that attempt 2
//! of a call began in that period. The restored run does not know that, and starts an attempt 2 of its own. If the
//! first worker now reports, its result must not count for the new attempt.
//!
//! The store records each rewind with a *mark*, and the marks divide a run's journal into *eras*. The token of a task
//! covers the mark of the era in which its attempt began, so the two attempts have different tokens.

use std::collections::BTreeMap;

use crate::event::{Event, Record};
use crate::ids::{Attempt, Seq, StepIndex};
use crate::run::Run;
use crate::run::doubts::Execution;
use crate::time::Timestamp;

/// The part of a journal that leads up to a `run_rewound`.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Era {
    /// The time of the mark with which the era began; `None` for the first era.
    mark: Option<Timestamp>,
    /// The last attempt of each step at the end of the era, by the step's index.
    attempts: Vec<Attempt>,
    /// The workflow functions that were with a worker at the era's end and have sent the run no *entry* (a message with
    /// their calls and results) since, each with the position of that `run_rewound`.
    silent_functions: BTreeMap<StepIndex, Seq>,
}

impl Era {
    /// The era that the `run_rewound` at this position ends. That event is not applied yet.
    pub(super) fn ending_at(run: &Run, seq: Seq) -> Self {
        let steps = (0..run.steps.len()).map(StepIndex::from_position);
        let functions =
            steps.filter(|step| run.executor(*step).sends_entries() && run.is_with_worker(*step));
        Self {
            mark: run.rewound().map(|rewound| rewound.marked_at),
            attempts: run.steps.iter().map(|state| state.attempt).collect(),
            silent_functions: functions.map(|function| (function, seq)).collect(),
        }
    }
}

/// Notes that a function is no longer silent: its first entry after a rewind records its worker again, or its next
/// attempt starts.
pub(super) fn track(run: &mut Run, record: &Record) {
    if let Event::StepTaken { .. } | Event::StepStarted { .. } = record.event
        && let Some((step, _)) = record.step
        && let Some(rewind) = &mut run.facts.rewind
    {
        for era in &mut rewind.eras {
            era.silent_functions.remove(&step);
        }
    }
}

impl Run {
    /// The latest mark that the run had recorded when it began this attempt.
    pub fn mark_of(&self, step: StepIndex, attempt: Attempt) -> Option<Timestamp> {
        let rewind = self.rewind()?;
        let latest = Some(rewind.rewound.marked_at);
        let attempt = match Execution::unpack(attempt) {
            Execution::Attempt(attempt) => attempt,
            // A rewind ends the look-ups that are in progress.
            Execution::LookUp(_) => return latest,
        };
        // Attempt numbers only grow, so the attempt began in the first era that had reached its number. If there is
        // none, it began after the latest mark.
        let has_attempt = |era: &&Era| era.attempts.get(step.position()) >= Some(&attempt);
        let era = rewind.eras.iter().find(has_attempt);
        era.map_or(latest, |era| era.mark)
    }

    /// The position of the first `run_rewound` since which a function has sent no entry. The function cannot have read
    /// this event or a later one. If it claims so, it has read events of the lost time.
    pub(in crate::run) fn silent_since_rewind(&self, function: StepIndex) -> Option<Seq> {
        let mut eras = self.rewind()?.eras.iter();
        eras.find_map(|era| era.silent_functions.get(&function).copied())
    }
}
