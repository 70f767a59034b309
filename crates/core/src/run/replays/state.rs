//! The state of a replay, and the fold of its events.
//!
//! A replay is a fork that repeats another run, its *source*, with the recorded results. To take the same path, it
//! needs more than the results. It must know in which order a function saw its calls end, so that a race has the same
//! winner. And it must know which steps were *cut short*, that is, left without an outcome, as when their group timed
//! out. A missing result is expected there. Anywhere else it is a *miss*, at which the replay fails, unless it may
//! really make the call or take another call's result (see `fork/replay/serve.rs`).
//!
//! The orders and the steps that were cut short arrive as `ReplayTerms` in the event `run_replayed`, together with the
//! replay's options.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::end_order::EndOrder;
use super::index::SourceIndex;
use crate::event::ReplayTerms;
use crate::ids::{Address, RunId, StepIndex};
use crate::replay::{Miss, Options};
use crate::run::Run;

/// The state of a replay.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::run) struct Replay {
    terms: Arc<ReplayTerms>,
    /// [`ReplayTerms::cut_short`], by [`Run::replay_key`].
    cut_short: BTreeMap<Arc<str>, bool>,
    /// [`ReplayTerms::end_orders`], by the [`Run::replay_key`] of each workflow.
    end_orders: BTreeMap<Arc<str>, EndOrder>,
    index: SourceIndex,
    /// The calls that workflows have copied from the source, and that their functions have not made so far.
    pub(super) unreached: BTreeSet<StepIndex>,
    /// The steps that have the outcome of a call with another input.
    approximate: BTreeSet<StepIndex>,
    /// Where the replay diverged.
    miss: Option<Arc<Miss>>,
    /// Set if the replay is a *rehearsal*, which runs new code against a run that is still open, to predict what a
    /// deployment would do to it.
    rehearsed: Option<(Address, Arc<str>)>,
}

impl Replay {
    fn new(terms: &Arc<ReplayTerms>) -> Self {
        let end_orders = terms.end_orders.iter();
        let end_orders = end_orders.map(|(workflow, ids)| (workflow.clone(), EndOrder::new(ids)));
        Self {
            terms: terms.clone(),
            cut_short: terms.cut_short.iter().cloned().collect(),
            end_orders: end_orders.collect(),
            index: SourceIndex::default(),
            unreached: BTreeSet::new(),
            approximate: BTreeSet::new(),
            miss: None,
            rehearsed: None,
        }
    }

    /// The options that say how the replay differs from its source, for example by swapping a model.
    pub(in crate::run) fn options(&self) -> &Options {
        &self.terms.options
    }

    /// The value of `run.scheduled_at` in the source, if there is a source.
    pub(in crate::run) fn scheduled_at(&self) -> Option<&str> {
        self.terms.scheduled_at.as_deref()
    }

    /// In a rehearsal, the address and the key of the function in the source.
    pub(in crate::run) fn rehearsed(&self) -> Option<&(Address, Arc<str>)> {
        self.rehearsed.as_ref()
    }

    /// The calls of the source.
    pub(in crate::run) fn index(&self) -> &SourceIndex {
        &self.index
    }

    /// The calls of the source, for the fold that adds and uses them.
    pub(in crate::run) fn index_mut(&mut self) -> &mut SourceIndex {
        &mut self.index
    }

    /// Whether any step has the outcome of a call with another input.
    pub(in crate::run) fn is_approximate(&self) -> bool {
        !self.approximate.is_empty()
    }

    /// Whether this step has the outcome of a call with another input.
    pub(in crate::run) fn is_step_approximate(&self, step: StepIndex) -> bool {
        self.approximate.contains(&step)
    }

    /// Notes that a call was copied from the source before its function made it.
    pub(in crate::run) fn mark_unreached(&mut self, step: StepIndex) {
        self.unreached.insert(step);
    }

    /// Notes that a function has made a copied call.
    pub(in crate::run) fn mark_reached(&mut self, step: StepIndex) {
        self.unreached.remove(&step);
    }

    /// Makes `count` more ends visible to the function of the workflow with this [key](Run::replay_key).
    pub(in crate::run) fn show_ends(&mut self, workflow: &str, count: usize) {
        if let Some(order) = self.end_orders.get_mut(workflow) {
            order.show(count);
        }
    }
}

impl Run {
    /// Whether the run is a replay, or a child of one.
    pub fn is_replay(&self) -> bool {
        self.facts.replay.is_some()
    }

    /// The options that say how a replay differs from its source; `None` if the run is no replay.
    pub fn replay_options(&self) -> Option<&Options> {
        Some(self.facts.replay.as_ref()?.options())
    }

    /// The id that the plans and functions of a replay see as the id of their run.
    pub fn replayed_id(&self) -> Option<RunId> {
        Some(self.facts.replay.as_ref()?.terms.run_id)
    }

    /// Where a replay has diverged.
    pub fn miss(&self) -> Option<&Arc<Miss>> {
        self.facts.replay.as_ref()?.miss.as_ref()
    }

    /// The model to call when a step names `model`. It is another one only if a replay's options swap it.
    pub(in crate::run) fn swapped(&self, model: Arc<str>) -> Arc<str> {
        let other = self
            .replay_options()
            .and_then(|options| options.swap(&model));
        other.map_or(model, Into::into)
    }

    /// The key under which [`ReplayTerms`] lists a step. That is its address, except for a call of a workflow's
    /// function. Such a call may have another address in the replay than in the source, so its id is used.
    pub(in crate::run) fn replay_key(&self, step: StepIndex) -> Arc<str> {
        match self.recorded_call(step) {
            Some(call) => call.id.clone(),
            None => self.name_of(step).into(),
        }
    }

    /// Whether the step was copied from the source, and its function has not made the call so far.
    pub(in crate::run) fn is_unreached(&self, step: StepIndex) -> bool {
        let replay = self.facts.replay.as_ref();
        replay.is_some_and(|replay| replay.unreached.contains(&step))
    }

    /// The order in which the function of this workflow sees its calls end, if the source prescribes one.
    pub(in crate::run) fn end_order_of(&self, workflow: StepIndex) -> Option<&EndOrder> {
        let orders = &self.facts.replay.as_ref()?.end_orders;
        if orders.is_empty() {
            return None;
        }
        orders.get(&self.replay_key(workflow))
    }

    /// Whether the source left this step, or one around it, without an outcome.
    pub(in crate::run) fn is_cut_short(&self, step: StepIndex) -> bool {
        let around = self.outward_steps(step);
        let mut around = around.flat_map(|step| self.callers(step).chain([step]));
        around.any(|step| self.was_cut_short(step).is_some())
    }

    /// Whether a timeout of this step ended it in the source. `Some(false)` means that something else left it without
    /// an outcome, and `None` that it was not cut short.
    pub(in crate::run) fn was_cut_short(&self, step: StepIndex) -> Option<bool> {
        let cut_short = &self.facts.replay.as_ref()?.cut_short;
        if cut_short.is_empty() {
            return None;
        }
        cut_short.get(&self.replay_key(step)).copied()
    }

    /// The fold of `run_replayed`.
    pub(in crate::run) fn begin_replay(&mut self, terms: &Arc<ReplayTerms>) {
        self.facts.replay = Some(Box::new(Replay::new(terms)));
    }

    /// The fold of `run_rehearsed`.
    pub(in crate::run) fn note_rehearsed(&mut self, function: &Address, key: &Arc<str>) {
        if let Some(replay) = &mut self.facts.replay {
            replay.rehearsed = Some((function.clone(), key.clone()));
        }
    }

    /// The fold of `replay_diverged`. Only the first miss counts.
    pub(in crate::run) fn note_miss(&mut self, miss: &Arc<Miss>) {
        if let Some(replay) = &mut self.facts.replay {
            replay.miss.get_or_insert_with(|| miss.clone());
        }
    }

    /// The fold of `step_approximated`.
    pub(in crate::run) fn note_approximate(&mut self, step: StepIndex) {
        if let Some(replay) = &mut self.facts.replay {
            replay.approximate.insert(step);
        }
    }
}
