//! What a run remembers after a *rewind*, in which its store lost or may have lost the events of some period (the
//! *lost time*), as after the restore of a backup. The store records each rewind with a *mark*.
//!
//! The run may have made calls in the lost time, so it checks them before it makes them again. This state lets it stop
//! doing so. It lists the calls that were checked, and tracks the run's sleeps, which limit how far the run can have
//! come. `reach.rs` has those rules. They go by a call's *target*, the name of its tool or workflow.
//!
//! If events are lost for certain, an answer may be among them. The run is then *held*: its deadlines and undos wait
//! until an operator *clears* the rewind.

use std::collections::BTreeMap;

use super::Rewound;
use super::eras::Era;
use super::rows::LostRows;
use super::transitions::Stage;
use crate::ids::StepIndex;
use crate::run::Run;
use crate::time::Timestamp;

/// The state of a run that has recorded a rewind.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::run) struct RunRewind {
    /// All marks that the run has recorded, merged into one.
    pub(super) rewound: Rewound,
    pub(super) stage: Stage,
    /// The time of the run's first mark. Only a sleep that began before this is known to have been on the run's path
    /// before the rewind.
    pub(super) first_marked_at: Timestamp,
    /// The targets of the calls that were not made in the lost time, and of the child runs that have checked their own.
    pub(super) caught_up: Targets,
    /// The targets of all steps that have completed since the mark.
    pub(super) completed: Targets,
    /// The calls that are known to have had no effect in the lost time.
    pub(super) checked: BTreeMap<StepIndex, CheckedCall>,
    /// The earliest time at which a step can have come as far as it is, where sleeps make that later than
    /// [`Rewound::since`].
    pub(super) arrivals: BTreeMap<StepIndex, Timestamp>,
    /// The parts of the journal that precede its marks, oldest first.
    pub(super) eras: Vec<Era>,
    /// The rows that its transactions have written in the lost time.
    pub(super) rows: LostRows,
}

/// A call that is known to have had no effect in the lost time.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct CheckedCall {
    /// Whether the check used up an attempt number. That attempt does not count against the call's retries.
    pub(super) has_spent_attempt: bool,
}

/// Names of tools and workflows, each with whether a sleep has ended since it was added.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Targets(BTreeMap<String, bool>);

impl Targets {
    pub(super) fn add(&mut self, target: String) {
        self.0.entry(target).or_default();
    }

    /// Whether a target was added, and a sleep has ended since.
    pub(super) fn has_slept_since(&self, target: &str) -> bool {
        self.0.get(target) == Some(&true)
    }

    fn note_sleep(&mut self) {
        for has_slept in self.0.values_mut() {
            *has_slept = true;
        }
    }
}

impl RunRewind {
    /// The state before the first mark is applied.
    pub(super) fn new(first: Rewound) -> Self {
        Self {
            rewound: first,
            stage: Stage::Open,
            first_marked_at: first.marked_at,
            caught_up: Targets::default(),
            completed: Targets::default(),
            checked: BTreeMap::new(),
            arrivals: BTreeMap::new(),
            eras: Vec::new(),
            rows: LostRows::default(),
        }
    }

    pub(super) fn note_sleep(&mut self) {
        self.caught_up.note_sleep();
        self.completed.note_sleep();
    }

    /// Since when deadlines and undos wait.
    fn held_since(&self) -> Option<Timestamp> {
        match self.stage {
            Stage::Held { since } => Some(since),
            Stage::Open | Stage::Cleared => None,
        }
    }
}

impl Run {
    pub(super) fn rewind(&self) -> Option<&RunRewind> {
        self.facts.rewind.as_deref()
    }

    /// The combined effect of the marks that the run has recorded. It stays after they are cleared.
    pub fn rewound(&self) -> Option<&Rewound> {
        Some(&self.rewind()?.rewound)
    }

    /// Whether the run's deadlines and undos wait until a rewind is cleared.
    pub fn is_held_by_rewind(&self) -> bool {
        self.rewind().and_then(RunRewind::held_since).is_some()
    }

    /// The time on the clocks of budgets, which stand still while the run is paused or held.
    pub(in crate::run) fn budget_time(&self, now: Timestamp) -> Timestamp {
        let held_since = self.rewind().and_then(RunRewind::held_since);
        let stops = held_since.into_iter().chain(self.facts.paused_at);
        stops.min().unwrap_or(now)
    }

    /// Whether one attempt of a call has only stood for those of the lost time, and so does not count against its `retry`.
    pub(in crate::run) fn has_spent_attempt_on_rewind(&self, step: StepIndex) -> bool {
        let checked = self.rewind().and_then(|rewind| rewind.checked.get(&step));
        checked.is_some_and(|call| call.has_spent_attempt)
    }
}
