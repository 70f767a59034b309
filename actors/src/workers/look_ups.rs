//! Queues *look-ups*: tasks in which a worker checks whether a call with an unknown outcome (a call *in doubt*) took
//! effect.
//!
//! Workers name the queues of look-ups in their polls. These queues are never declared as tools, so no plan, agent or
//! list of tools can refer to one.
//!
//! The `Sweeper` connects the task queues to this node's runs, and a *term* is the node's ownership of a run's shard in
//! one epoch. A task's `mark` is the time of the last rewind (a loss of stored data) that its run had recorded.

use std::sync::Arc;

use crane_core::event::WaitKind;
use crane_core::run::{Command, Outcome, StartStep};
use crane_core::{Attempt, Json, Run, ToolName, limits};
use serde_json::json;
use tokio::sync::oneshot;

use super::intake::{content_of, fill};
use super::sweeper::Sweeper;
use crate::ports::tool::Tool as _;
use crate::support::background::background;
use crate::support::term::ShardTerm;
use crate::tasks::definition::{CatalogRecord, DeclaredTool, ToolDefinition};
use crate::tasks::queues::TaskQueues;
use crate::tasks::queues::task::{Task, Trial};
use crate::tasks::token::TaskId;
use crate::tools::entry::ToolEntry;
use crate::tools::schema::Schema;

impl Sweeper {
    /// Offers a look-up whose start is durable.
    pub(crate) fn offer_look_up(&self, run: &Run, term: &Arc<ShardTerm>, start: Box<StartStep>) {
        if let Some(doubt) = run.doubt(start.step)
            && run.look_up(start.step) == Some(start.attempt)
        {
            self.queue_look_up(run, term, start, doubt.attempt, None);
        }
    }

    /// Queues the task that looks up an attempt. Its result goes to `caller`, or without one to the run.
    pub(super) fn queue_look_up(
        &self,
        run: &Run,
        term: &Arc<ShardTerm>,
        mut start: Box<StartStep>,
        attempt: Attempt,
        caller: Option<oneshot::Sender<Trial>>,
    ) {
        let (services, step, number) = (&self.services, start.step, start.attempt);
        let Some(target) = run.tool(step) else {
            return;
        };
        // The look-up gets the idempotency key and the secrets of the original call.
        start.attempt = attempt;
        let queue = std::mem::replace(&mut start.tool, target.clone());
        let (id, now) = (
            TaskId {
                run: run.id,
                step,
                attempt: number,
            },
            services.clock.now(),
        );
        let mut task = Box::new(Task {
            group: run.accepted.as_ref().and_then(|it| it.worker_group.clone()),
            share: services.tenants.share(run),
            lenders: services.admission.lenders_of(run, step),
            trial: caller,
            ..Task::new(id, term.clone(), queue, now)
        });
        services.tasks.begin_use();
        let mut queues = services.tasks.lock();
        open_queue(&mut queues, &task.tool);
        task.settings.start_within = Some(match queues.reason_of(&task, now) {
            WaitKind::NoWorker => limits::QUICK_TASK,
            _ => limits::LOOK_UP_TIMEOUT,
        });
        task.settings.mark = run.mark_of(step, number);
        task.look_at(now.after(limits::QUICK_TASK));
        queues.insert(task);
        drop(queues);
        let name = run
            .executor(step)
            .is_inline()
            .then(|| format!(r#""step":{},"#, json!(target)));
        let (this, mut content) = (self.clone(), content_of(services, run, &start));
        content.input = start.input.clone();
        background(async move {
            if !(start.secrets.is_empty() && start.links.is_empty())
                && let Err(error) = fill(&this.services, id, &start, &mut content).await
            {
                return this.prepared(id, Err(error));
            }
            let (name, input) = (name.unwrap_or_default(), content.input.as_str());
            content.input = Json::from_string(format!(r#"{{{name}"input":{input}}}"#));
            this.prepared(id, Ok(content));
        });
    }

    /// The commands that tell a loaded run which of its look-ups were lost with its previous owner.
    pub(super) fn lost_look_ups(&self, run: &Run) -> Vec<Command> {
        let lost = |step| {
            let attempt = run.look_up(step)?;
            let id = TaskId {
                run: run.id,
                step,
                attempt,
            };
            let is_here = self.services.tasks.lock().task(id).is_some();
            (!is_here).then_some(Command::StepReported {
                step,
                attempt,
                outcome: Outcome::Interrupted,
                duration_us: 0,
            })
        };
        run.calls_in_doubt().filter_map(lost).collect()
    }
}

/// Gives a queue of look-ups a fixed definition, in place of the declaration that a tool would have.
fn open_queue(queues: &mut TaskQueues, name: &ToolName) -> Option<()> {
    let queue = Some(queues.queue(name)).filter(|queue| queue.tool.is_none())?;
    let record = Arc::new(CatalogRecord {
        name: name.clone(),
        revision: 0,
        is_deleted: false,
        definition: ToolDefinition {
            description: String::new(),
            output_schema: None,
            timeout: limits::LOOK_UP_TIMEOUT,
            pure: true,
            idempotent: true,
            lease: limits::TASK_LEASE,
            max_parallel: None,
            rate_limit: None,
            breaker: Default::default(),
            workflow: None,
            safeguards: Default::default(),
            foreign_safeguards: None,
        },
        schemas: Vec::new(),
    });
    let schema = Schema::compile(&json!({})).ok()?;
    let entry = ToolEntry::labeled(record.spec(), schema, record.clone(), &queue.metrics.label);
    queue.tool = Some(Arc::new(DeclaredTool {
        shown: Arc::new(CatalogRecord::clone(&record).into()),
        record,
        entry: Arc::new(entry),
        schemas: Vec::new(),
        plan: None,
        thread: None,
    }));
    queues.wake_sessions();
    Some(())
}
