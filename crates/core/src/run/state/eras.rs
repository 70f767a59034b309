//! Which attempts of a run were begun before which rewind, so that their workers can be told from those of the lost time.

use std::collections::BTreeMap;

use crate::event::{Event, Record};
use crate::ids::{Attempt, Seq, StepIndex};
use crate::run::Run;
use crate::time::Timestamp;

/// The events of a run that lead up to a rewind.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::run) struct Era {
    /// The mark with which it began.
    mark: Option<Timestamp>,
    /// The last attempt of each step.
    attempts: Vec<Attempt>,
    /// The functions that have sent no entry since its end, each with the first event that they cannot know.
    unheard: BTreeMap<StepIndex, Seq>,
}

impl Run {
    /// Follows `run_rewound`, before it is applied.
    pub(in crate::run) fn end_era(&mut self, seq: Seq) {
        let steps = (0..self.steps.len()).map(StepIndex::from_position);
        let functions =
            steps.filter(|it| self.executor(*it).sends_entries() && self.is_with_worker(*it));
        let era = Era {
            mark: self.rewound().map(|it| it.marked_at),
            attempts: self.steps.iter().map(|it| it.attempt).collect(),
            unheard: functions.map(|it| (it, seq)).collect(),
        };
        self.facts.calls.doubts.eras.push(era);
    }

    /// Follows the first entry of a function after a rewind, which records its worker again, or its next attempt.
    pub(in crate::run) fn track_eras(&mut self, record: &Record) {
        if let (Event::StepTaken { .. } | Event::StepStarted { .. }, Some((step, _))) =
            (&record.event, record.step)
        {
            for era in &mut self.facts.calls.doubts.eras {
                era.unheard.remove(&step);
            }
        }
    }

    /// The latest mark that the run had recorded when it began this attempt.
    pub fn mark_of(&self, step: StepIndex, attempt: Attempt) -> Option<Timestamp> {
        let (latest, mut eras) = (
            self.rewound()?.marked_at,
            self.facts.calls.doubts.eras.iter(),
        );
        let earlier = eras.find(|it| it.attempts.get(step.position()) >= Some(&attempt));
        earlier.map_or(Some(latest), |it| it.mark)
    }

    /// The first event that a function cannot know, if it has sent no entry since a rewind.
    pub(in crate::run) fn unheard_since(&self, code: StepIndex) -> Option<Seq> {
        let mut eras = self.facts.calls.doubts.eras.iter();
        eras.find_map(|it| it.unheard.get(&code).copied())
    }
}
