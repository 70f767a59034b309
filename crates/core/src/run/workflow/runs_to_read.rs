//! Says which other runs the actor has to read before a turn, because a decision of that turn depends on what stands in
//! them. `run/effects/other_runs.rs` records what it finds in child runs and started runs, and `run/threads/earlier.rs`
//! keeps what it finds in the earlier turns of a thread.

use std::collections::{BTreeMap, HashSet};

use crate::event::Standing;
use crate::ids::{RunId, StepIndex};
use crate::limits;
use crate::run::effects::Contents;
use crate::run::state::equal_calls::Likeness;
use crate::run::state::workflows::{Stage, Workflow};
use crate::run::{Command, Phase, Run};
use crate::time::Timestamp;
use crate::workflow::{RaisedKind, WorkflowEntry};

/// The other runs on which a turn depends.
#[doc(hidden)]
#[derive(Debug, Default)]
pub struct RunsToRead {
    /// Child runs and started runs, by their steps. What is seen of them goes into [`Command::OtherRunsSeen`].
    pub inside: BTreeMap<StepIndex, RunId>,
    /// Earlier turns of the run's thread. Their calls go to [`Run::use_earlier_calls`].
    pub earlier_turns: Vec<RunId>,
}

impl Run {
    /// The other runs on which the next turn with these commands depends; `None` for most turns. This is asked before
    /// every turn, so a run that has no other runs neither reads the clock nor allocates.
    #[doc(hidden)]
    pub fn runs_to_read<'c>(
        &self,
        commands: impl Iterator<Item = &'c Command>,
        now: impl FnOnce() -> Timestamp,
    ) -> Option<RunsToRead> {
        let turns = self.earlier_turns();
        if turns.is_empty() && !self.may_have_other_runs() {
            return None;
        }
        let now = now();
        let wanted = RunsToRead {
            inside: self.runs_inside_calls(commands, now),
            earlier_turns: match self.knows_earlier_calls(now) {
                true => Vec::new(),
                false => turns.to_vec(),
            },
        };
        (!wanted.inside.is_empty() || !wanted.earlier_turns.is_empty()).then_some(wanted)
    }

    /// The child runs and started runs on which the next turn depends, by their steps.
    fn runs_inside_calls<'c>(
        &self,
        commands: impl Iterator<Item = &'c Command>,
        now: Timestamp,
    ) -> BTreeMap<StepIndex, RunId> {
        if !self.may_have_other_runs() || !matches!(self.phase, Phase::Running | Phase::Failing) {
            return BTreeMap::new();
        }
        // The turn begins a moment later, so it may find more deadlines due than there are now.
        let soon = (now.after(limits::READ_BEFORE_DEADLINE), StepIndex(u32::MAX));
        let due = self.facts.agenda.deadlines.range(..=soon);
        let due = due.filter(|(_, step)| !self.is_paused() && !self.stands_still(*step));
        let mut wanted = Vec::from_iter(due.filter_map(|(_, step)| self.inside_timeout(*step)));
        for command in commands {
            if let Command::Entry(sent) = command
                && self.over_reason(sent.step, sent.attempt).is_none()
                && let Some(record) = self.record_around(sent.step)
            {
                wanted.extend(self.inside_failures(record, &sent.entry));
                wanted.extend(self.inside_equal_calls(record, &sent.entry));
            }
        }
        let latest = |it: Contents| it.other_runs.into_iter().take(limits::OTHER_RUNS_READ);
        wanted.into_iter().flat_map(latest).collect()
    }

    /// Whether the run has a function, and has any child or has started any run.
    fn may_have_other_runs(&self) -> bool {
        let workflows = &self.facts.workflows;
        workflows.is_used() && (workflows.has_started_runs || self.has_children())
    }

    /// What is inside a step that times out, unless a call with `reconcile` is known to stand there.
    fn inside_timeout(&self, step: StepIndex) -> Option<Contents> {
        let contents = self.contents_of(step);
        let known = self.strongest(&contents).map(|it| it.0);
        (known != Some(Standing::Reconcile)).then_some(contents)
    }

    /// What is inside the local calls that an entry reports as timed out, and the runs whose results it reports as
    /// errors. What stands in such a run is thereby recorded with the error, and outlasts the run's retention.
    fn inside_failures(&self, record: &Workflow, entry: &WorkflowEntry) -> Vec<Contents> {
        let inside = entry.results.iter().filter_map(|result| {
            let kind = result.error.as_ref()?.kind;
            let (step, _) = record.find(&result.id)?;
            match self.awaited_run(step) {
                Some(run) => Some(self.contents_of(record.unfinished.start_of(run)?)),
                None if kind == RaisedKind::Timeout => self.inside_timeout(step),
                None => None,
            }
        });
        inside.collect()
    }

    /// What is inside the earlier calls that the new or reopened calls of an entry may repeat.
    fn inside_equal_calls(&self, record: &Workflow, entry: &WorkflowEntry) -> Vec<Contents> {
        let calls = entry.calls.iter();
        let is_new = |id| {
            record
                .find(id)
                .is_none_or(|it| it.1.stage == Stage::Dormant)
        };
        let new = calls.filter(|call| is_new(&call.id));
        let new = HashSet::<Likeness>::from_iter(new.filter_map(|call| Likeness::of(&call.id)));
        let earlier = new
            .iter()
            .flat_map(|likeness| self.unfinished_equals(record, *likeness).into_values());
        // The calls that this entry drops are not in the index yet.
        let dropped = entry.drop.iter().chain(&entry.aborted).filter_map(|id| {
            let (step, _) = record.find(id)?;
            let start = self.awaited_run(step);
            let step = start.map_or(Some(step), |run| record.unfinished.start_of(run))?;
            new.contains(&self.likeness(step)?)
                .then(|| self.contents_of(step))
        });
        // Whether a reopened call counts as new depends on what is inside it.
        let reopened = (entry.calls.iter().filter_map(|call| record.find(&call.id)))
            .filter(|(_, call)| call.stage == Stage::Dormant)
            .map(|(step, _)| self.contents_of(step));
        earlier.chain(dropped).chain(reopened).collect()
    }
}
