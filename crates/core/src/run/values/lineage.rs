//! What a run hands on to the runs that come from it, so that these repeat no call after a rewind either.

use serde::{Deserialize, Serialize};

use crate::ids::StepIndex;
use crate::plan::Step;
use crate::run::{Rewinds, Rewound, Run, RunStatus, StepStatus};

/// What a new run gets from the run that causes it. Sent to other nodes as it stands here.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Lineage {
    /// Set if a run like it may have existed in the time that is lost.
    pub rewound: Option<Rewound>,
    /// A text that only that run would share with it. Its references are made from this in place of its id, which
    /// depends on the order of events.
    pub seed: Option<String>,
}

impl Lineage {
    /// Whether it hands on nothing.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Takes this rewind if it puts more calls in doubt.
    pub fn add(&mut self, rewound: Option<Rewound>) {
        let both = rewound.into_iter().chain(self.rewound);
        self.rewound = both.max_by_key(|it| it.extent);
    }
}

impl Run {
    /// What the new child of a step gets. An earlier child of the same call may have undone its work, so their
    /// references differ.
    pub(in crate::run) fn lineage_of_child(&self, step: StepIndex) -> Lineage {
        let children = &self.facts.children.all;
        let call = self.recorded_call(step).and(children.get(&step));
        let earlier = call.map_or(0, |own| {
            let alike =
                (children.range(..step)).filter(|(_, it)| !it.end.is_done && it.input == own.input);
            let identity = self.identity(step);
            alike
                .filter(|(it, _)| self.identity(**it) == identity)
                .count()
        });
        let seed = |call: String| format!("child/{call}/{}/{earlier}", self.round);
        Lineage {
            rewound: self.rewind_for(step),
            seed: self.reference(step).map(seed),
        }
    }

    /// The rewind of what follows the end of the run, and so all of its sleeps.
    pub(in crate::run) fn rewind_for_end(&self) -> Option<Rewound> {
        let mut steps = (0..self.steps.len()).map(StepIndex::from_position);
        steps.try_fold(*self.rewound()?, |latest, step| {
            let own = self.rewind_for(step)?;
            Some(if own.since > latest.since {
                own
            } else {
                latest
            })
        })
    }

    /// The rewind of a fork, which may begin at any step.
    pub fn rewind_for_fork(&self, marks: &Rewinds) -> Option<Rewound> {
        self.with_unseen(self.rewound().copied(), marks)
    }

    /// The rewind of a run that one of the running calls starts now.
    pub fn rewind_for_start(&self, marks: &Rewinds) -> Option<Rewound> {
        let running = self.steps_that_are(StepStatus::Running).map(|it| it.0);
        let calls = running.filter(|step| self.definition(*step).is_some_and(Step::is_call));
        match calls.min_by_key(|step| self.reached(*step)) {
            Some(step) => self.with_unseen(self.rewind_for(step), marks),
            None => self.rewind_for_fork(marks),
        }
    }

    /// Adds the marks that the run has not recorded. One that had completed before them has lost nothing.
    fn with_unseen(&self, rewound: Option<Rewound>, marks: &Rewinds) -> Option<Rewound> {
        let seen = self.rewound().map_or(self.created_at, |it| it.marked_at);
        let unseen = marks.for_tick(seen.max(self.created_at));
        let unseen = unseen.filter(|_| self.status() != RunStatus::Completed);
        rewound.into_iter().chain(unseen).max_by_key(|it| it.extent)
    }
}
