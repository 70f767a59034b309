//! Counts a run's progress for the live view: the steps of its plan, or the calls that its workflow makes directly.

use std::collections::HashSet;

use crane_core::{Event, Record, Run, StepIndex};

use super::names;

/// Counts that follow the events, since a run has too many steps to count them anew each time.
#[derive(Debug, Default)]
pub(super) struct Progress {
    done: usize,
    /// The steps that count.
    own: HashSet<StepIndex>,
}

impl Progress {
    /// Counts all steps of a run.
    pub(super) fn of(run: &Run) -> Self {
        let own: HashSet<_> = run.own_calls().into_iter().collect();
        let done = match run.workflow_name() {
            Some(_) => run.call_progress().0,
            None => own.iter().filter(|step| is_ended(run, **step)).count(),
        };
        Self { done, own }
    }

    /// The steps that are done, and all of them.
    pub(super) fn counts(&self) -> (usize, usize) {
        (self.done, self.own.len())
    }

    /// Counts an event; `run` is the run right after it.
    pub(super) fn note(&mut self, run: &Run, record: &Record) {
        match (&record.event, record.step) {
            (Event::RunAccepted(_) | Event::RunPlanned { .. } | Event::RunReopened { .. }, _) => {
                *self = Self::of(run)
            }
            // The steps of these events were already counted.
            (Event::StepUndoing | Event::ChildAccepted | Event::ChildEnded(_), _) | (_, None) => {}
            (event, Some((step, _))) if is_own_call(run, step) => {
                self.own.insert(step);
                let is_done = matches!(event, Event::StepCompleted { .. } | Event::StepKept { .. });
                self.done += usize::from(is_done);
            }
            (_, Some((step, _))) => {
                self.done += usize::from(self.own.contains(&step) && is_ended(run, step));
            }
        }
    }
}

fn is_ended(run: &Run, step: StepIndex) -> bool {
    run.step(step).is_some_and(|state| state.status.is_ended())
}

fn is_own_call(run: &Run, step: StepIndex) -> bool {
    run.recorded_call(step)
        .is_some_and(|call| call.parent.is_none())
        && run
            .added_by(step)
            .is_some_and(|by| names::is_wrapper(run, by))
}
