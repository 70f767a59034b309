//! What a run knows of the calls in its child runs, and in the runs that its functions have started.
//!
//! The calls of another run are in its own journal, which the machine cannot read. So before a turn whose decisions depend on them,
//! the run's actor reads these runs from the store, and the run records what was seen:
//!
//! ```text
//!   runs_to_read ──> the actor reads them, and the runs below them ──> Command::OtherRunsSeen ──> other_run_seen
//! ```
//!
//! That happens only at a timeout, at the failure of a wait for a result, and before an equal call. Without a sighting,
//! a run goes by what its child has told it, and knows nothing of a started run.

use std::collections::BTreeMap;

use crate::event::{AddedEvent, Sighting, Standing};
use crate::ids::{Attempt, RunId, StepIndex};
use crate::run::machine::context::Context;
use crate::run::state::storage::Unused;
use crate::run::{Phase, Run, RunStatus};

/// What a run has seen of other runs.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::run) struct Sightings {
    /// The latest sighting of each step's other run, with the attempt that the step had then.
    latest: BTreeMap<StepIndex, (Attempt, Sighting)>,
}

impl Unused for Sightings {
    fn unused() -> &'static Self {
        static UNUSED: Sightings = Sightings {
            latest: BTreeMap::new(),
        };
        &UNUSED
    }
}

impl Run {
    /// The child run of a step, or the run that it has started.
    pub(in crate::run) fn other_run(&self, step: StepIndex) -> Option<RunId> {
        let run = self.child(step).or_else(|| self.started_run(step));
        run.filter(|_| self.mode().has_effects())
    }

    /// What was last seen of a step's other run, unless the step has started again since.
    pub(in crate::run) fn sighting(&self, step: StepIndex) -> Option<Sighting> {
        let (attempt, seen) = self.facts.calls.sightings.latest.get(&step)?;
        (*attempt == self.last_attempt(step)).then_some(*seen)
    }

    /// What stands in a step's other run, as far as this run knows.
    pub(super) fn standing_in_other_run(&self, step: StepIndex) -> Standing {
        let has_announced = (self.facts.calls.doubts.reconciling_children()).contains(&step);
        let child = self.facts.children.all.get(&step);
        match self.sighting(step) {
            Some(seen) if seen.ended_at.is_some() => seen.stands,
            // A child that runs may begin the call that it has announced at any moment.
            _ if has_announced => Standing::Reconcile,
            Some(seen) => seen.stands,
            None if child.is_some_and(|child| !child.end.is_done && child.end.has_acted()) => {
                Standing::AtMostOnce
            }
            None => (self.source_effect(step).filter(|_| child.is_none()))
                .map_or(Standing::Nothing, |it| it.stands),
        }
    }

    /// This run as another run sees it, without the runs below it. Those follow, each with what this run knows of it.
    #[doc(hidden)]
    pub fn as_seen(&self) -> (Sighting, Vec<(RunId, Standing)>) {
        let (contents, status) = (self.contents_of_run(), self.status());
        let seen = Sighting {
            stands: contents.call.map(|call| call.0).unwrap_or_default(),
            ended_at: self.completed_at.filter(|_| status.is_ended()),
            failed: status.is_ended() && status != RunStatus::Completed,
        };
        let below = contents.other_runs.into_iter();
        let below = below.map(|(step, run)| (run, self.standing_in_other_run(step)));
        (seen, below.collect())
    }
}

/// Records the sightings that bring news. Most other runs have nothing that stands, and leave no event.
pub(in crate::run) fn take_sightings(
    run: &Run,
    cx: &mut Context<'_>,
    sightings: &[(StepIndex, Sighting)],
) {
    if !matches!(run.phase, Phase::Running | Phase::Failing) {
        return;
    }
    for (step, seen) in sightings {
        let matters = seen.stands.max(run.standing_in_other_run(*step)) > Standing::Nothing;
        if matters && run.other_run(*step).is_some() && run.sighting(*step) != Some(*seen) {
            cx.note(run.added(*step, AddedEvent::OtherRunSeen(*seen)));
        }
    }
}

/// The fold of `other_run_seen`.
pub(in crate::run) fn fold_other_run_seen(run: &mut Run, step: StepIndex, seen: Sighting) {
    let attempt = run.last_attempt(step);
    run.facts
        .calls
        .sightings
        .latest
        .insert(step, (attempt, seen));
}
