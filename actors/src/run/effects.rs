//! Performs the effects that a turn decided, such as starting a step, once the events that they depend on allow it. It
//! also counts, logs and publishes durable events. *Quick* attempts are expected to end at once, and share one step
//! actor. A *look-up* is a task that finds out whether a call with an unknown outcome had its effect.

use std::collections::VecDeque;

use crane_core::event::{AddedEvent, Event};
use crane_core::plan::Step;
use crane_core::run::{Command, Effect, Outcome, PlannerCall, Rejected, StartStep};
use crane_core::tool::{ErrorKind, ToolError};
use crane_core::{Address, Record, StepIndex, notify};
use futures_util::future::BoxFuture;
use ractor::ActorProcessingErr;
use tokio::sync::oneshot;

use super::RunState;
use crate::mail::queued::{Queued, Reply};
use crate::mail::run::RunMsg;
use crate::mail::shards::ShardMsg;
use crate::models::planning;
use crate::observe::mailbox::Mailbox;
use crate::observe::metrics::StepCounts;
use crate::observe::metrics::count::Count;
use crate::ports::tool::Followers;
use crate::step::{Report, Work};
use crate::support::background::background;
use crate::support::error::ChangeError;
use crate::tools::large_input::LargeInput;
use crate::workers::sweeper::Sweeper;

impl RunState {
    pub(super) async fn carry_out(
        &mut self,
        effects: Vec<Effect>,
    ) -> Result<(), ActorProcessingErr> {
        let mut quick = VecDeque::new();
        for effect in effects {
            if !matches!(effect, Effect::StartStep(_)) {
                self.assign(std::mem::take(&mut quick)).await?;
            }
            match effect {
                Effect::StartStep(start) if start.attempt.is_look_up() => {
                    self.work.has_tasks = true;
                    Sweeper::new(&self.services, &self.shards)
                        .offer_look_up(&self.run, &self.term, start);
                }
                Effect::StartStep(start) => match self.work_for(start).await {
                    Some(work) if work.is_quick() => quick.push_back(work),
                    Some(work) => self.assign([work].into()).await?,
                    None => {}
                },
                Effect::AbortStep { step, attempt } => self.abort_step((step, attempt)),
                Effect::SetTimer { at } => {
                    let (epoch, share) =
                        (self.term.epoch(), self.services.tenants.share(&self.run));
                    self.shard
                        .send(ShardMsg::SetTimer(self.run.id, epoch, at, share));
                }
                Effect::MakePlan { .. } => self.make_plan(),
                Effect::Load(references) => Box::pin(self.load(&references)).await?,
                Effect::Recall(agent, earlier) => Box::pin(self.recall(agent, &earlier)).await?,
                Effect::OrderChild(step, order) => self.order_child(step, order),
                Effect::Gather(gathering) => self.gather(gathering),
                Effect::Close => self.close(),
            }
        }
        self.assign(quick).await
    }

    pub(super) fn refresh_tools(&mut self) {
        if self.work.tools.refresh() {
            self.run.use_catalog(self.work.tools.set.clone());
        }
    }

    /// Whether this call is allowed; in a replay, most calls are not. This backs up the check in the run machine, which
    /// knows tools only by their names.
    fn may_call(&self, start: &StartStep, is_of_worker: bool) -> bool {
        self.run.traits().calls_tools
            || start.model.is_some()
            || self.run.executor(start.step).runs_in_replays()
            || !is_of_worker && crane_core::replay::is_harmless(start.tool.as_str())
    }

    /// The work of a step actor for an attempt; `None` if it needs no actor.
    async fn work_for(&mut self, mut start: Box<StartStep>) -> Option<Box<Work>> {
        self.refresh_tools();
        let tool = self.work.tools.set.entry(start.tool.as_str()).cloned();
        let declared = match self.services.tasks.tool(&start.tool) {
            None if tool.is_none() && start.tool.as_str() != notify::TOOL => {
                let stored = Box::pin(self.stored_tool(&start.tool)).await;
                self.refresh_tools();
                stored
            }
            declared => declared,
        };
        if !self.may_call(&start, declared.is_some()) {
            let problem = format!("a replay does not call {}", start.tool);
            let outcome = Outcome::Failed(ToolError::permanent(problem));
            self.reported((start.step, start.attempt), Report::not_called(outcome));
            return None;
        }
        let is_once = tool.as_ref().is_some_and(|tool| tool.spec().at_most_once);
        let (step, attempt) = (start.step, start.attempt);
        if is_once && self.run.lacks_delivery(step)
            || self.run.declared_reconcile(step).is_some()
            || self.run.lacks_approval(step, &start.input)
        {
            // The tool appeared or changed after the turn. The next start records the tool's requirements first.
            let error = ToolError::new(ErrorKind::Unavailable, "the tool has just changed");
            self.reported(
                (step, attempt),
                Report::not_called(Outcome::Withdrawn(error)),
            );
            return None;
        }
        if let Some(declared) = declared {
            self.work.has_tasks = true;
            if self.run.executor(start.step).sends_entries() {
                self.invite_entries();
            }
            Sweeper::new(&self.services, &self.shards)
                .offer(&self.run, &self.term, start, declared);
            return None;
        }
        let large = match tool.is_some() && start.model.is_none() {
            true => LargeInput::take(&self.services, &self.run, &mut start),
            false => None,
        };
        Some(Box::new(Work {
            large,
            proxied: self
                .work
                .proxy
                .as_mut()
                .and_then(|calls| calls.work((step, attempt))),
            term: Some(self.term.clone()),
            tool,
            run: self.run.id,
            start,
            needs_durable_permit: self.run.needs_durable_permit(step),
            started_at: self.run.step(step).and_then(|state| state.started_at),
            accepted: self.run.accepted.clone(),
            is_turn: self.run.thread().is_some(),
            is_charged: self.run.traits().is_charged,
            lenders: self.services.admission.lenders_of(&self.run, step),
            followers: Followers::behind(&self.readers.audience, self.run.seq),
            scheduled: tokio::time::Instant::now(),
        }))
    }

    /// Starts planning the run's prompt, which continues for as long as this actor lives. A run without a slot asks
    /// again when it has one.
    fn make_plan(&mut self) {
        let may_plan = self.has_slot && !self.term.is_closing();
        let Some(run) = self.run.accepted.clone().filter(|_| may_plan) else {
            return;
        };
        let (services, term, me) = (
            self.services.clone(),
            self.term.if_leased(),
            self.me.clone(),
        );
        let round = Some((self.run.id, self.run.round));
        let (wanted, unwanted) = oneshot::channel();
        self.work.planning = Some(wanted);
        background(async move {
            let payer = |call| record_call(&me, call);
            let planned = tokio::select! {
                biased;
                _ = unwanted => return,
                planned = planning::plan(&services, term.as_deref(), &run, round, Some(&payer)) => planning::for_run(planned),
            };
            me.send(RunMsg::Input(Queued::silent(Command::Planned(planned))));
        });
    }

    /// Counts durable events and hands them to followers.
    pub(super) fn publish(&self, records: Vec<Record>) {
        self.services.activity.note(&self.run, &records);
        self.services.tenants.note(&self.run, &records);
        self.services.sleeping.note(self.run.id, &records);
        self.services.count(&self.run, &records);
        for record in &records {
            self.count(record);
        }
        if self.services.hub.is_watched() {
            self.services.hub.publish(self.run.id, records);
        }
    }

    fn count(&self, record: &Record) {
        let Some((step, attempt)) = record.step else {
            if let (Event::RunFailed { .. }, Some(plan)) = (&record.event, &self.run.plan) {
                self.services.prompts.forget(&plan.source);
            }
            if record.event.is_terminal() {
                self.log_end();
                self.notify_parent();
            }
            return;
        };
        if self.run.begins_reconciling(step)
            && (matches!(record.event, Event::StepStarted { .. })
                || matches!(
                    record.event.added_event(),
                    Some(AddedEvent::ReconcileSet { .. } | AddedEvent::ChildReconciles {})
                ))
        {
            self.notify_parent();
        }
        match &record.event {
            Event::StepWaiting { .. } if self.run.is_held_for_parent(step) => self.notify_parent(),
            Event::CodeSuspended { .. } if self.run.awaits_parent() => self.notify_parent(),
            Event::StepCompleted { .. } => self.count_end(step, |steps| &steps.completed),
            Event::StepFailed { error, .. } => {
                if self.run.graph().undone_by(step).is_some() {
                    self.services.metrics.failed_undos.increment(1);
                    // The default log filter hides this module, and an alert refers to this line, so it has its own
                    // target.
                    tracing::warn!(
                        target: "crane_actors::undo",
                        run_id = %self.run.id, step = %self.step_name(step), %attempt,
                        trace_id = self.trace_id(), %error, "undo failed"
                    );
                }
                self.count_end(step, |steps| &steps.failed);
                tracing::info!(
                    run_id = %self.run.id, step = %self.step_name(step), %attempt,
                    trace_id = self.trace_id(), %error, "step failed"
                );
            }
            Event::StepAttemptFailed {
                error, retry_at, ..
            } => {
                self.services.metrics.retried(error.kind);
                tracing::info!(
                    run_id = %self.run.id, step = %self.step_name(step), %attempt,
                    trace_id = self.trace_id(), %error, %retry_at, "attempt failed, will be repeated"
                );
            }
            Event::StepAttemptLost { .. } => {
                self.services.metrics.lost();
                tracing::warn!(
                    run_id = %self.run.id, step = %self.step_name(step), %attempt,
                    trace_id = self.trace_id(), "attempt was lost in a crash"
                );
            }
            Event::StepSkipped => self.count_end(step, |steps| &steps.skipped),
            Event::StepCancelled { .. } => self.count_end(step, |steps| &steps.cancelled),
            // The others report what was asked for or is about to happen.
            _ => {}
        }
    }

    /// Counts the end of a step for its tool.
    fn count_end(&self, step: StepIndex, end: fn(&StepCounts) -> &Count) {
        if self.run.executor(step).is_inline() {
            return end(&self.services.metrics.local_steps).one();
        }
        // A workflow is counted by its function.
        let is_call = self.run.definition(step).is_some_and(Step::is_call)
            || self.run.is_dynamic(step) && !self.run.executor(step).keeps_a_record();
        let Some(tool) = self.run.tool(step).filter(|_| is_call) else {
            return;
        };
        let counts = match self.work.tools.set.entry(tool.as_str()) {
            Some(tool) => &tool.metrics.steps,
            None if tool.as_str() == notify::TOOL => return,
            None => &self.services.metrics.unknown_tool,
        };
        end(counts).one();
    }

    pub(super) fn step_name(&self, step: StepIndex) -> Address {
        let address = self.run.address(step);
        address.unwrap_or_else(|| Address::new("?"))
    }

    fn trace_id(&self) -> Option<&str> {
        self.run.accepted.as_ref()?.trace_id.as_deref()
    }
}

/// Has the run record a call of its planner.
fn record_call(
    run: &Mailbox<RunMsg>,
    call: PlannerCall,
) -> BoxFuture<'static, Result<(), ToolError>> {
    let (reply, recorded) = oneshot::channel();
    run.send(RunMsg::Input(Queued {
        input: Command::Planning(call),
        by: None,
        reply: Reply::Durable(reply),
    }));
    Box::pin(async {
        match recorded.await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(ChangeError::Rejected(refusal @ Rejected::OverBudget(_)))) => {
                Err(ToolError::new(ErrorKind::Budget, refusal.to_string()))
            }
            // The run has ended or moved, and its planning is about to be dropped.
            Ok(Err(_)) | Err(_) => std::future::pending().await,
        }
    })
}
