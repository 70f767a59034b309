//! The state that a node keeps for each worker *session* (the id under which a worker polls and holds tasks), and how
//! each request of the worker updates it.
//!
//! The node that the worker polls is its *frontend*. If that is another node, it relays the requests, and this node
//! sends it *hints* when there is work. A *function* is a task that executes a workflow's code.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use crane_core::quarantine::suspects::Company;
use crane_core::{NodeName, ShardId, Timestamp, ToolName, limits};
use tokio::sync::Notify;

use super::TaskQueues;
use super::function::News;
use super::hints::Remote;
use super::roster::SessionCode;
use super::routes::Route;
use super::task::Task;
use crate::tasks::messages::{
    Dismissal, PollId, ServedTool, SessionId, StopReason, TaskToken, WorkerUpdate,
};
use crate::tasks::relay::Offers;
use crate::tasks::token::{TaskId, TaskSeal};

/// One start of a worker process.
#[derive(Debug, Default)]
pub(super) struct Session {
    pub(super) worker: Option<Arc<str>>,
    /// The node that the worker polls; `None` if this node knows the session only from the journal.
    pub(super) frontend: Option<NodeName>,
    /// Set while the frontend relays the session to this node and accepts hints.
    pub(super) remote: Option<Remote>,
    pub(super) is_anonymous: bool,
    pub(super) is_closing: bool,
    pub(super) tools: Vec<ServedTool>,
    /// The shortest lease of its tools and tasks.
    pub(super) lease: Duration,
    /// Whether `lease` comes from a held task and is shorter than those of the declared tools, which the frontend
    /// cannot know.
    pub(super) holds_shorter_lease: bool,
    pub(super) slots: usize,
    /// The free slots for workflow functions; `None` if the worker has reported none.
    pub(super) workflow_slots: Option<usize>,
    pub(super) group: Option<Arc<str>>,
    pub(super) code: SessionCode,
    /// How many tasks of other nodes it holds.
    pub(super) held_elsewhere: usize,
    pub(super) since: Timestamp,
    pub(super) seen_at: Timestamp,
    pub(super) last_poll: LastPoll,
    pub(super) tasks: SessionTasks,
    pub(super) news: News,
    pub(super) company: Company,
    /// The tasks that the worker must stop, each with whether a poll was told so. They stay for as long as the worker
    /// lists them, since responses may be lost.
    pub(super) stops: HashMap<TaskToken, (StopReason, bool)>,
    /// Wakes its poll.
    pub(super) changed: Arc<Notify>,
}

/// The tasks of this node that a session holds.
#[derive(Debug, Default)]
pub(super) struct SessionTasks {
    /// The tasks that this node counts as held by the session.
    pub(super) held: BTreeSet<TaskId>,
    /// The held tasks that the session's last poll did not name.
    pub(super) missing: Vec<TaskId>,
    /// The functions that have sent entries, but that the session's last poll did not name.
    pub(super) omitted: HashSet<TaskId>,
    /// Tasks that the worker lists although they are not in these queues, for example because their code still runs
    /// after the attempt ended.
    pub(super) lingering: BTreeSet<TaskId>,
    /// Tasks that the worker lists from before a rewind (a loss of stored data). Their step and attempt numbers are no
    /// longer meaningful.
    pub(super) outdated: BTreeSet<TaskId>,
    /// For a function whose task has ended, the local calls that still go on, if the worker has said which.
    pub(super) going_on: HashMap<TaskId, Vec<Arc<str>>>,
    /// When the worker last listed its tasks. Its other requests, such as entries, only show that it lives.
    pub(super) listed_at: Timestamp,
    /// The shards that its frontend has left out of that list, since it took them for another node's.
    pub(super) unlisted_shards: Vec<u16>,
    pub(super) portion: Portion,
}

/// A session's share of this node's functions, which is used to balance them among workers.
#[derive(Debug, Default)]
pub(super) struct Portion {
    /// How many of its functions have recently sent entries, and so count as load.
    pub(super) working: usize,
    /// How many it was given in all.
    pub(super) given: usize,
    /// The number of the last poll that got a task, and is therefore already being answered.
    pub(super) served_poll: i64,
}

impl Portion {
    /// Notes that a poll has got tasks, and how many of them are functions.
    pub(super) fn serve(&mut self, poll: i64, functions: usize) {
        (self.served_poll, self.given) = (poll, self.given.saturating_add(functions));
    }
}

/// The last poll of a session.
#[derive(Debug, Default)]
pub(super) struct LastPoll {
    /// The number of its last poll.
    pub(super) number: i64,
    /// The latest time until which the poll stays open; `None` once it has ended.
    pub(super) open_until: Option<Timestamp>,
    /// When it has ended.
    answered_at: Timestamp,
    /// When the connection of that poll was closed.
    pub(super) cut_at: Option<Timestamp>,
}

/// How a request relates to its session's latest poll.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Noted {
    /// A new poll, seen for the first time.
    Poll,
    /// A request that is not a poll, or the latest poll relayed again.
    Report,
    /// A poll that a later one has overtaken.
    Overtaken,
}

impl Session {
    pub(super) fn stop(&mut self, token: &TaskToken, reason: StopReason) {
        self.stops.entry(token.clone()).or_insert((reason, false));
        self.notice();
    }

    /// Wakes its poll for something that needs no slot, at whichever frontend.
    pub(super) fn notice(&mut self) {
        self.changed.notify_waiters();
        if let Some(remote) = &mut self.remote {
            remote.hint(Offers {
                notices: true,
                ..Offers::default()
            });
        }
    }

    /// Whether the session has a stop order or news that no poll was told about yet.
    pub(super) fn has_notices(&self) -> bool {
        self.stops.values().any(|(_, was_sent)| !was_sent) || self.news.is_fresh()
    }

    /// How much later than its frontend this node may learn of its requests.
    pub(super) fn delay(&self) -> Duration {
        match self.remote {
            Some(_) => limits::RELAY_PERIOD,
            None => Duration::ZERO,
        }
    }

    /// Whether an update is about its last poll. Two frontends may choose the same number.
    pub(super) fn has_poll_of(&self, update: &WorkerUpdate) -> bool {
        update.number == Some(self.last_poll.number) && self.frontend.as_ref() == Some(&update.door)
    }

    /// How many more functions it can take, or how many more tasks of tools.
    pub(super) fn room(&self, for_functions: bool) -> usize {
        match for_functions {
            true => self.workflow_slots.unwrap_or(0),
            false => self.slots,
        }
    }

    /// Whether it is a replay worker, which gets only the tasks of its group.
    pub(super) fn is_for_replays(&self) -> bool {
        crane_core::replay::is_replay_group(self.group.as_deref())
    }

    /// Whether it may take a task of a tool that it serves.
    pub(super) fn may_take(&self, task: &Task) -> bool {
        self.is_for_group(task.group.as_ref())
            && Route::leading_to(&self.code).any(|route| route == task.function.route)
    }

    /// Whether it asks for the tasks of a tool in a worker group.
    pub(super) fn serves(&self, tool: &ToolName, group: Option<&Arc<str>>) -> bool {
        self.is_for_group(group) && self.tools.iter().any(|served| served.name == *tool)
    }

    fn is_for_group(&self, group: Option<&Arc<str>>) -> bool {
        group == self.group.as_ref() || group.is_none() && !self.is_for_replays()
    }

    /// The version to record if it takes this task. A node that has just started may get an entry before any poll,
    /// and then assumes that the run has stayed with its version.
    pub(super) fn version_for(&self, task: &Task) -> Option<Arc<str>> {
        let wish = task.function.wish.as_ref();
        match self.frontend {
            Some(_) => self.code.version.clone().filter(|_| task.is_function),
            None => wish.and_then(|wish| wish.pinned.clone()),
        }
    }

    pub(super) fn is_open(&self, poll: &PollId) -> bool {
        self.last_poll.number == poll.number && self.last_poll.open_until.is_some()
    }

    /// Moves its times along with a clock that was set back.
    pub(super) fn set_back(&mut self, back: impl Fn(Timestamp) -> Timestamp) {
        let poll = &mut self.last_poll;
        (self.seen_at, poll.answered_at) = (back(self.seen_at), back(poll.answered_at));
        (poll.open_until, poll.cut_at) = (poll.open_until.map(&back), poll.cut_at.map(&back));
        self.tasks.listed_at = back(self.tasks.listed_at);
    }

    /// Whether this node has got the worker's tasks of a shard at or after this time.
    pub(super) fn has_listed(&self, shard: ShardId, since: Timestamp) -> bool {
        self.tasks.listed_at >= since && !self.tasks.unlisted_shards.contains(&shard.0)
    }

    /// Whether its worker seems to be there.
    pub(super) fn is_alive(&self, now: Timestamp) -> bool {
        let is_asking = self.last_poll.open_until.is_some_and(|until| now <= until);
        let is_done = self.is_closing && self.tasks.held.is_empty() && self.held_elsewhere == 0;
        let between = now.since(
            self.last_poll
                .open_until
                .unwrap_or(self.last_poll.answered_at),
        );
        let is_recent = !self.is_anonymous
            && (between < limits::QUICK_TASK + self.delay()
                || now.since(self.seen_at) < self.lease + self.delay());
        self.last_poll.cut_at.is_none() && !is_done && (is_asking || is_recent)
    }

    fn note(&mut self, update: &WorkerUpdate, now: Timestamp) -> Noted {
        if self.frontend.is_none() {
            (self.since, self.frontend) = (now, Some(update.door.clone()));
        }
        let age_ms = update.relay.as_ref().map_or(0, |relay| relay.age_ms);
        let age = i64::try_from(age_ms.saturating_mul(1_000)).unwrap_or(i64::MAX);
        let sent_at = Timestamp(now.0.saturating_sub(age));
        self.seen_at = self.seen_at.max(sent_at).min(now);
        self.is_anonymous = update.is_anonymous;
        let is_repeat = update.relay.is_some() && self.has_poll_of(update);
        let wait = update.wait.filter(|_| !is_repeat);
        if let Some(wait) = wait {
            let number = update
                .number
                .unwrap_or(now.0.max(self.last_poll.number + 1));
            if number <= self.last_poll.number {
                return Noted::Overtaken;
            }
            (
                self.last_poll.number,
                self.last_poll.open_until,
                self.last_poll.cut_at,
            ) = (number, Some(sent_at.after(wait)), None);
            self.frontend = Some(update.door.clone());
            self.remote.take_if(|_| update.relay.is_none());
            (self.slots, self.workflow_slots, self.group) = (1, None, update.group.clone());
            self.code.refuses_new_runs = update.refuses_new_runs;
        }
        self.code.is_stopping |= update.is_stopping;
        if update.code_version.is_some() {
            self.code.version.clone_from(&update.code_version);
        }
        if let Some(tools) = &update.tools {
            // In a request that is not a poll, an empty list means that the client has nothing to change.
            if update.wait.is_some() || !tools.is_empty() {
                self.tools.clone_from(tools);
            }
        }
        self.worker = update.worker.clone().or(self.worker.take());
        if update.is_closing {
            (self.is_closing, self.last_poll.open_until, self.remote) = (true, None, None);
        }
        self.slots = match self.is_closing {
            true => 0,
            false => update.slots.unwrap_or(self.slots),
        };
        let functions = update.workflow_slots.or(self.workflow_slots);
        let takes_none = self.is_closing || self.code.is_stopping;
        self.workflow_slots = functions.map(|slots| if takes_none { 0 } else { slots });
        self.changed.notify_waiters();
        wait.map_or(Noted::Report, |_| Noted::Poll)
    }
}

impl TaskQueues {
    /// Ends the polls of dead sessions. The next sweep finds their tasks lost.
    pub(crate) fn dismiss(&mut self, dismissal: &Dismissal, now: Timestamp) {
        self.dismissed.add(dismissal, now);
        for (id, session) in &mut self.sessions {
            if self.dismissed.at(id) == Some(now) {
                (
                    session.last_poll.open_until,
                    session.last_poll.cut_at,
                    session.remote,
                ) = (None, Some(now), None);
                session.changed.notify_waiters();
            }
        }
    }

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
    pub(crate) fn wake_sessions(&mut self) {
        self.reroute(|_| true);
        for session in self.sessions.values() {
            session.changed.notify_waiters();
        }
        let relayed = self.sessions.iter();
        let relayed = relayed.filter(|(_, session)| session.remote.is_some());
        for id in Vec::from_iter(relayed.map(|(id, _)| id.clone())) {
            self.listen(&id);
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
        // A poll of a dead worker may still have been on its way.
        let is_dismissed = self.dismissed.is_recent(&update.session, now);
        let session = self.sessions.entry(update.session.clone()).or_default();
        let noted = session.note(update, now);
        if is_dismissed {
            (session.slots, session.workflow_slots) = (0, None);
        }
        let served = session
            .tools
            .iter()
            .filter_map(|tool| self.queues.get(&tool.name)?.tool.as_ref());
        let held = session
            .tasks
            .held
            .iter()
            .filter_map(|id| self.tasks.get(id)?.holder.as_ref());
        let leases = served.map(|tool| tool.record.definition.lease);
        let declared = leases.fold(limits::TASK_LEASE, Duration::min);
        let leases = held.map(|holder| holder.lease.length);
        session.lease = leases.fold(declared, Duration::min);
        session.holds_shorter_lease = session.lease < declared;
        let (number, lease) = (session.last_poll.number, session.lease);
        self.enlist(&update.session, now);
        let unknown = match noted {
            Noted::Poll => self.compare(update, true, seal, now),
            Noted::Report if update.holding.is_some() => self.compare(update, false, seal, now),
            Noted::Report | Noted::Overtaken => Vec::new(),
        };
        self.note_going_on(update);
        if noted != Noted::Overtaken && update.relay.as_ref().is_some_and(|relay| relay.is_cut) {
            let session = update.session.clone();
            self.leave(&PollId { session, number }, true, now);
        }
        (number, lease, unknown)
    }

    /// Marks a closing session as gone if it holds no more tasks. Tasks that were in flight to it then get the short
    /// lease.
    pub(crate) fn close(&mut self, update: &WorkerUpdate, now: Timestamp) {
        if let Some(session) = self.sessions.get_mut(&update.session) {
            let holds_more = update
                .holding
                .iter()
                .flatten()
                .any(|token| !update.ending.contains(token));
            session.last_poll.cut_at = (!holds_more).then_some(now);
        }
    }

    /// Ends the open poll of a session that lists no tasks although the journal shows it holding this one. The task
    /// never arrived, and the next poll gets it.
    pub(crate) fn ask_holder(&mut self, task: &Task) {
        let session = task.session().and_then(|id| self.sessions.get_mut(id));
        if let Some(session) = session.filter(|session| session.held_elsewhere == 0) {
            session.last_poll.open_until = None;
            session.notice();
        }
    }

    /// A poll has ended; `is_cut` if its connection was closed before the answer.
    pub(crate) fn leave(&mut self, poll: &PollId, is_cut: bool, now: Timestamp) {
        let session = self.sessions.get_mut(&poll.session);
        if let Some(session) = session.filter(|session| session.is_open(poll)) {
            session.last_poll.open_until = None;
            session.last_poll.cut_at = is_cut.then_some(now);
            session.changed.notify_waiters();
            session.last_poll.answered_at = now;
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
