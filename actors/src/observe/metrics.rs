//! Every metric of this crate, named once. Labels come from small fixed sets: tool names, actor
//! kinds, outcomes; never a run.
//!
//! ```text
//!   an actor counts ──> Count, Depth (atomics) ──┬──> crate::Runtime::show_metrics ──> recorder
//!                                                └──> the API: figures, supervision
//!   an actor measures ──> Histogram ──────────────────────────────────────────────> recorder
//! ```
//!
//! What is counted is counted here, once, and shown to the recorder when somebody looks. Handles
//! are looked up once and kept, since a look-up hashes its labels; a metric exists from the start
//! with every label it can have.

pub(crate) mod count;
mod describe;
mod incidents;
mod kinds;
pub(crate) mod models;
pub(crate) mod planner;
pub(crate) mod tasks;
mod tools;
mod warnings;

use crane_core::budget::BudgetKind;
use crane_core::event::Event;
use crane_core::run::OpenWaits;
use crane_core::tool::ErrorKind;
use crane_core::{Record, Run, RunStatus, Timestamp};
use metrics::{Counter, Gauge, Histogram, counter, gauge, histogram};

use count::{Count, Mean};
pub use describe::describe;
pub use kinds::Failure;
pub(crate) use kinds::KindMetrics;
pub(crate) use tools::{CallEnd, Refusal, StepCounts, ToolMetrics};

/// The kinds of actors, as they appear in labels and in the supervision tree.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub enum ActorKind {
    /// The root.
    Node,
    /// Watches the store.
    Journal,
    /// Parent of the tool actors.
    ToolSupervisor,
    /// One per tool.
    Tool,
    /// Owner of the runs of many logical shards.
    Shard,
    /// One per active run.
    Run,
    /// Makes the attempts of steps, one at a time.
    Step,
}

impl ActorKind {
    /// All kinds.
    pub const ALL: [Self; 7] = [
        Self::Node,
        Self::Journal,
        Self::ToolSupervisor,
        Self::Tool,
        Self::Shard,
        Self::Run,
        Self::Step,
    ];

    /// Who restarts actors of this kind; `None` for the root.
    pub fn parent(self) -> Option<Self> {
        match self {
            Self::Node => None,
            Self::Journal | Self::ToolSupervisor | Self::Shard => Some(Self::Node),
            Self::Tool => Some(Self::ToolSupervisor),
            Self::Run => Some(Self::Shard),
            Self::Step => Some(Self::Run),
        }
    }

    /// The kind as a label.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Node => "node",
            Self::Journal => "journal",
            Self::ToolSupervisor => "tool_supervisor",
            Self::Tool => "tool",
            Self::Shard => "shard",
            Self::Run => "run",
            Self::Step => "step",
        }
    }
}

/// Why an actor ended badly, as a label.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum FailureKind {
    /// It panicked or returned an error.
    Failed,
    /// The store refused its write.
    Store,
}

impl FailureKind {
    /// All of them.
    pub(crate) const ALL: [Self; 2] = [Self::Failed, Self::Store];

    /// The kind as a label.
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Failed => "failed",
            Self::Store => "store",
        }
    }
}

/// The outcomes of runs, as labels.
const OUTCOMES: [&str; 3] = ["completed", "failed", "cancelled"];
/// The states of unfinished runs, as labels.
const UNFINISHED: [RunStatus; 3] = [RunStatus::Pending, RunStatus::Running, RunStatus::Waiting];
/// Why attempts are repeated, as labels; the last takes what is not retryable by nature.
const RETRIES: [&str; 8] = [
    "transient",
    "timeout",
    "tool_unavailable",
    "panic",
    "lost",
    "interrupted",
    "rate_limited",
    "other",
];
/// Why a submission is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rejection {
    Invalid,
    KeyReused,
    TooManyRuns,
    Draining,
    DiskReserve,
    Store,
    Lost,
    /// The submission reached no node that could accept it.
    Unplaced,
    /// Its concurrency key or its schedule has no room for it.
    Occupied,
}

/// The metric label of each `Rejection`, in the order of its variants.
const REJECTIONS: [&str; 9] = [
    "invalid",
    "key_reused",
    "too_many_runs",
    "draining",
    "disk_reserve",
    "store",
    "lost",
    "unplaced",
    "occupied",
];
/// The label for steps whose tool this node does not have, or no longer has.
const UNKNOWN_TOOL: &str = "unknown";
/// The tool name under which the local calls of workflows are counted, since their own names are free text. No tool can
/// have this name.
const LOCAL_STEPS: &str = "workflow:step";

/// Handles that concern runs and steps of any tool.
#[derive(Debug)]
pub(crate) struct RuntimeMetrics {
    kinds: [KindMetrics; 7],
    pub(crate) submitted: Count,
    pub(crate) reopened: Count,
    events: EventCounts,
    pub(crate) failed_undos: Counter,
    pub(crate) deduplicated: Counter,
    pub(crate) erased: Counter,
    pub(crate) queue_wait: Histogram,
    pub(crate) schedule_to_start: Histogram,
    pub(crate) timeouts: Counter,
    /// Time from acceptance to the end, of runs that ended.
    pub(crate) run_seconds: Mean,
    pub(crate) planner: planner::PlannerCounts,
    /// Steps of tools that this node does not have.
    pub(crate) unknown_tool: StepCounts,
    /// Local calls of workflows.
    pub(crate) local_steps: StepCounts,
    pub(crate) entries: tasks::EntryCounts,
    unfinished: [Gauge; 3],
    /// Open waits by kind: how many, and the age of the oldest.
    waits: [(Gauge, Gauge); OpenWaits::KINDS.len()],
    rejected: [Counter; REJECTIONS.len()],
    retries: [Counter; 8],
}

/// What is counted only from durable events.
#[derive(Debug)]
struct EventCounts {
    signals: Count,
    /// By [`BudgetKind`].
    exhausted: [Counter; 5],
    warnings: warnings::WarningCounts,
    incidents: incidents::Incidents,
    finished: [(Count, Histogram); 3],
}

impl EventCounts {
    fn new() -> Self {
        Self {
            signals: Count::new(counter!("crane_signals_total")),
            exhausted: BudgetKind::ALL
                .map(|kind| counter!("crane_budget_exhausted_total", "kind" => kind.as_str())),
            warnings: warnings::WarningCounts::new(),
            incidents: incidents::Incidents::new(),
            finished: OUTCOMES.map(|outcome| {
                (
                    Count::new(counter!("crane_runs_finished_total", "outcome" => outcome)),
                    histogram!("crane_run_duration_seconds", "outcome" => outcome),
                )
            }),
        }
    }
}

impl RuntimeMetrics {
    pub(crate) fn new() -> Self {
        for reason in ["overlap", "missed", "refused"] {
            counter!("crane_schedule_skipped_total", "reason" => reason).increment(0);
        }
        crate::support::supervised::failures().increment(0);
        counter!("crane_run_digest_misses_total").increment(0);
        describe();
        let plain = |metric: &'static str| {
            let counter = counter!(metric);
            counter.increment(0);
            counter
        };
        let reasoned = |metric: &'static str, label: &'static str, value: &'static str| {
            let counter = counter!(metric, label => value);
            counter.increment(0);
            counter
        };
        Self {
            events: EventCounts::new(),
            kinds: ActorKind::ALL.map(KindMetrics::new),
            submitted: Count::new(counter!("crane_runs_submitted_total")),
            reopened: Count::new(counter!("crane_runs_reopened_total")),
            failed_undos: counter!("crane_undos_failed_total"),
            deduplicated: plain("crane_runs_deduplicated_total"),
            erased: plain("crane_runs_erased_total"),
            queue_wait: histogram!("crane_run_queue_wait_seconds"),
            schedule_to_start: histogram!("crane_step_schedule_to_start_seconds"),
            timeouts: plain("crane_step_timeouts_total"),
            run_seconds: Mean::default(),
            planner: planner::PlannerCounts::new(),
            unknown_tool: StepCounts::new(UNKNOWN_TOOL),
            local_steps: StepCounts::new(LOCAL_STEPS),
            entries: tasks::EntryCounts::new(),
            unfinished: UNFINISHED
                .map(|status| gauge!("crane_runs_active", "state" => status.as_str())),
            waits: OpenWaits::KINDS.map(|kind| {
                let kind = OpenWaits::name(kind);
                (
                    gauge!("crane_waits", "kind" => kind),
                    gauge!("crane_wait_oldest_seconds", "kind" => kind),
                )
            }),
            rejected: REJECTIONS
                .map(|reason| reasoned("crane_runs_rejected_total", "reason", reason)),
            retries: RETRIES.map(|reason| reasoned("crane_step_retries_total", "reason", reason)),
        }
    }

    pub(crate) fn kind(&self, kind: ActorKind) -> &KindMetrics {
        &self.kinds[kind as usize]
    }

    /// Counts a warning that no event has.
    pub(crate) fn count_warning(&self, warning: &crane_core::warning::Warning) {
        self.events.warnings.count(std::slice::from_ref(warning));
    }

    /// Counts a run's events once they are durable. Nothing else counts runs, so the finished runs always equal the
    /// submitted and reopened ones minus the unfinished ones.
    pub(crate) fn count(&self, run: &Run, records: &[Record]) {
        for record in records {
            let ended = match &record.event {
                Event::RunAccepted(_) => {
                    self.submitted.one();
                    continue;
                }
                Event::RunReopened { .. } => {
                    self.reopened.one();
                    continue;
                }
                Event::BudgetExhausted { kind, .. } => {
                    self.events.exhausted[*kind as usize].increment(1);
                    continue;
                }
                Event::SignalReceived { .. } => {
                    self.events.signals.one();
                    continue;
                }
                Event::RunCompleted { .. } => 0,
                Event::RunFailed { .. } => 1,
                Event::RunCancelled => 2,
                other => {
                    self.events.warnings.count(&other.warnings());
                    self.events.incidents.note(run, record);
                    continue;
                }
            };
            let took = record.at.since(run.created_at);
            let (count, duration) = &self.events.finished[ended];
            count.one();
            duration.record(took);
            self.run_seconds.add(took);
        }
    }

    /// Runs that have ended, those that ended again included.
    #[cfg(test)]
    pub(crate) fn finished(&self) -> u64 {
        self.events
            .finished
            .iter()
            .map(|(count, _)| count.get())
            .sum()
    }

    pub(crate) fn rejected(&self, why: Rejection) {
        self.rejected[why as usize].increment(1);
    }

    /// An attempt failed like this and will be repeated.
    pub(crate) fn retried(&self, kind: ErrorKind) {
        let place = match kind {
            ErrorKind::Transient | ErrorKind::Disconnected => 0,
            ErrorKind::Timeout => 1,
            ErrorKind::Unavailable => 2,
            ErrorKind::Panic => 3,
            ErrorKind::Interrupted => 5,
            ErrorKind::RateLimited => 6,
            ErrorKind::InvalidInput
            | ErrorKind::Permanent
            | ErrorKind::Poisoned
            | ErrorKind::OutOfMoney
            | ErrorKind::ContextFull
            | ErrorKind::InvalidAnswer
            | ErrorKind::Budget
            | ErrorKind::OutcomeUnknown
            | ErrorKind::Expression
            | ErrorKind::Limit
            | ErrorKind::Rejected => 7,
        };
        self.retries[place].increment(1);
    }

    /// An attempt was lost in a crash and will be repeated.
    pub(crate) fn lost(&self) {
        self.retries[4].increment(1);
    }

    /// Shows the open waits of all runs to the recorder.
    pub(crate) fn show_waits(&self, waits: &[OpenWaits], now: Timestamp) {
        for (kind, (count, oldest)) in OpenWaits::KINDS.into_iter().zip(&self.waits) {
            let open = waits.iter().find(|waits| waits.kind == kind);
            count.set(open.map_or(0.0, |open| f64::from(open.count)));
            oldest.set(open.map_or(0.0, |open| now.since(open.since).as_secs_f64()));
        }
    }

    /// Shows the unfinished runs to the recorder; `count` returns how many runs there are with a status.
    pub(crate) fn show_runs(&self, count: impl Fn(RunStatus) -> usize) {
        for (status, gauge) in UNFINISHED.into_iter().zip(&self.unfinished) {
            gauge.set(count(status) as f64);
        }
    }

    /// Brings the recorder up to date. `shards` is how many messages wait for shards.
    pub(crate) fn show(&self, shards: u64) {
        for kind in ActorKind::ALL {
            let metrics = self.kind(kind);
            metrics.show(match kind {
                ActorKind::Shard => shards,
                ActorKind::Node
                | ActorKind::Journal
                | ActorKind::ToolSupervisor
                | ActorKind::Tool
                | ActorKind::Run
                | ActorKind::Step => metrics.depth.get(),
            });
        }
        self.unknown_tool.show();
        self.local_steps.show();
        self.submitted.show();
        self.reopened.show();
        self.events.signals.show();
        for (finished, _) in &self.events.finished {
            finished.show();
        }
    }
}
