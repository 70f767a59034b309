//! The tasks of this node's runs, and the sessions of all workers. Nothing here waits or writes, and the time is an
//! argument.
//!
//! ```text
//!   offered ──> waiting ── claim ──> held ── result, timeout, end of the lease ──> ending ──> removed
//!                  ^                  │                                                  when that is durable
//!                  └─ never arrived ──┘
//! ```

mod claim;
mod dismissal;
mod due;
mod function;
mod lines;
mod session;
pub(crate) mod task;
pub(crate) mod text;
mod view;

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crane_core::breaker::CallOutcome;
use crane_core::{Event, RunId, Timestamp, ToolName, limits};
use tokio::sync::Notify;

use super::declaration::DeclaredTool;
use super::messages::SessionId;
use super::token::TaskId;
use crate::metrics::CallEnd;
use crate::metrics::tasks::{TaskMetrics, TaskOutcome};
use crate::tools::gate::Verdict;
pub(crate) use claim::Offer;
use dismissal::Dismissed;
pub(crate) use due::{TaskUpdate, unavailable};
use lines::Lines;
use session::Session;
use task::{AttemptEnd, Task};

/// The task queues of a node.
#[derive(Debug, Default)]
pub(crate) struct SharedQueues {
    queues: Mutex<TaskQueues>,
    /// Until it is set, runs need not look at the queues.
    is_used: AtomicBool,
    /// Starts the sweeper.
    pub(super) used: Arc<Notify>,
}

impl SharedQueues {
    /// A std mutex: it is never held over an await.
    pub(crate) fn lock(&self) -> MutexGuard<'_, TaskQueues> {
        self.queues.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn is_used(&self) -> bool {
        self.is_used.load(Ordering::Acquire)
    }

    pub(super) fn begin_use(&self) {
        if !self.is_used.swap(true, Ordering::AcqRel) {
            self.used.notify_one();
        }
    }

    /// A tool that is declared, or was.
    pub(crate) fn tool(&self, name: &ToolName) -> Option<Arc<DeclaredTool>> {
        self.is_used()
            .then(|| self.lock().queues.get(name)?.tool.clone())?
    }

    /// The workflow that is declared under this name.
    pub(crate) fn workflow(&self, name: &ToolName) -> Option<Arc<DeclaredTool>> {
        let tool = self.tool(name);
        tool.filter(|tool| tool.is_workflow() && !tool.record.is_deleted)
    }
}

impl Drop for SharedQueues {
    fn drop(&mut self) {
        // Ends a sweeper that has never started.
        self.used.notify_one();
    }
}

/// The tasks of one tool that wait for a worker.
#[derive(Debug)]
pub(super) struct TaskQueue {
    /// `None` until this node knows the declaration.
    pub(super) tool: Option<Arc<DeclaredTool>>,
    pub(super) metrics: TaskMetrics,
    waiting: Lines,
    /// How many tasks workers hold.
    held: usize,
    /// Whether the tool's gate has refused the last task.
    is_blocked: bool,
    /// Wakes polls that have free slots, in turn.
    offers: Arc<Notify>,
}

impl TaskQueue {
    /// Its tool, unless that is unknown or deleted.
    fn declared(&self) -> Option<&Arc<DeclaredTool>> {
        self.tool.as_ref().filter(|tool| !tool.record.is_deleted)
    }

    fn is_workflow(&self) -> bool {
        self.tool.as_ref().is_some_and(|tool| tool.is_workflow())
    }

    fn offer(&self) {
        if self.is_blocked || self.waiting.is_empty() {
            return;
        }
        match self.waiting.has_groups() {
            // The poll whose turn it is may be of another group.
            true => self.offers.notify_waiters(),
            false => self.offers.notify_one(),
        }
    }
}

/// Tasks, their queues, and sessions.
#[derive(Debug, Default)]
pub(crate) struct TaskQueues {
    tasks: BTreeMap<TaskId, Box<Task>>,
    queues: HashMap<ToolName, TaskQueue>,
    sessions: HashMap<SessionId, Session>,
    dismissed: Dismissed,
    /// When the sweeper has to look at which task.
    due: BTreeSet<(Timestamp, TaskId)>,
    /// What the sweeper has to do besides.
    updates: Vec<TaskUpdate>,
    /// Tasks whose outputs have become durable lately, in two generations. Their workers may still name them.
    acknowledged: [HashSet<TaskId>; 2],
    swept_at: Timestamp,
    /// Since when this node has been running without a pause: silence before that is not the workers' fault.
    awake_since: Timestamp,
}

impl TaskQueues {
    pub(super) fn queue(&mut self, tool: &ToolName) -> &mut TaskQueue {
        let has_label = self.queues.len() < limits::LABELED_TOOLS;
        self.queues
            .entry(tool.clone())
            .or_insert_with(|| TaskQueue {
                tool: None,
                metrics: TaskMetrics::new(if has_label { tool.as_str() } else { "other" }),
                waiting: Lines::default(),
                held: 0,
                is_blocked: false,
                offers: Arc::default(),
            })
    }

    /// The tasks that wait for a worker, while the journal does not show that yet.
    pub(crate) fn newly_waiting(&self) -> impl Iterator<Item = TaskId> {
        self.tasks
            .values()
            .filter(|task| task.holder.is_none() && !task.is_recorded)
            .map(|task| task.id)
    }

    pub(crate) fn task(&self, id: TaskId) -> Option<&Task> {
        self.tasks.get(&id).map(Box::as_ref)
    }

    pub(crate) fn tasks_of(&self, run: RunId) -> impl Iterator<Item = &Task> {
        self.tasks.range(TaskId::all(run)).map(|(_, task)| &**task)
    }

    /// The tasks for which `is_meant` is true, of all runs.
    pub(crate) fn find(&self, is_meant: impl Fn(&Task) -> bool) -> Vec<TaskId> {
        let tasks = self.tasks.values().filter(|task| is_meant(task));
        tasks.map(|task| task.id).collect()
    }

    /// Puts a task in the queues, and into the lists that its state puts it in.
    pub(super) fn insert(&mut self, task: Box<Task>) {
        if task.term.is_over() {
            return;
        }
        let id = task.id;
        self.take_out(id);
        let queue = self.queue(&task.tool);
        queue.held += usize::from(task.holder.is_some());
        if task.is_offered() {
            queue.waiting.insert(&task);
            queue.offer();
        }
        if let Some(session) = task.session() {
            self.sessions
                .entry(session.clone())
                .or_default()
                .held
                .insert(id);
        }
        self.due.insert((task.due, id));
        self.tasks.insert(id, task);
    }

    /// Takes a task out of the queues and out of all lists.
    pub(crate) fn remove(&mut self, id: TaskId) -> Option<Box<Task>> {
        if self.task(id)?.is_function {
            self.set_news(id, false);
        }
        self.take_out(id)
    }

    /// The same for a task that is to come back, and so keeps its news.
    fn take_out(&mut self, id: TaskId) -> Option<Box<Task>> {
        let task = self.tasks.remove(&id)?;
        self.due.remove(&(task.due, id));
        let queue = self.queue(&task.tool);
        queue.held -= usize::from(task.holder.is_some());
        queue.waiting.remove(&task);
        if let Some(session) = task.session().and_then(|id| self.sessions.get_mut(id)) {
            session.held.remove(&id);
        }
        Some(task)
    }

    /// Changes a task, if it is still there.
    pub(crate) fn change<T>(
        &mut self,
        id: TaskId,
        change: impl FnOnce(&mut Task) -> T,
    ) -> Option<T> {
        let mut task = self.take_out(id)?;
        let result = change(&mut task);
        self.insert(task);
        Some(result)
    }

    /// Drops the tasks of shards that this node does not own any more. Their workers continue.
    pub(crate) fn drop_moved(&mut self) {
        for id in self.find(|task| task.term.is_over()) {
            self.remove(id);
        }
    }

    /// Follows a durable event about an attempt: one that has ended leaves the queues.
    pub(crate) fn follow(&mut self, id: TaskId, event: &Event) {
        if let Event::StepTaken {
            lease: Some(lease), ..
        } = event
        {
            self.follow_taken(id, lease);
        }
        let Some(end) = AttemptEnd::of(event) else {
            return;
        };
        let Some(mut task) = self.remove(id) else {
            return;
        };
        let session = task.session().and_then(|id| self.sessions.get_mut(id));
        match (end.stop(), session, &task.token) {
            (None, ..) if end.outcome == TaskOutcome::Completed || task.is_function => {
                self.acknowledge(id)
            }
            (Some(reason), Some(session), Some(token)) => session.stop(token, reason),
            _ => {}
        }
        let queue = self.queue(&task.tool);
        queue.metrics.count(end.outcome);
        let permit = task.holder.take().and_then(|holder| holder.permit);
        if let Some((permit, tool)) = permit.zip(queue.tool.as_ref()) {
            let (verdict, call): (Verdict, _) = match (end.outcome, end.error) {
                (TaskOutcome::Completed | TaskOutcome::Suspended, _) => {
                    (CallOutcome::Success.into(), CallEnd::Success)
                }
                // The errors of one run must not hold up the others: its calls have the breakers.
                (TaskOutcome::Failed | TaskOutcome::TimedOut, _) if task.is_function => {
                    (CallOutcome::Ignored.into(), CallEnd::Failure)
                }
                (TaskOutcome::Failed | TaskOutcome::TimedOut, Some(error)) => {
                    (task::verdict(error), CallEnd::Failure)
                }
                _ => (CallOutcome::Abandoned.into(), CallEnd::Cancelled),
            };
            tool.entry.metrics.duration.record(permit.finish(verdict));
            tool.entry.metrics.called(call);
        }
        if std::mem::take(&mut queue.is_blocked) {
            queue.offer();
        }
    }

    pub(super) fn acknowledge(&mut self, id: TaskId) {
        if self.acknowledged[0].len() >= limits::ACKNOWLEDGED_TASKS {
            self.acknowledged.swap(0, 1);
            self.acknowledged[0].clear();
        }
        self.acknowledged[0].insert(id);
    }

    pub(super) fn is_acknowledged(&self, id: TaskId) -> bool {
        self.acknowledged.iter().any(|ids| ids.contains(&id))
    }
}
