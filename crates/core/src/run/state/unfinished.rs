//! The index with which a new call finds an equal workflow, agent, plan, outer step or started run that was dropped or has
//! failed. `run/workflow/fold/unfinished.rs` fills it, and `run/workflow/guard/inside.rs` reads it.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use super::equal_calls::Likeness;
use crate::event::{SourceEffect, Standing};
use crate::ids::{RunId, Seq, StepIndex};
use crate::limits;
use crate::run::effects::Contents;

/// The calls of one workflow that were dropped or have failed, and may have had an effect on their way.
#[derive(Clone, Debug, Default, PartialEq)]
pub(in crate::run) struct UnfinishedCalls {
    /// By the likeness of the call, by what stood inside it then, and by the event that has dropped or ended it.
    by_likeness: BTreeMap<(Likeness, Standing, Seq), Unfinished>,
    /// The latest call with each likeness that has started a run. That run may fail although nobody waits for it.
    latest_starts: HashMap<Likeness, StepIndex>,
    /// The call that has started each run.
    starts: HashMap<RunId, StepIndex>,
    /// For each such call, the latest wait for its run's result that has ended or was dropped.
    waits: HashMap<StepIndex, StepIndex>,
    /// In a fork: what stood inside the calls of its source, by their ids.
    of_source: BTreeMap<Arc<str>, SourceEffect>,
    /// The ids of those among them that have given no result, and in which a call with `reconcile` stands.
    obstacles_of_source: HashMap<Likeness, Vec<Arc<str>>>,
}

/// A call that was dropped or has failed, or the start of a run whose result was not read.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::run) struct Unfinished {
    pub(in crate::run) step: StepIndex,
    /// The event that has ended the call, and what was inside it then. Nothing can be added to that, so no later call
    /// has to walk through it again.
    pub(in crate::run) end: Option<(Seq, Contents)>,
}

impl UnfinishedCalls {
    pub(in crate::run) fn is_empty(&self) -> bool {
        self.by_likeness.is_empty() && self.latest_starts.is_empty() && self.of_source.is_empty()
    }

    /// Enters a call with this likeness, inside which `stands` stood at the event `seq`.
    pub(in crate::run) fn add(
        &mut self,
        (likeness, stands, seq): (Likeness, Standing, Seq),
        call: Unfinished,
    ) {
        self.by_likeness.insert((likeness, stands, seq), call);
    }

    /// Notes that a call with this likeness has started a run.
    pub(in crate::run) fn add_start(&mut self, likeness: Likeness, start: StepIndex, run: RunId) {
        self.latest_starts.insert(likeness, start);
        self.starts.insert(run, start);
    }

    /// Notes that the wait for the run of a start has ended or was dropped.
    pub(in crate::run) fn add_wait(&mut self, start: StepIndex, wait: StepIndex) {
        self.waits.insert(start, wait);
    }

    pub(in crate::run) fn add_of_source(&mut self, effects: Vec<SourceEffect>) {
        for effect in effects {
            let has_no_result = effect.is_unfinished || effect.ended_at.is_none();
            if has_no_result
                && effect.stands == Standing::Reconcile
                && let Some(likeness) = Likeness::of(&effect.call)
            {
                let equals = self.obstacles_of_source.entry(likeness).or_default();
                equals.push(effect.call.clone());
            }
            self.of_source.insert(effect.call.clone(), effect);
        }
    }

    /// What a fork knows of its source's call with this id.
    pub(in crate::run) fn in_source(&self, id: &str) -> Option<&SourceEffect> {
        self.of_source.get(id)
    }

    pub(in crate::run) fn all_of_source(&self) -> impl Iterator<Item = &SourceEffect> {
        self.of_source.values()
    }

    /// The ids of the source's latest calls with this likeness that would hold an equal one.
    pub(in crate::run) fn obstacles_in_source(
        &self,
        likeness: Likeness,
    ) -> impl Iterator<Item = &Arc<str>> {
        let all = self
            .obstacles_of_source
            .get(&likeness)
            .into_iter()
            .flatten();
        all.rev().take(limits::EQUAL_CALLS)
    }

    pub(in crate::run) fn start_of(&self, run: RunId) -> Option<StepIndex> {
        self.starts.get(&run).copied()
    }

    pub(in crate::run) fn latest_start(&self, likeness: Likeness) -> Option<StepIndex> {
        self.latest_starts.get(&likeness).copied()
    }

    pub(in crate::run) fn wait_for(&self, start: StepIndex) -> Option<StepIndex> {
        self.waits.get(&start).copied()
    }

    /// The latest entries with this likeness. Each kind of standing has its own share, so that many calls without a
    /// payment hide none that has one.
    pub(in crate::run) fn latest(&self, likeness: Likeness) -> Vec<&Unfinished> {
        let latest = |stands: Standing| {
            let all = (likeness, stands, Seq(0))..=(likeness, stands, Seq(u64::MAX));
            let entries = self.by_likeness.range(all).rev();
            entries.take(limits::EQUAL_CALLS).map(|(_, call)| call)
        };
        let kinds = [Standing::Reconcile, Standing::AtMostOnce, Standing::Nothing];
        kinds.into_iter().flat_map(latest).collect()
    }
}
