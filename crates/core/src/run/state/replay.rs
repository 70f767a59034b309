//! What a replay knows beyond the memory of a fork, and its fold.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::event::{ReplayTerms, SourceCall};
use crate::ids::{Address, RunId, Seq, StepIndex};
use crate::replay::{Miss, Options};
use crate::run::Run;

/// The calls of a source under a key, in their order there, each with its `run_remembered` event.
pub(in crate::run) type Index<K> = BTreeSet<(K, u32, Seq)>;

/// The state of a replay.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::run) struct Replay {
    pub(in crate::run) terms: Arc<ReplayTerms>,
    /// As [`ReplayTerms::cut_short`].
    pub(in crate::run) cut_short: BTreeMap<Arc<str>, bool>,
    /// As [`ReplayTerms::end_orders`].
    pub(in crate::run) end_orders: BTreeMap<Arc<str>, EndOrder>,
    pub(in crate::run) by_address: BTreeMap<Arc<str>, Seq>,
    pub(in crate::run) by_input: Index<u128>,
    pub(in crate::run) by_tool: Index<Arc<str>>,
    pub(in crate::run) unused_by_input: Index<u128>,
    pub(in crate::run) unused_by_tool: Index<Arc<str>>,
    /// The calls that workflows have taken over, and that their functions have not made so far.
    pub(in crate::run) unreached: BTreeSet<StepIndex>,
    /// The steps that have the outcome of another input.
    pub(in crate::run) approximate: BTreeSet<StepIndex>,
    pub(in crate::run) miss: Option<Arc<Miss>>,
    /// In a rehearsal: the address and the key of the function in the source.
    pub(in crate::run) rehearsed: Option<(Address, Arc<str>)>,
}

/// The order in which a function of the source has got the ends of its calls.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::run) struct EndOrder {
    pub(in crate::run) ids: Vec<Arc<str>>,
    /// The position of each id.
    pub(in crate::run) ranks: BTreeMap<Arc<str>, usize>,
    /// How many of these ends the function of the replay may see.
    pub(in crate::run) shown: usize,
}

/// The entries of an index under one key.
pub(in crate::run) fn under<K: Ord + Clone>(
    index: &Index<K>,
    key: K,
) -> impl DoubleEndedIterator<Item = Seq> {
    let found = index.range((key.clone(), 0, Seq(0))..=(key, u32::MAX, Seq(u64::MAX)));
    found.map(|(_, _, event)| *event)
}

impl Replay {
    pub(in crate::run) fn add(&mut self, address: &Arc<str>, call: &SourceCall, event: Seq) {
        if call.digests.is_empty() {
            return;
        }
        self.by_address.insert(address.clone(), event);
        let by_tool = (call.tool.clone(), call.position, event);
        self.by_tool.insert(by_tool.clone());
        if !call.has_models {
            self.unused_by_tool.insert(by_tool);
            let entries = call.digests.iter().map(|key| (*key, call.position, event));
            self.by_input.extend(entries.clone());
            self.unused_by_input.extend(entries);
        }
    }

    pub(in crate::run) fn mark_used(&mut self, call: &SourceCall, event: Seq) {
        self.unused_by_tool
            .remove(&(call.tool.clone(), call.position, event));
        for key in &call.digests {
            self.unused_by_input.remove(&(*key, call.position, event));
        }
    }
}

impl Run {
    /// Whether the run is a replay, or a child of one.
    pub fn is_replay(&self) -> bool {
        self.facts.replay.is_some()
    }

    /// What the run changes, if it is a replay.
    pub fn replay_options(&self) -> Option<&Options> {
        Some(&self.facts.replay.as_ref()?.terms.options)
    }

    /// The id that plans and functions of a replay see as that of their run.
    pub fn replayed_id(&self) -> Option<RunId> {
        Some(self.facts.replay.as_ref()?.terms.run_id)
    }

    /// Where a replay has diverged.
    pub fn miss(&self) -> Option<&Arc<Miss>> {
        self.facts.replay.as_ref()?.miss.as_ref()
    }

    /// The model that is asked when a step names this one.
    pub(in crate::run) fn swapped(&self, model: Arc<str>) -> Arc<str> {
        let other = self
            .replay_options()
            .and_then(|options| options.swap(&model));
        other.map_or(model, Into::into)
    }

    /// What [`ReplayTerms`] know a step by. The addresses of a function's calls depend on its record.
    pub(in crate::run) fn replay_key(&self, step: StepIndex) -> Arc<str> {
        match self.recorded_call(step) {
            Some(call) => call.id.clone(),
            None => self.name_of(step).into(),
        }
    }

    /// Whether the step was taken over with a record, and its function has not made the call so far.
    pub(in crate::run) fn is_unreached(&self, step: StepIndex) -> bool {
        let replay = self.facts.replay.as_ref();
        replay.is_some_and(|replay| replay.unreached.contains(&step))
    }

    /// The fold of `run_replayed`.
    pub(in crate::run) fn begin_replay(&mut self, terms: &Arc<ReplayTerms>) {
        let end_order = |(workflow, ids): &(Arc<str>, Vec<Arc<str>>)| {
            let order = EndOrder {
                ids: ids.clone(),
                ranks: ids.iter().cloned().zip(0..).collect(),
                shown: 0,
            };
            (workflow.clone(), order)
        };
        self.facts.replay = Some(Box::new(Replay {
            terms: terms.clone(),
            cut_short: terms.cut_short.iter().cloned().collect(),
            end_orders: terms.end_orders.iter().map(end_order).collect(),
            by_address: BTreeMap::new(),
            by_input: Index::new(),
            by_tool: Index::new(),
            unused_by_input: Index::new(),
            unused_by_tool: Index::new(),
            unreached: BTreeSet::new(),
            approximate: BTreeSet::new(),
            miss: None,
            rehearsed: None,
        }));
    }

    /// The fold of `run_rehearsed`.
    pub(in crate::run) fn note_rehearsed(&mut self, function: &Address, key: &Arc<str>) {
        if let Some(replay) = &mut self.facts.replay {
            replay.rehearsed = Some((function.clone(), key.clone()));
        }
    }

    /// The fold of `replay_diverged`. The first miss counts.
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
