//! How far a rewind of the store reaches into a run.

use std::collections::BTreeMap;
use std::sync::Arc;

pub use crate::event::rewind::{Extent, Rewind, Rewinds, Rewound};
use crate::ids::StepIndex;
use crate::plan::Step;
use crate::run::Run;
use crate::time::Timestamp;

/// What a run has recorded of rewinds.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::run) struct RunRewind {
    pub(in crate::run) rewound: Rewound,
    /// Since when deadlines and undos wait.
    pub(in crate::run) held_since: Option<Timestamp>,
    /// Only a sleep that began before this was surely taken.
    pub(in crate::run) first_marked_at: Timestamp,
    /// The targets of calls that the lost time has not made, and of children that have checked their own, each with
    /// whether a sleep has ended since.
    pub(in crate::run) caught_up: BTreeMap<String, bool>,
    /// The same for the targets of all steps that have completed since the mark.
    pub(in crate::run) ended: BTreeMap<String, bool>,
    /// The calls that are known to have had no effect before, and whether that has cost them an attempt.
    pub(in crate::run) checked: BTreeMap<StepIndex, bool>,
    /// The earliest time at which a step can have come as far as it is, where sleeps make that later than `since`.
    pub(in crate::run) reached: BTreeMap<StepIndex, Timestamp>,
}

impl RunRewind {
    pub(in crate::run) fn note_sleep(&mut self) {
        self.caught_up
            .values_mut()
            .chain(self.ended.values_mut())
            .for_each(|has_slept| *has_slept = true);
    }
}

impl Run {
    /// Gives the next turns the marks of the store.
    pub fn use_rewinds(&mut self, marks: &Arc<Rewinds>) {
        if !marks.all().is_empty() {
            self.live.rewinds = Some(marks.clone());
        }
    }

    pub(in crate::run) fn rewind(&self) -> Option<&RunRewind> {
        self.facts.calls.doubts.rewind.as_ref()
    }

    pub(in crate::run) fn rewind_mut(&mut self) -> Option<&mut RunRewind> {
        self.rewind()?;
        self.facts.calls.doubts.rewind.as_mut()
    }

    /// How rewinds concern the run, also after they were cleared.
    pub fn rewound(&self) -> Option<&Rewound> {
        Some(&self.rewind()?.rewound)
    }

    /// What the marks that it has not recorded mean for it.
    pub(in crate::run) fn marks_unseen(&self, marks: &Rewinds) -> Option<Rewound> {
        let seen = self.rewound().map_or(self.created_at, |it| it.marked_at);
        marks.for_tick(seen.max(self.created_at))
    }

    /// Whether its deadlines and undos wait until a rewind is cleared.
    pub fn is_held_by_rewind(&self) -> bool {
        self.rewind().is_some_and(|it| it.held_since.is_some())
    }

    /// The time on the clocks of budgets, which stand still while the run is paused or held.
    pub(in crate::run) fn budget_time(&self, now: Timestamp) -> Timestamp {
        let held = self.rewind().and_then(|it| it.held_since);
        held.into_iter()
            .chain(self.facts.paused_at)
            .min()
            .unwrap_or(now)
    }

    /// What the runs inherit that a step creates. Their creator does not learn what they find, so after the clearing and
    /// behind sleeps as long as the lost time, those of the later turns of a loop only look once.
    pub fn rewind_for(&self, step: StepIndex) -> Option<Rewound> {
        let mut rewound = self.rewind_at(step)?;
        if rewound.since == rewound.marked_at && rewound.is_cleared && self.is_later_turn(step) {
            rewound.extent = Extent::Resent;
        }
        Some(rewound)
    }

    /// Whether a step like this one has ended before a sleep. A loop may also consist of runs that start each other.
    pub(in crate::run) fn is_later_turn(&self, step: StepIndex) -> bool {
        if self.definition(step).is_some_and(Step::is_child) {
            return self.has_caught_up(step);
        }
        self.rewind().is_some_and(|it| {
            it.ended.get(self.approval_target(step)) == Some(&true)
                || it.rewound.since == it.rewound.marked_at
        })
    }

    /// The fold of a step that the lost time has not reached.
    pub(in crate::run) fn catch_up(&mut self, step: StepIndex) {
        let target = self.approval_target(step).to_owned();
        if let Some(rewind) = self.rewind_mut() {
            rewind.caught_up.entry(target).or_default();
        }
    }

    /// Whether such a step had the same target, a sleep has followed it, and all sleeps add up to the lost time.
    pub(in crate::run) fn has_caught_up(&self, step: StepIndex) -> bool {
        self.rewind().is_some_and(|it| {
            it.caught_up.get(self.approval_target(step)) == Some(&true)
                && self.reached(step) >= Some(it.rewound.marked_at)
        })
    }

    /// How rewinds concern a step; `None` behind a sleep that was due after the mark.
    pub(in crate::run) fn rewind_at(&self, step: StepIndex) -> Option<Rewound> {
        let (rewound, since) = (*self.rewound()?, self.reached(step)?);
        (since <= rewound.marked_at).then_some(Rewound { since, ..rewound })
    }

    /// The earliest time at which the run can have come to this step before the rewind.
    pub(in crate::run) fn reached(&self, step: StepIndex) -> Option<Timestamp> {
        let (rewind, graph) = (self.rewind()?, &self.facts.graph);
        let before = self.outward_steps(step).flat_map(|step| {
            let part = graph.part(graph.part_of(step));
            let first = part.map_or(StepIndex(0), |part| part.first);
            let needed = self
                .definition(step)
                .into_iter()
                .flat_map(|it| &it.depends_on);
            (needed.map(move |it| first.plus(*it))).chain([graph.undone_by(step).unwrap_or(step)])
        });
        let times = before.filter_map(|step| rewind.reached.get(&step).copied());
        times.chain([rewind.rewound.since]).max()
    }

    /// Whether there is a sign that the lost time has made this call under another reference: in the source of a fork, or
    /// as the answer to a question that was open before the mark.
    pub(in crate::run) fn may_have_other_reference(&self, step: StepIndex) -> bool {
        let doubt = self.doubt(step).filter(|it| it.is_of_rewind);
        doubt.zip(self.rewound()).is_some_and(|(doubt, rewound)| {
            let was_asked = doubt.asked_at.is_some_and(|at| at < rewound.marked_at);
            rewound.extent != Extent::Resent && (rewound.is_forked || was_asked)
        })
    }

    /// Whether a look-up that finds nothing lets this call go on.
    pub(in crate::run) fn looks_once(&self, step: StepIndex) -> bool {
        self.doubt(step).is_some_and(|it| it.is_of_rewind)
            && self.rewound().is_some_and(|it| it.extent == Extent::Resent)
    }
}
