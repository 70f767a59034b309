//! The index with which a new call finds an equal workflow, agent, plan or started run that was dropped or has failed.
//! `run/workflow/fold/unfinished.rs` fills it, and `run/workflow/guard/inside.rs` reads it.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use crate::event::Standing;
use crate::ids::{RunId, Seq, StepIndex};
use crate::limits;
use crate::run::effects::Contents;

/// The calls of one workflow that were dropped or have failed, and may have had an effect on their way.
#[derive(Clone, Debug, Default, PartialEq)]
pub(in crate::run) struct UnfinishedCalls {
    /// By the content of the call, by what stood inside it then, and by the event that has dropped or ended it.
    by_content: BTreeMap<(Arc<str>, Standing, Seq), Unfinished>,
    /// The latest call with each content that has started a run. That run may fail although nobody waits for it.
    latest_starts: HashMap<Arc<str>, StepIndex>,
    /// The call that has started each run.
    starts: HashMap<RunId, StepIndex>,
    /// For each such call, the latest wait for its run's result that has ended or was dropped.
    waits: HashMap<StepIndex, StepIndex>,
}

/// A call that was dropped or has failed, or the start of a run whose result was not read.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::run) struct Unfinished {
    pub(in crate::run) step: StepIndex,
    /// The event that has ended the call, and what was inside it then. Nothing can be added to that, so no later call
    /// has to walk through it again.
    pub(in crate::run) end: Option<(Seq, Contents)>,
}

/// What the ids of equal calls have in common. An SDK appends the number of the call among its equals to that.
pub(in crate::run) fn content_of(id: &str) -> Option<&str> {
    Some(id.rsplit_once('.')?.0)
}

impl UnfinishedCalls {
    pub(in crate::run) fn is_empty(&self) -> bool {
        self.by_content.is_empty() && self.latest_starts.is_empty()
    }

    /// Enters a call with this content, inside which `stands` stood at the event `seq`.
    pub(in crate::run) fn add(
        &mut self,
        (content, stands, seq): (&str, Standing, Seq),
        call: Unfinished,
    ) {
        self.by_content.insert((content.into(), stands, seq), call);
    }

    /// Notes that a call with this content has started a run.
    pub(in crate::run) fn add_start(&mut self, content: &str, start: StepIndex, run: RunId) {
        self.latest_starts.insert(content.into(), start);
        self.starts.insert(run, start);
    }

    /// Notes that the wait for the run of a start has ended or was dropped.
    pub(in crate::run) fn add_wait(&mut self, start: StepIndex, wait: StepIndex) {
        self.waits.insert(start, wait);
    }

    pub(in crate::run) fn start_of(&self, run: RunId) -> Option<StepIndex> {
        self.starts.get(&run).copied()
    }

    pub(in crate::run) fn latest_start(&self, content: &str) -> Option<StepIndex> {
        self.latest_starts.get(content).copied()
    }

    pub(in crate::run) fn wait_for(&self, start: StepIndex) -> Option<StepIndex> {
        self.waits.get(&start).copied()
    }

    /// The latest entries with this content. Each kind of standing has its own share, so that many calls without a
    /// payment hide none that has one.
    pub(in crate::run) fn latest(&self, content: &str) -> Vec<&Unfinished> {
        if self.by_content.is_empty() {
            return Vec::new();
        }
        let content = Arc::<str>::from(content);
        let latest = |stands: Standing| {
            let all = (content.clone(), stands, Seq(0))..=(content.clone(), stands, Seq(u64::MAX));
            let entries = self.by_content.range(all).rev();
            entries.take(limits::EQUAL_CALLS).map(|(_, call)| call)
        };
        let kinds = [Standing::Reconcile, Standing::AtMostOnce, Standing::Nothing];
        kinds.into_iter().flat_map(latest).collect()
    }
}
