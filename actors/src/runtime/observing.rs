//! Reports on a node for operators: its health, statistics, supervision tree and metrics. Nothing here changes
//! anything, and only the health probe sends messages to actors.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crane_core::run::Extent;
use crane_core::{Record, Run, RunId, RunStatus, Timestamp, limits};
use crane_store::codec;

use super::{ReadError, Runtime};
use crate::node::probe::Probed;
use crate::observe::activity::Activity;
use crate::observe::metrics::ActorKind;
use crate::observe::metrics::planner::PlannerFigures;
use crate::observe::supervision::{KindView, Tree};

/// Statistics of what a node has done since it started.
#[derive(Clone, Debug, PartialEq)]
pub struct Figures {
    /// The mean time in seconds from acceptance to the end, of runs that ended; 0 if there are none.
    pub run_seconds: f64,
    /// Steps that completed or failed.
    pub steps_executed: u64,
    /// Calls that reached their tool and ended, by tool; dry runs as well.
    pub tool_calls: BTreeMap<String, u64>,
    /// The kind of planner that it prefers.
    pub planner: &'static str,
    /// The outcomes of planning prompts.
    pub prompts: PlannerFigures,
    /// Plans that were not made in the preferred way.
    pub fallback_plans: u64,
}

impl Runtime {
    /// The changed runs, statistics and audit log of this node.
    pub fn activity(&self) -> &Activity {
        &self.services.activity
    }

    /// The time of day by the node's clock.
    pub fn now(&self) -> Timestamp {
        self.services.clock.now()
    }

    /// The time of day by this machine's own clock, whatever the clock of a shared store shows.
    pub fn machine_now(&self) -> Timestamp {
        self.services.clock.machine_now()
    }

    /// The run as [`Runtime::load`] returns it, and all its events.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn load_with_events(
        &self,
        id: RunId,
    ) -> Result<Option<(Run, Vec<Record>)>, ReadError> {
        let Some(image) = self.services.store.load(id).await? else {
            return Ok(None);
        };
        let records = codec::decode(&image.events)?;
        let run = self.services.fold_records(id, &records)?;
        let run = Box::pin(self.with_check(run)).await;
        Ok(Some((self.with_waiting_calls(run), records)))
    }

    /// The runs that only wait for workers, but that the store does not list as waiting yet. If there are very many,
    /// only the newest are returned.
    pub async fn held_up(&self) -> Vec<RunId> {
        let mut candidates: BTreeSet<RunId> = {
            let queues = self.services.tasks.lock();
            queues.newly_waiting().map(|task| task.run).collect()
        };
        let (began, mut found) = (tokio::time::Instant::now(), Vec::new());
        while began.elapsed() < limits::HELD_UP_TIME
            && let Some(id) = candidates.pop_last()
        {
            if matches!(self.load(id).await, Ok(Some(run)) if run.status() == RunStatus::Waiting) {
                found.push(id);
            }
            tokio::task::consume_budget().await;
        }
        found
    }

    /// How long the node has been up.
    pub fn uptime(&self) -> Duration {
        self.started.elapsed()
    }

    /// Asks whether shards and journal do their work; see [`crate::node::probe`].
    pub async fn probe(&self) -> Probed {
        let shards = self.shards.each();
        let store = self.services.store.as_ref();
        let probed = self.prober.probe(shards, store).await;
        if probed.journal.is_fine() {
            self.scraper.note_answer();
        }
        probed
    }

    /// Why the node refuses new runs at the moment, if it does, such as a disk that is nearly full.
    pub fn refusing(&self) -> Option<crane_store::Error> {
        self.services.store.refusing()
    }

    /// Why the store may lose what it has acknowledged, if it may.
    pub fn store_warning(&self) -> Option<&'static str> {
        self.services.store.warning()
    }

    /// The supervision tree as it is now.
    pub fn supervision(&self) -> Tree {
        let metrics = &self.services.metrics;
        let kinds = ActorKind::ALL.map(|kind| {
            let of_kind = metrics.kind(kind);
            let depth = match kind {
                ActorKind::Shard => self.shards.depth(),
                ActorKind::Node
                | ActorKind::Journal
                | ActorKind::ToolSupervisor
                | ActorKind::Tool
                | ActorKind::Run
                | ActorKind::Step => of_kind.depth.get(),
            };
            KindView::of(kind, of_kind, depth)
        });
        let alive = self.shards.each();
        Tree {
            kinds: kinds.into(),
            shards: alive
                .iter()
                .enumerate()
                .map(|(index, actor)| self.shards.counts(index).view(index, actor.is_some()))
                .collect(),
        }
    }

    /// What the node has done since it started.
    pub fn figures(&self) -> Figures {
        let metrics = &self.services.metrics;
        let prompts = *metrics.planner.figures();
        let (planner, fallback_plans) = match &self.services.model_planner {
            Some(models) if models.is_preferred => ("model", prompts.by_rules),
            _ => (
                self.services.planner.kind(),
                prompts.by_model + prompts.from_cache,
            ),
        };
        let mut steps_executed = metrics.unknown_tool.executed() + metrics.local_steps.executed();
        let mut tool_calls = BTreeMap::new();
        for tool in self.services.tools.current().entries() {
            steps_executed += tool.metrics.steps.executed();
            tool_calls.insert(tool.spec().name.to_string(), tool.metrics.calls());
        }
        Figures {
            run_seconds: metrics.run_seconds.seconds(),
            steps_executed,
            tool_calls,
            planner,
            prompts,
            fallback_plans,
        }
    }

    /// Runs that were submitted, reopened and finished.
    #[cfg(test)]
    pub(crate) fn counted_runs(&self) -> (u64, u64, u64) {
        let metrics = &self.services.metrics;
        let (submitted, reopened) = (metrics.submitted.get(), metrics.reopened.get());
        (submitted, reopened, metrics.finished())
    }

    /// Brings the recorder of metrics up to date; to be called before it is read. It waits for the store for at most
    /// [`limits::SCRAPE_WAIT`].
    ///
    /// # Errors
    /// When the store cannot count its runs. All other metrics are up to date even then.
    pub async fn show_metrics(&self) -> Result<(), ReadError> {
        let counted = self.scraper.show(&self.services).await;
        self.services.metrics.show(self.shards.depth());
        let now = self.services.clock.now();
        self.services.notifier.show_metrics();
        self.services.tasks.lock().show_metrics(now);
        self.services.caps.show_metrics();
        self.show_tenant_load();
        let shown = self.rewinds().shown().map(|mark| mark.extent);
        for extent in [Extent::Possible, Extent::Certain] {
            metrics::gauge!("crane_store_rewound", "extent" => extent.as_str())
                .set(u8::from(shown == Some(extent)));
        }
        let memory = self.services.memory.in_use();
        metrics::gauge!("crane_memory_held_bytes").set(memory.bytes as f64);
        metrics::gauge!("crane_memory_waiters").set(memory.waiters as f64);
        for tool in self.services.tools.current().guarded() {
            let mut load = tool.gates.load(now);
            // A function may run for days, and must not look like a call that hangs.
            if tool.spec().workflow.is_some() {
                load.oldest = std::time::Duration::ZERO;
            }
            tool.metrics.show(load);
        }
        Ok(counted?)
    }
}
