//! The root of the tree.
//!
//! ```text
//!   NodeSupervisor
//!    |- JournalActor                fails -> the process must end
//!    |- ToolSupervisor              fails -> restarted
//!    |   `- ToolActor per tool
//!    `- RunShard x n                fails -> restarted, its runs restored from the store
//!        `- RunActor per active run
//!            `- StepActor per running step
//! ```

pub(crate) mod error;
mod journal;
pub mod probe;
pub(crate) mod scrape;
pub(crate) mod wiring;

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;

use crane_core::restart::{RestartIntensity, RestartPolicy, Verdict};
use crane_core::run::Rest;
use crane_store::Unfinished;
use futures_util::StreamExt;
use ractor::{Actor, ActorId, ActorProcessingErr, ActorRef, SupervisionEvent};
use tokio::sync::{oneshot, watch};

use crate::mail::shards::{ShardMsg, Shards};
use crate::node::journal::JournalActor;
use crate::observe::mailbox::{Mail, Mailbox};
use crate::observe::metrics::{ActorKind, Failure, FailureKind};
use crate::shard::{RunShard, ShardArgs};
use crate::step::services::{ActorGuard, Services};
use crate::tools::{self, supervisor::ToolSupervisor};

/// The root actor.
#[derive(Debug)]
pub(crate) struct NodeSupervisor;

/// A message to the supervisor.
#[derive(Debug)]
pub(crate) enum NodeMsg {
    /// Start this shard again; it reads its unfinished runs.
    StartShard(usize),
    /// Start the tools' supervisor.
    StartTools,
    /// Stop the whole tree.
    Stop(oneshot::Sender<()>),
}

/// What the supervisor is given.
#[derive(Debug)]
pub(crate) struct NodeArgs {
    pub(crate) services: Arc<Services>,
    pub(crate) shards: Arc<Shards>,
    /// The unfinished runs to take up, by shard.
    pub(crate) unfinished: Vec<Vec<Unfinished>>,
    /// Set when the node cannot keep running.
    pub(crate) fatal: watch::Sender<Option<Arc<str>>>,
    pub(crate) started: oneshot::Sender<()>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Child {
    Journal,
    Tools,
    Shard(usize),
}

impl Child {
    fn kind(self) -> ActorKind {
        match self {
            Self::Journal => ActorKind::Journal,
            Self::Tools => ActorKind::ToolSupervisor,
            Self::Shard(_) => ActorKind::Shard,
        }
    }
}

impl fmt::Display for Child {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Journal => f.write_str("journal"),
            Self::Tools => f.write_str("tool supervisor"),
            Self::Shard(index) => write!(f, "shard {index}"),
        }
    }
}

/// Its children and their restart budgets.
#[derive(Debug)]
pub(crate) struct NodeState {
    services: ActorGuard,
    shards: Arc<Shards>,
    /// This actor's own mailbox.
    me: Mailbox<NodeMsg>,
    fatal: watch::Sender<Option<Arc<str>>>,
    children: HashMap<ActorId, Child>,
    budgets: HashMap<Child, RestartIntensity>,
    start: Option<(Vec<Vec<Unfinished>>, oneshot::Sender<()>)>,
}

impl Actor for NodeSupervisor {
    type Msg = Mail<NodeMsg>;
    type State = NodeState;
    type Arguments = NodeArgs;

    async fn pre_start(
        &self,
        myself: ActorRef<Mail<NodeMsg>>,
        args: NodeArgs,
    ) -> Result<NodeState, ActorProcessingErr> {
        let depth = &args.services.metrics.kind(ActorKind::Node).depth;
        Ok(NodeState {
            me: Mailbox::new(myself, depth),
            services: ActorGuard::new(args.services, ActorKind::Node),
            shards: args.shards,
            fatal: args.fatal,
            children: HashMap::new(),
            budgets: HashMap::new(),
            start: Some((args.unfinished, args.started)),
        })
    }

    async fn post_start(
        &self,
        myself: ActorRef<Mail<NodeMsg>>,
        state: &mut NodeState,
    ) -> Result<(), ActorProcessingErr> {
        let Some((unfinished, started)) = state.start.take() else {
            return Ok(());
        };
        let services = state.services.clone();
        let (journal, _) =
            JournalActor::spawn_linked(None, JournalActor, services, myself.get_cell()).await?;
        state.children.insert(journal.get_id(), Child::Journal);
        state.start_tools(&myself).await?;
        for (index, inherited) in unfinished.into_iter().enumerate() {
            state.start_shard(&myself, index, Some(inherited)).await?;
        }
        // The caller that starts the node waits only for this signal.
        let _ = started.send(());
        Ok(())
    }

    async fn handle(
        &self,
        myself: ActorRef<Mail<NodeMsg>>,
        mail: Mail<NodeMsg>,
        state: &mut NodeState,
    ) -> Result<(), ActorProcessingErr> {
        let _timer = state.services.metrics.kind(ActorKind::Node).time();
        match mail.message {
            NodeMsg::StartShard(index) => {
                state.shards.counts(index).restarted();
                state.start_shard(&myself, index, None).await?;
            }
            NodeMsg::StartTools => state.start_tools(&myself).await?,
            NodeMsg::Stop(reply) => {
                state.children.clear();
                let cell = myself.get_cell();
                cell.stop_children_and_wait(None, Some(std::time::Duration::from_secs(2)))
                    .await;
                let _ = reply.send(());
                myself.stop(None);
            }
        }
        Ok(())
    }

    async fn handle_supervisor_evt(
        &self,
        _myself: ActorRef<Mail<NodeMsg>>,
        event: SupervisionEvent,
        state: &mut NodeState,
    ) -> Result<(), ActorProcessingErr> {
        match event {
            SupervisionEvent::ActorTerminated(cell, _, reason) => {
                state.child_ended(cell.get_id(), &reason.unwrap_or_default());
            }
            SupervisionEvent::ActorFailed(cell, error) => {
                state.child_ended(cell.get_id(), &error.to_string());
            }
            SupervisionEvent::ActorStarted(_)
            | SupervisionEvent::ProcessGroupChanged(_)
            | SupervisionEvent::PidLifecycleEvent(_) => {}
        }
        Ok(())
    }
}

impl NodeState {
    async fn start_tools(
        &mut self,
        myself: &ActorRef<Mail<NodeMsg>>,
    ) -> Result<(), ActorProcessingErr> {
        let services = Arc::<tools::services::Services>::clone(&self.services);
        let (actor, _) =
            ToolSupervisor::spawn_linked(None, ToolSupervisor, services, myself.get_cell()).await?;
        self.children.insert(actor.get_id(), Child::Tools);
        Ok(())
    }

    async fn start_shard(
        &mut self,
        myself: &ActorRef<Mail<NodeMsg>>,
        index: usize,
        inherited: Option<Vec<Unfinished>>,
    ) -> Result<(), ActorProcessingErr> {
        let again = inherited.is_none();
        let args = ShardArgs {
            services: self.services.clone(),
            shards: self.shards.clone(),
            index,
            inherited,
        };
        let (actor, _) = RunShard::spawn_linked(None, RunShard, args, myself.get_cell()).await?;
        self.children.insert(actor.get_id(), Child::Shard(index));
        let depth = &self.shards.counts(index).depth;
        let shard = Mailbox::new(actor, depth);
        self.shards.put(index, Some(shard.clone()));
        if again {
            // Sent only after the shard is registered, since from then on it gets all messages about shards that open
            // or stop.
            shard.send(ShardMsg::Owned);
        }
        Ok(())
    }

    fn child_ended(&mut self, actor: ActorId, error: &str) {
        let Some(child) = self.children.remove(&actor) else {
            return;
        };
        let kind = child.kind();
        let metrics = self.services.metrics.kind(kind);
        let now = self.services.clock.now();
        let reason = match child {
            // The store's error names files of the node, and operators see it over the network.
            Child::Journal => "the store has stopped; the log has the reason",
            Child::Tools | Child::Shard(_) => error,
        };
        let failure = Failure::new(now, child.to_string(), None, reason);
        if let Child::Shard(index) = child {
            self.shards.put(index, None);
            self.shards.counts(index).failed(failure.clone());
        }
        self.services.actor_failed(child.kind(), failure);
        if child == Child::Journal {
            self.give_up(error);
            return;
        }
        let budget = self
            .budgets
            .entry(child)
            .or_insert_with(|| RestartIntensity::new(RestartPolicy::default(), 0));
        match budget.failed(now) {
            Verdict::RestartAfter(delay) => {
                metrics.restarted(FailureKind::Failed);
                tracing::error!(actor = %child, error, ?delay, "actor failed, will be restarted");
                self.restart(child, delay);
            }
            Verdict::GiveUp => {
                metrics.exhausted.one();
                self.give_up(&format!("{child} failed too often: {error}"));
            }
        }
    }

    fn restart(&self, child: Child, delay: std::time::Duration) {
        let start = move || {
            Mail::uncounted(match child {
                Child::Shard(index) => NodeMsg::StartShard(index),
                // The journal is not restarted.
                Child::Tools | Child::Journal => NodeMsg::StartTools,
            })
        };
        self.me.actor().send_after(delay, start);
    }

    fn give_up(&self, reason: &str) {
        tracing::error!(reason, "the node cannot keep running");
        self.fatal.send_replace(Some(reason.into()));
    }
}

/// The number of unfinished runs, and those that need a slot or a timer, divided among `count` shards.
pub(crate) async fn unfinished_by_shard(
    services: &Services,
    count: usize,
) -> Result<(usize, Vec<Vec<Unfinished>>), crane_store::Error> {
    let (mut found, mut shards) = (0, vec![Vec::new(); count]);
    let fences = services.fences();
    if fences.is_empty() {
        return Ok((found, shards));
    }
    let mut runs = services.store.restore(fences);
    while let Some(unfinished) = runs.next().await {
        let unfinished = unfinished?;
        found += 1;
        if unfinished.summary.rest() != Rest::UntilTold {
            shards[Shards::index_of(unfinished.run.shard(), count)].push(unfinished);
        }
    }
    Ok((found, shards))
}
