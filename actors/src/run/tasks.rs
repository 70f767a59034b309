//! Keeps the node's task queues in step with a run. Steps that workers perform have no step actor, but a task in those
//! queues. A task's `holder` is the worker that took it, and a *look-up* is a task that finds out whether a call with
//! an unknown outcome had its effect.

use std::sync::Arc;
use std::time::Duration;

use crane_core::event::AddedEvent;
use crane_core::plan::Delivery;
use crane_core::run::{Command, Effect, Outcome, Phase};
use crane_core::tool::{ErrorKind, ToolError};
use crane_core::{Event, Record, ToolName, limits};
use tokio::time::Instant;

use super::RunState;
use crate::mail::queued::Queued;
use crate::mail::run::RunMsg;
use crate::observe::mailbox::Mail;
use crate::observe::metrics::tasks::TaskOutcome;
use crate::tasks::definition::DeclaredTool;
use crate::tasks::queues::task::{AttemptEnd, Task};
use crate::tasks::token::TaskId;
use crate::workers::catalog;
use crate::workers::sweeper::Sweeper;

impl RunState {
    /// The declaration of a tool that this node does not know: another node may have stored it just now.
    pub(super) async fn stored_tool(&self, tool: &ToolName) -> Option<Arc<DeclaredTool>> {
        catalog::restore(&self.services, Some(tool)).await.ok()?;
        self.services.tasks.tool(tool).filter(|_| self.is_saved())
    }

    /// Whether an effect offers a task to workers. The step's start must be durable first, even if it is pure, so that
    /// a task's id never stands for two attempts.
    pub(super) fn is_offer(&self, effect: &Effect) -> bool {
        matches!(effect, Effect::StartStep(start) if self.services.tasks.tool(&start.tool).is_some())
    }

    /// Updates the task queues from durable events.
    pub(super) fn follow_tasks(&mut self, records: &[Record]) {
        if !self.work.has_tasks {
            return;
        }
        let (run, mut queues) = (self.run.id, self.services.tasks.lock());
        let mut may_give_up = false;
        for record in records {
            if let Some((step, attempt)) = record.step {
                let id = TaskId { run, step, attempt };
                let is_timeout = AttemptEnd::of(&record.event)
                    .is_some_and(|end| end.outcome == TaskOutcome::TimedOut);
                if is_timeout && queues.task(id).is_some_and(|task| task.holder.is_some()) {
                    self.services.metrics.timeouts.increment(1);
                }
                queues.follow(id, &record.event);
                if self.run.reconcile(step).is_some() {
                    queues.end_look_ups(&self.run, step);
                }
            }
            match record.event {
                Event::StepFailed { .. }
                | Event::StepWaiting { .. }
                | Event::RunPaused
                | Event::ParentOrdered(_)
                | Event::RunCancelRequested => may_give_up = true,
                Event::StepCompleted { .. } => self.work.worked_at = Some(Instant::now()),
                _ => {
                    may_give_up |= record.event.added_event() == Some(AddedEvent::CallDropped {})
                        || record.event.makes_call_at_most_once()
                }
            }
        }
        drop(queues);
        if may_give_up {
            self.withdraw_tasks();
        }
    }

    /// Withdraws the tasks that no worker has taken yet, if the run is paused or the part of the run that contains them
    /// was stopped. A task whose call has become at most once is withdrawn too, and then offered again as such.
    pub(super) fn withdraw_tasks(&mut self) {
        let mut queues = self.services.tasks.lock();
        let tasks = queues
            .tasks_of(self.run.id)
            .filter(|task| !task.id.attempt.is_look_up());
        let is_outdated = |task: &Task| {
            task.settings.is_once != Some(true)
                && self.run.planned_delivery(task.id.step) == Some(Delivery::AtMostOnce)
        };
        let unwanted = tasks.filter(|task| {
            task.is_waiting() && (self.run.is_given_up(task.id.step) || is_outdated(task))
        });
        for id in unwanted.map(|task| task.id).collect::<Vec<_>>() {
            queues.change(id, |task| task.is_ending = true);
            let error = ToolError::new(ErrorKind::Unavailable, "no worker has taken the task");
            self.queue.push_back(Queued::silent(Command::StepReported {
                step: id.step,
                attempt: id.attempt,
                outcome: Outcome::Withdrawn(error),
                duration_us: 0,
            }));
        }
    }

    /// Tells the run which of its tools have read their references. That waits for a turn that writes anyway, and so
    /// costs no sync. It comes in time, since the end of a task and a new call each need such a turn.
    pub(super) fn report_reference_reads(&mut self) {
        let may_write = |queued: &Queued| match &queued.input {
            Command::Entry(sent) => !sent.entry.calls.is_empty(),
            _ => true,
        };
        if self.work.has_tasks && self.queue.iter().any(may_write) {
            let steps = self.services.tasks.lock().take_reference_reads(self.run.id);
            for step in steps {
                (self.queue).push_front(Queued::silent(Command::ReferenceRead(step)));
            }
        }
    }

    /// In a shard that closes, records where the tasks are, so that the next owner continues with them. Returns
    /// whether there is something to record.
    pub(super) fn record_tasks(&mut self) -> bool {
        let is_open = matches!(self.run.phase, Phase::Running | Phase::Failing);
        if !self.work.has_tasks || !self.term.is_closing() || !is_open {
            return false;
        }
        let inputs = Sweeper::new(&self.services, &self.shards).unrecorded(&self.run);
        self.queue.extend(inputs.into_iter().map(Queued::silent));
        !self.queue.is_empty()
    }

    /// Whether the actor stays alive although it could stop. While results keep coming and slots are free, that avoids
    /// loading a large run again for each result.
    pub(super) fn lingers(&mut self) -> bool {
        let is_recent = self.work.worked_at.is_some_and(|at| {
            at.elapsed() < limits::PASSIVATE_AFTER || at.elapsed() < self.time_for_functions()
        });
        let lingers = is_recent && self.has_slot && !self.services.admission.slots.is_short();
        if lingers && self.lingering.is_none() {
            let me = self.me.actor().clone();
            let ring = move || drop(me.cast(Mail::uncounted(RunMsg::Lingered)));
            self.lingering = Some(self.services.linger_alarms.set(ring));
        }
        lingers
    }

    /// How long the actor waits for the next request (*entry*) from a workflow function that a worker is executing.
    /// That grows with the cost of loading the run, so that slow calls in a row do not take quadratic time.
    fn time_for_functions(&self) -> Duration {
        let queues = self.services.tasks.lock();
        let mut tasks = queues.tasks_of(self.run.id);
        if !tasks.any(|task| task.is_function && task.holder.is_some()) {
            return Duration::ZERO;
        }
        let times = u32::try_from(1 + self.run.steps.len() / limits::LINGER_STEPS);
        limits::PASSIVATE_AFTER.saturating_mul(times.unwrap_or(u32::MAX))
    }
}
