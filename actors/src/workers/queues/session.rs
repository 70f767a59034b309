//! Sessions: what each request of a worker changes.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use crane_core::{NodeName, Timestamp, ToolName, limits};
use tokio::sync::Notify;

use super::TaskQueues;
use super::function::News;
use super::task::Task;
use crate::workers::messages::{
    PollId, ServedTool, SessionId, StopReason, TaskToken, WorkerUpdate,
};
use crate::workers::token::{TaskId, TaskSeal};

/// One start of a worker process.
#[derive(Debug, Default)]
pub(super) struct Session {
    pub(super) worker: Option<Arc<str>>,
    /// `None` for a session that this node only knows from the journal.
    pub(super) frontend: Option<NodeName>,
    pub(super) is_anonymous: bool,
    pub(super) is_closing: bool,
    pub(super) tools: Vec<ServedTool>,
    /// The shortest lease of its tools and tasks.
    pub(super) lease: Duration,
    pub(super) slots: usize,
    /// Its free slots for the functions of workflows; `None` if it does not know them.
    pub(super) workflow_slots: Option<usize>,
    pub(super) group: Option<Arc<str>>,
    /// How many tasks of other nodes it holds.
    pub(super) held_elsewhere: usize,
    pub(super) since: Timestamp,
    pub(super) seen_at: Timestamp,
    /// The number of its last poll.
    pub(super) number: i64,
    /// Until when that is open at most; `None` once it has ended.
    pub(super) open_until: Option<Timestamp>,
    /// When it has ended.
    answered_at: Timestamp,
    /// When the connection of that poll was closed.
    pub(super) cut_at: Option<Timestamp>,
    /// Its tasks of this node.
    pub(super) held: BTreeSet<TaskId>,
    /// Those that its last poll did not name.
    pub(super) missing: Vec<TaskId>,
    /// The same for functions that have sent entries.
    pub(super) omitted: HashSet<TaskId>,
    pub(super) news: News,
    /// Tasks that it has to stop, each with whether a poll has got that. They stay as long as it names them,
    /// since answers may be lost.
    pub(super) stops: HashMap<TaskToken, (StopReason, bool)>,
    /// Wakes its poll.
    pub(super) changed: Arc<Notify>,
}

impl Session {
    pub(super) fn stop(&mut self, token: &TaskToken, reason: StopReason) {
        self.stops.entry(token.clone()).or_insert((reason, false));
        self.changed.notify_waiters();
    }

    /// How many more functions it can take, or how many more tasks of tools.
    pub(super) fn room(&self, for_functions: bool) -> usize {
        match for_functions {
            true => self.workflow_slots.unwrap_or(0),
            false => self.slots,
        }
    }

    /// Whether it may take a task of a tool that it serves.
    pub(super) fn may_take(&self, task: &Task) -> bool {
        task.group.is_none() || task.group == self.group
    }

    pub(super) fn is_open(&self, poll: &PollId) -> bool {
        self.number == poll.number && self.open_until.is_some()
    }

    /// Whether its worker seems to be there.
    pub(super) fn is_alive(&self, now: Timestamp) -> bool {
        let is_asking = self.open_until.is_some_and(|until| now <= until);
        let is_done = self.is_closing && self.held.is_empty() && self.held_elsewhere == 0;
        let is_between =
            now.since(self.open_until.unwrap_or(self.answered_at)) < limits::QUICK_TASK;
        let is_recent = !self.is_anonymous && (is_between || now.since(self.seen_at) < self.lease);
        self.cut_at.is_none() && !is_done && (is_asking || is_recent)
    }

    /// Notes a request. Returns false for a poll that a later one has overtaken.
    fn note(&mut self, update: &WorkerUpdate, now: Timestamp) -> bool {
        if self.frontend.is_none() {
            (self.since, self.frontend) = (now, Some(update.door.clone()));
        }
        self.seen_at = now;
        self.is_anonymous = update.is_anonymous;
        if let Some(wait) = update.wait {
            let number = update.number.unwrap_or(now.0.max(self.number + 1));
            if number <= self.number {
                return false;
            }
            (self.number, self.open_until, self.cut_at) = (number, Some(now.after(wait)), None);
            self.frontend = Some(update.door.clone());
            (self.slots, self.workflow_slots, self.group) = (1, None, update.group.clone());
        }
        if let Some(tools) = &update.tools {
            // Beside a poll, an empty list is what a client sends that has nothing to change.
            if update.wait.is_some() || !tools.is_empty() {
                self.tools.clone_from(tools);
            }
        }
        self.worker = update.worker.clone().or(self.worker.take());
        if update.is_closing {
            (self.is_closing, self.open_until) = (true, None);
        }
        self.slots = match self.is_closing {
            true => 0,
            false => update.slots.unwrap_or(self.slots),
        };
        let functions = update.workflow_slots.or(self.workflow_slots);
        self.workflow_slots = functions.map(|slots| if self.is_closing { 0 } else { slots });
        self.changed.notify_waiters();
        true
    }
}

impl TaskQueues {
    pub(crate) fn has_room_for(&self, session: &SessionId) -> bool {
        self.sessions.len() < limits::WORKER_SESSIONS || self.sessions.contains_key(session)
    }

    /// Whether a worker asks for tasks of this version of a tool.
    pub(crate) fn is_schema_served(&self, tool: &ToolName, hash: &str, now: Timestamp) -> bool {
        let sessions = self.sessions.values();
        sessions
            .filter(|session| !session.is_closing && session.is_alive(now))
            .flat_map(|session| &session.tools)
            .any(|served| served.name == *tool && served.schema.as_deref() == Some(hash))
    }

    /// Lets all open polls look at the queues again.
    pub(crate) fn wake_sessions(&self) {
        for session in self.sessions.values() {
            session.changed.notify_waiters();
        }
    }

    /// Notes a request of a worker. Returns the number of its session's poll, the session's lease, and the tasks
    /// that it holds of which nothing is known here.
    pub(crate) fn update(
        &mut self,
        update: &WorkerUpdate,
        seal: &TaskSeal,
        now: Timestamp,
    ) -> (i64, Duration, Vec<(TaskId, TaskToken)>) {
        let session = self.sessions.entry(update.session.clone()).or_default();
        let is_current = session.note(update, now);
        // A poll of a dead worker may still have been on its way.
        if self
            .dismissed
            .at(&update.session)
            .is_some_and(|at| now.since(at) < limits::TASK_LEASE)
        {
            (session.slots, session.workflow_slots) = (0, None);
        }
        let served = session
            .tools
            .iter()
            .filter_map(|tool| self.queues.get(&tool.name)?.tool.as_ref());
        let held = session
            .held
            .iter()
            .filter_map(|id| self.tasks.get(id)?.holder.as_ref());
        let leases = served.map(|tool| tool.record.declaration.lease);
        let leases = leases.chain(held.map(|holder| holder.lease.length));
        session.lease = leases.fold(limits::TASK_LEASE, Duration::min);
        let (number, lease) = (session.number, session.lease);
        match is_current && (update.wait.is_some() || update.holding.is_some()) {
            true => (number, lease, self.compare(update, seal, now)),
            false => (number, lease, Vec::new()),
        }
    }

    /// Compares what a worker holds with what it was given.
    fn compare(
        &mut self,
        update: &WorkerUpdate,
        seal: &TaskSeal,
        now: Timestamp,
    ) -> Vec<(TaskId, TaskToken)> {
        let ending: HashSet<_> = update
            .ending
            .iter()
            .filter_map(|token| TaskId::of(token))
            .collect();
        let holding = update.holding.iter().flatten();
        let holding = holding.filter_map(|token| Some((TaskId::of(token)?, token)));
        let holding: HashMap<_, _> = holding.filter(|(id, _)| !ending.contains(id)).collect();
        let mut unknown = Vec::new();
        for (&id, &token) in &holding {
            match self.tasks.get_mut(&id) {
                None => unknown.push((id, token.clone())),
                // An earlier owner gave it out, perhaps without a record.
                Some(task) if task.token.is_none() && seal.open(token).is_some() => {
                    task.token = Some(token.clone());
                    if task.is_waiting() {
                        self.hand_to(id, &update.session, None, now);
                    }
                }
                Some(_) => {}
            }
        }
        unknown.retain(|(id, _)| !self.is_acknowledged(*id));
        let session = self.sessions.entry(update.session.clone()).or_default();
        unknown.retain(|(_, token)| !session.stops.contains_key(token));
        session.held_elsewhere = unknown.len();
        // Any other request may have been sent while an answer was on its way.
        if update.wait.is_none() {
            return unknown;
        }
        session.stops.retain(|token, (_, was_sent)| {
            TaskId::of(token)
                .is_some_and(|id| holding.contains_key(&id) || !*was_sent && !ending.contains(&id))
        });
        let missing = session
            .held
            .iter()
            .filter(|id| !holding.contains_key(id) && !ending.contains(id));
        let missing = missing.copied().collect();
        self.miss(update, missing, now);
        unknown
    }

    /// Keeps the tasks that never arrived for the poll, as far as it has room for them.
    fn miss(&mut self, update: &WorkerUpdate, missing: Vec<TaskId>, now: Timestamp) {
        let missing = self.without_spoken(&update.session, missing);
        let Some(session) = self.sessions.get_mut(&update.session) else {
            return;
        };
        session.missing.clone_from(&missing);
        let (mut room, is_closing) = (
            [session.room(false), session.room(true)],
            session.is_closing,
        );
        for id in missing {
            let is_function = self.task(id).is_some_and(|task| task.is_function);
            let room = &mut room[usize::from(is_function)];
            match room.checked_sub(1) {
                Some(left) => *room = left,
                None => self.take_back(id, is_closing && update.holding.is_some(), now),
            }
        }
    }

    /// A worker that closes and holds nothing is gone. Tasks that were on their way to it get the short lease.
    pub(crate) fn close(&mut self, update: &WorkerUpdate, now: Timestamp) {
        if let Some(session) = self.sessions.get_mut(&update.session) {
            let holds_more = update
                .holding
                .iter()
                .flatten()
                .any(|token| !update.ending.contains(token));
            session.cut_at = (!holds_more).then_some(now);
        }
    }

    /// Puts a task that never arrived into its queue again. One that is at most once stays with its session until
    /// that closes: the poll that does not name it may be an old one that was delayed.
    fn take_back(&mut self, id: TaskId, is_closing: bool, now: Timestamp) {
        self.set_news(id, false);
        self.change(id, |task| {
            if !task.is_ending && (is_closing || !task.is_held_once()) {
                (task.holder, task.is_recorded, task.due) = (None, false, now);
            }
        });
    }

    /// Ends the poll of a session that holds nothing, though the journal shows this task with it: the task never
    /// arrived, and the next poll gets it.
    pub(crate) fn ask_holder(&mut self, task: &Task) {
        let session = task.session().and_then(|id| self.sessions.get_mut(id));
        if let Some(session) = session.filter(|session| session.held_elsewhere == 0) {
            session.open_until = None;
            session.changed.notify_waiters();
        }
    }

    /// A poll has ended; `is_cut` if its connection was closed before the answer.
    pub(crate) fn leave(&mut self, poll: &PollId, is_cut: bool, now: Timestamp) {
        let session = self.sessions.get_mut(&poll.session);
        if let Some(session) = session.filter(|session| session.is_open(poll)) {
            session.open_until = None;
            session.cut_at = is_cut.then_some(now);
            session.changed.notify_waiters();
            session.answered_at = now;
        }
    }

    /// Adds tasks that a session has to stop, and returns all of them.
    pub(crate) fn stops(
        &mut self,
        session: &SessionId,
        more: &[(TaskToken, StopReason)],
    ) -> Vec<(TaskToken, StopReason)> {
        let session = self.sessions.entry(session.clone()).or_default();
        for (token, reason) in more {
            session.stop(token, *reason);
        }
        let stops = session.stops.iter();
        stops
            .map(|(token, (reason, _))| (token.clone(), *reason))
            .collect()
    }
}
