//! What the actors of a node use: the store, the clock, the tools, the limits, the metrics.
//!
//! Architecture Invariant: nothing here knows an actor. Their addresses are in [`crate::shards`].

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, PoisonError, RwLock, Weak};

use crane_core::plan::Finding;
use crane_core::trace::Span;
use crane_core::{Json, Limits, Plan, Record, Run, RunId, ShardId, limits};
use crane_store::{Append, Error, Fence, RunImage, RunStore, Write, codec};
use serde_json::Value;
use tokio::sync::{Notify, watch};

use crate::activity::{Activity, AuditKind, AuditNote};
use crate::admission::Admission;
use crate::alarms::Alarms;
use crate::caps::Caps;
use crate::clock::Clock;
use crate::concurrency::local::LocalQueues;
use crate::erasure::jobs::Erasures;
use crate::error::{LoadError, ReadError, StartError};
use crate::hooks::Hooks;
use crate::hub::{Hub, StepProgress};
use crate::lease::Lease;
use crate::links::Links;
use crate::memory::Memory;
use crate::metrics::{ActorKind, Failure, RuntimeMetrics};
use crate::models::ledger::Ledger;
use crate::notify::state::Notifier;
use crate::options::{Options, Owning};
use crate::payloads::PayloadReader;
use crate::planner::cache::PromptCache;
use crate::planner::{ModelPlanner, Planner};
use crate::plans::{ParsedPlan, PlanCache};
use crate::proxy::Proxy;
use crate::quarantine::Quarantine;
use crate::runs::{Hint, Runs};
use crate::secrets::Secrets;
use crate::sleeping::SleepingCalls;
use crate::spans::SpanSink;
use crate::tenants::Tenants;
use crate::term::{ShardTerm, ShardTerms};
use crate::texts::Texts;
use crate::tools::{Registry, ToolSet};
use crate::viewer::LongRuns;
use crate::workers::queues::SharedQueues;

/// Everything that the actors of a node share.
pub(crate) struct Services {
    pub(crate) store: Arc<dyn RunStore>,
    pub(crate) payloads: PayloadReader,
    /// Changes whenever the upload of a file begins.
    pub(crate) uploads: tokio::sync::watch::Sender<()>,
    pub(crate) memory: Memory,
    pub(crate) clock: Clock,
    pub(crate) limits: Limits,
    pub(crate) tools: Registry,
    pub(crate) ledger: Arc<Ledger>,
    pub(crate) tenants: Arc<Tenants>,
    pub(crate) caps: Caps,
    pub(crate) erasures: Erasures,
    pub(crate) evaluations: crate::evaluation::Orders,
    pub(crate) secrets: Secrets,
    pub(crate) links: Links,
    pub(crate) hooks: Hooks,
    pub(crate) notifier: Notifier,
    pub(crate) spans: Option<Arc<dyn SpanSink>>,
    pub(crate) planner: Arc<dyn Planner>,
    pub(crate) model_planner: Option<ModelPlanner>,
    pub(crate) prompts: PromptCache,
    pub(crate) plans: PlanCache,
    pub(crate) hub: Arc<Hub>,
    /// The same for what steps report while they run.
    pub(crate) progress: Arc<Hub<StepProgress>>,
    /// The text that attempts have produced so far.
    pub(crate) texts: Arc<Texts>,
    /// For the lazy events of runs while somebody follows a run.
    pub(crate) lazy_alarms: Arc<Alarms>,
    /// The same while nobody does.
    pub(crate) unseen_alarms: Arc<Alarms>,
    pub(crate) metrics: RuntimeMetrics,
    pub(crate) activity: Activity,
    /// The steps that sleep until their tools take calls again.
    pub(crate) sleeping: SleepingCalls,
    /// Tasks for workers, and their sessions.
    pub(crate) tasks: SharedQueues,
    pub(crate) proxy: Proxy,
    pub(crate) long_runs: Arc<LongRuns>,
    /// Decides whether runs and calls may start.
    pub(crate) admission: Admission,
    /// Runs that wait for concurrency keys.
    pub(crate) queues: LocalQueues,
    /// Notified when schedules or the owned shards have changed.
    pub(crate) schedules_changed: Notify,
    /// What this node owns.
    pub(crate) terms: ShardTerms,
    /// How long it may own anything; `None` when that does not end.
    pub(crate) lease: Option<Arc<Lease>>,
    /// Whether at most one run was running when the last node on this store ended. A store that nodes
    /// share does not show that.
    pub(crate) ran_alone: AtomicBool,
    /// Runs that were lost in several crashes in a row.
    pub(crate) quarantine: Arc<Quarantine>,
    /// Runs of all shards and nodes, once they are connected.
    runs: RwLock<Option<Weak<dyn Runs>>>,
    /// Set when the node is going down.
    pub(crate) stopping: AtomicBool,
    /// Becomes true when nobody waits for running steps any more.
    pub(crate) hurry: watch::Sender<bool>,
}

impl Services {
    pub(crate) fn new(options: Options) -> Result<Self, StartError> {
        let lease = match options.owning {
            Owning::All => None,
            Owning::Leased(leased) => Some(Arc::new(Lease::new(leased))),
        };
        let memory = Memory::new(options.limits.memory_bytes);
        let caps = Caps::new(options.store.clone(), options.clock.clone());
        let label = options.tenant_label.clone();
        let tenants = Arc::new(Tenants::new(label, options.store.clone()));
        let clock = options.clock.clone();
        let admission = Admission::new(&options.limits, tenants.clone(), caps.clone(), clock);
        Ok(Self {
            tasks: SharedQueues::new(admission.clone()),
            admission,
            caps,
            texts: Texts::new(options.secrets.text_filter()),
            payloads: PayloadReader(options.store.clone(), memory.clone()),
            uploads: tokio::sync::watch::Sender::new(()),
            memory,
            ledger: Ledger::new(
                options.models.labels.clone(),
                options.tenant_label.clone(),
                options.store.clone(),
                options.clock.clone(),
            ),
            activity: Activity::new(options.store.clone(), options.clock.clone()),
            notifier: Notifier::new(options.store.clone(), &options.limits),
            erasures: Erasures::new(options.store.clone(), options.clock.clone()),
            evaluations: crate::evaluation::Orders::default(),
            quarantine: Quarantine::new(options.store.clone()),
            tenants,
            store: options.store,
            clock: options.clock,
            limits: options.limits,
            tools: Registry::new(ToolSet::new(options.tools)?.with_models(&options.models)?),
            secrets: options.secrets,
            links: Links::default(),
            hooks: Hooks::new(),
            spans: options.spans,
            planner: options.planner,
            model_planner: options.models.planner,
            prompts: PromptCache::default(),
            plans: PlanCache::default(),
            hub: Arc::default(),
            progress: Arc::default(),
            lazy_alarms: Alarms::new(limits::LAZY_DELAY),
            unseen_alarms: Alarms::new(limits::UNSEEN_DELAY),
            metrics: RuntimeMetrics::new(),
            sleeping: SleepingCalls::default(),
            proxy: Proxy::new(options.models.wires),
            long_runs: Arc::default(),
            queues: LocalQueues::default(),
            schedules_changed: Notify::new(),
            terms: ShardTerms::default(),
            lease,
            ran_alone: AtomicBool::new(false),
            runs: RwLock::default(),
            stopping: AtomicBool::new(false),
            hurry: watch::Sender::new(false),
        })
    }

    /// Reads what other nodes have changed in the tables of which this node keeps copies.
    pub(crate) async fn refresh_shared_rows(&self) -> Result<(), Error> {
        self.erasures.refresh().await?;
        self.tenants.settings.refresh().await?;
        self.caps.refresh().await?;
        self.notifier.subscriptions.refresh().await?;
        Ok(())
    }

    /// Begins to own a shard. Returns whether that epoch is a new one.
    pub(crate) fn own(&self, fence: Fence, hot: Vec<RunId>) -> bool {
        let is_new = self
            .terms
            .begin(ShardTerm::new(fence, self.lease.clone(), hot));
        if let Some(term) = self.terms.get(fence.shard).filter(|_| is_new) {
            self.caps.own(term);
        }
        self.schedules_changed.notify_one();
        self.notifier.leftovers.notify_one();
        is_new
    }

    /// Sends a hint to the node that owns a shard, without waiting for it.
    pub(crate) fn hint(&self, shard: ShardId, hint: Hint) {
        if let Some(runs) = self.runs().filter(|_| self.is_elsewhere(shard)) {
            crate::background::background(async move { runs.hint(shard, hint).await });
        }
    }

    /// The fences under which this node may write.
    pub(crate) fn fences(&self) -> Vec<Fence> {
        let terms = self.terms.all();
        terms.iter().map(|term| term.fence()).collect()
    }

    /// Whether a shard that is not owned for good is not here, or takes nothing in any more.
    pub(crate) fn is_elsewhere(&self, shard: ShardId) -> bool {
        self.lease.is_some() && self.terms.open(shard).is_none()
    }

    /// What a reader of a run has to watch: the term of its shard, if that may end.
    pub(crate) fn watched(&self, shard: ShardId) -> Result<Option<Arc<ShardTerm>>, ReadError> {
        if self.lease.is_none() {
            return Ok(None);
        }
        let term = self.terms.get(shard);
        term.map(Some).ok_or(ReadError::NotOwner(shard))
    }

    /// Runs of all shards and nodes; `None` before they are connected, and when the node is closed.
    pub(crate) fn runs(&self) -> Option<Arc<dyn Runs>> {
        let runs = self.runs.read().unwrap_or_else(PoisonError::into_inner);
        runs.as_ref()?.upgrade()
    }

    /// Connects the runs of all shards and nodes, in place of those that were connected before.
    pub(crate) fn connect(&self, runs: Weak<dyn Runs>) {
        let mut connected = self.runs.write().unwrap_or_else(PoisonError::into_inner);
        *connected = Some(runs);
        self.notifier.leftovers.notify_one();
    }

    /// Queues events of a run under the epoch of its term; `then` is called with the outcome, on
    /// another thread.
    pub(crate) fn append(
        &self,
        term: &Arc<ShardTerm>,
        append: Append,
        then: impl FnOnce(Result<(), Error>) + Send + 'static,
    ) {
        debug_assert_eq!(append.fence, term.fence());
        let ack: crane_store::Ack = match term.if_leased() {
            None => Box::new(then),
            Some(term) => Box::new(move |result| {
                term.note(&result);
                then(result);
            }),
        };
        crane_store::files::name_files(self.store.as_ref(), &append);
        self.store.submit(Write::Append(append), ack);
    }

    /// Counts durable events of a run in the metrics. Deliveries have their own.
    pub(crate) fn count(&self, run: &Run, records: &[Record]) {
        match run.traits().carries_message {
            true => self.notifier.count(run, records),
            false => self.metrics.count(records, run.created_at),
        }
    }

    /// Counts the failure of an actor, and records it in the audit log.
    pub(crate) fn actor_failed(&self, kind: ActorKind, failure: Failure) {
        let note = AuditNote::new(AuditKind::Restart, "fail", &failure.actor, &failure.reason);
        self.activity.audit.record(AuditNote {
            run: failure.run,
            ..note
        });
        self.metrics.kind(kind).failed(failure);
    }

    /// Exports spans whose events are durable.
    pub(crate) fn export(&self, spans: Vec<Span>) {
        if let Some(sink) = &self.spans {
            sink.export(spans);
        }
    }

    /// Whether the node is going down.
    pub(crate) fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Acquire)
    }

    /// The compiled form of a plan that a user or the planner wrote, or everything that is wrong
    /// with it.
    pub(crate) fn check_plan(&self, source: &Value) -> Result<Arc<Plan>, Vec<Finding>> {
        self.plans
            .check(source, &self.tools.current(), &self.limits)
    }

    /// The same of a plan that was parsed before.
    pub(crate) fn check_parsed_plan(&self, parsed: &ParsedPlan) -> Result<Arc<Plan>, Vec<Finding>> {
        self.plans
            .check_parsed(parsed, &self.tools.current(), &self.limits)
    }

    /// Longest prompt, in characters.
    pub(crate) fn prompt_chars(&self) -> usize {
        match self.model_planner {
            Some(_) => limits::MODEL_PROMPT_CHARS,
            None => limits::PROMPT_CHARS,
        }
    }

    /// The run as its durable events make it.
    pub(crate) async fn load(&self, run: RunId) -> Result<Option<Run>, LoadError> {
        match self.store.load(run).await? {
            Some(image) => self.fold(&image).map(Some),
            None => Ok(None),
        }
    }

    /// The fold of a stored run.
    pub(crate) fn fold(&self, image: &RunImage) -> Result<Run, LoadError> {
        self.fold_records(image.run, &codec::decode(&image.events)?)
    }

    /// The fold of all events of a run.
    pub(crate) fn fold_records(&self, run: RunId, records: &[Record]) -> Result<Run, LoadError> {
        Run::fold(run, records, |source| self.load_plan(source))
            .map_err(|source| LoadError::Fold { run, source })
    }

    /// The compiled form of a stored plan; `None` when it does not compile.
    pub(crate) fn load_plan(&self, source: &Json) -> Option<Arc<Plan>> {
        self.plans.load(source, &self.tools.current())
    }
}

impl std::fmt::Debug for Services {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Services")
            .field("store", &self.store)
            .field("limits", &self.limits)
            .finish_non_exhaustive()
    }
}

/// The services in the hands of an actor, which is counted as alive as long as it holds them: however
/// an actor ends, its state is dropped.
#[derive(Debug)]
pub(crate) struct ActorGuard {
    services: Arc<Services>,
    kind: ActorKind,
}

impl ActorGuard {
    /// Counts an actor that is being spawned.
    pub(crate) fn new(services: Arc<Services>, kind: ActorKind) -> Self {
        services.metrics.kind(kind).spawned.one();
        Self { services, kind }
    }
}

impl std::ops::Deref for ActorGuard {
    type Target = Arc<Services>;

    fn deref(&self) -> &Arc<Services> {
        &self.services
    }
}

impl Drop for ActorGuard {
    fn drop(&mut self) {
        self.services.metrics.kind(self.kind).ended();
    }
}
