//! Parent of the tool actors: starts one for each tool of the node, starts it again when it fails, and
//! stops it when the tool is removed.

use std::collections::HashMap;
use std::sync::Arc;

use crane_core::limits;
use crane_core::restart::{RestartIntensity, RestartPolicy, Verdict};
use ractor::{Actor, ActorCell, ActorId, ActorProcessingErr, ActorRef, SupervisionEvent};

use super::actor::{ToolActor, ToolArgs};
use super::entry::ToolEntry;
use crate::observe::metrics::{ActorKind, Failure, FailureKind};
use crate::support::background::background;
use crate::tools::services::{ActorGuard, Services};

/// The parent of the tool actors.
#[derive(Debug)]
pub(crate) struct ToolSupervisor;

/// A message to the supervisor.
#[derive(Debug)]
pub(crate) enum ToolSupervisorMsg {
    /// The tools of the node have changed.
    Changed,
    /// Start the actor of this tool again.
    Restart(Arc<ToolEntry>),
}

impl ractor::Message for ToolSupervisorMsg {}

/// Its children and their restart budgets.
#[derive(Debug)]
pub(crate) struct ToolSupervisorState {
    services: ActorGuard,
    children: HashMap<ActorId, (ActorCell, Arc<ToolEntry>)>,
    budgets: HashMap<String, RestartIntensity>,
}

impl Actor for ToolSupervisor {
    type Msg = ToolSupervisorMsg;
    type State = ToolSupervisorState;
    type Arguments = Arc<Services>;

    async fn pre_start(
        &self,
        _myself: ActorRef<ToolSupervisorMsg>,
        services: Arc<Services>,
    ) -> Result<ToolSupervisorState, ActorProcessingErr> {
        Ok(ToolSupervisorState {
            services: ActorGuard::new(services, ActorKind::ToolSupervisor),
            children: HashMap::new(),
            budgets: HashMap::new(),
        })
    }

    async fn post_start(
        &self,
        myself: ActorRef<ToolSupervisorMsg>,
        state: &mut ToolSupervisorState,
    ) -> Result<(), ActorProcessingErr> {
        let mut changes = state.services.tools.changes();
        let me = myself.clone();
        background(async move {
            // Ends with the node, or at the first change after this actor has ended.
            while changes.changed().await.is_ok() && me.cast(ToolSupervisorMsg::Changed).is_ok() {}
        });
        state.follow(&myself).await
    }

    async fn handle(
        &self,
        myself: ActorRef<ToolSupervisorMsg>,
        message: ToolSupervisorMsg,
        state: &mut ToolSupervisorState,
    ) -> Result<(), ActorProcessingErr> {
        let _timer = state
            .services
            .metrics
            .kind(ActorKind::ToolSupervisor)
            .time();
        match message {
            ToolSupervisorMsg::Changed => state.follow(&myself).await,
            ToolSupervisorMsg::Restart(tool) if state.is_current(&tool) => {
                state.start(&myself, tool).await
            }
            ToolSupervisorMsg::Restart(_) => Ok(()),
        }
    }

    async fn handle_supervisor_evt(
        &self,
        myself: ActorRef<ToolSupervisorMsg>,
        event: SupervisionEvent,
        state: &mut ToolSupervisorState,
    ) -> Result<(), ActorProcessingErr> {
        match event {
            SupervisionEvent::ActorTerminated(cell, _, reason) => {
                state.ended(&myself, cell.get_id(), &reason.unwrap_or_default());
            }
            SupervisionEvent::ActorFailed(cell, error) => {
                state.ended(&myself, cell.get_id(), &error.to_string());
            }
            SupervisionEvent::ActorStarted(_)
            | SupervisionEvent::ProcessGroupChanged(_)
            | SupervisionEvent::PidLifecycleEvent(_) => {}
        }
        Ok(())
    }
}

impl ToolSupervisorState {
    /// Starts and stops tool actors until there is one for each tool of the node.
    async fn follow(
        &mut self,
        myself: &ActorRef<ToolSupervisorMsg>,
    ) -> Result<(), ActorProcessingErr> {
        let tools = self.services.tools.current();
        let is_current = |tool: &Arc<ToolEntry>| tools.guarded().any(|t| Arc::ptr_eq(t, tool));
        self.children.retain(|_, (actor, tool)| {
            let stays = is_current(tool);
            if !stays {
                actor.stop(None);
            }
            stays
        });
        for tool in tools.guarded() {
            let mut children = self.children.values();
            if !children.any(|(_, child)| Arc::ptr_eq(child, tool)) {
                self.start(myself, tool.clone()).await?;
            }
        }
        Ok(())
    }

    fn is_current(&self, tool: &Arc<ToolEntry>) -> bool {
        let current = self.services.tools.guarded(tool.spec().name.as_str());
        current.is_some_and(|current| Arc::ptr_eq(&current, tool))
    }

    async fn start(
        &mut self,
        myself: &ActorRef<ToolSupervisorMsg>,
        tool: Arc<ToolEntry>,
    ) -> Result<(), ActorProcessingErr> {
        let args = ToolArgs {
            services: self.services.clone(),
            entry: tool.clone(),
        };
        let (actor, _) = ToolActor::spawn_linked(None, ToolActor, args, myself.get_cell()).await?;
        let cell = actor.get_cell();
        self.children.insert(cell.get_id(), (cell, tool));
        Ok(())
    }

    fn ended(&mut self, myself: &ActorRef<ToolSupervisorMsg>, actor: ActorId, error: &str) {
        let Some((_, entry)) = self.children.remove(&actor) else {
            return;
        };
        let metrics = self.services.metrics.kind(ActorKind::Tool);
        let tool = entry.spec().name.to_string();
        let now = self.services.clock.now();
        self.services.actor_failed(
            ActorKind::Tool,
            Failure::new(now, format!("tool {tool}"), None, error),
        );
        let seed = tool.len() as u64;
        let budget = self
            .budgets
            .entry(tool.clone())
            .or_insert_with(|| RestartIntensity::new(RestartPolicy::default(), seed));
        let delay = match budget.failed(now) {
            Verdict::RestartAfter(delay) => delay,
            Verdict::GiveUp => {
                metrics.exhausted.one();
                // Meanwhile its gates still admit calls; only calls that need a permit which is not
                // free wait for the actor.
                limits::TOOL_COOL_DOWN
            }
        };
        metrics.restarted(FailureKind::Failed);
        tracing::error!(tool, error, ?delay, "tool actor failed, will be restarted");
        myself.send_after(delay, move || ToolSupervisorMsg::Restart(entry));
    }
}
