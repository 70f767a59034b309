//! Tells workers that poll other nodes that this node has work for them. The node that a worker polls is its
//! *frontend*, which *relays* the worker's session to this node. A *hint* tells the frontend that a claim for that
//! session would get something here.
//!
//! A session is told once, and its frontend remembers that until a claim leaves nothing. A backlog therefore costs no
//! hints. Each new task earns its queue one *credit*, which is spent on the next session in turn, so a single task
//! costs a single hint however many nodes and workers there are.

use std::collections::{BTreeSet, HashMap};
use std::ops::Bound;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crane_core::{NodeName, Timestamp, ToolName};
use tokio::sync::Notify;

use super::TaskQueues;
use super::claim::Room;
use crate::tasks::messages::{PollId, SessionId, WorkerUpdate};
use crate::tasks::relay::{Hint, Offers, RelayReply};

/// The hints that one frontend has not fetched yet.
#[derive(Debug, Default)]
pub(crate) struct Outbox {
    /// The number of the latest reader, and the hints.
    content: Mutex<(u64, HashMap<SessionId, Offers>)>,
    pub(crate) filled: Notify,
}

impl Outbox {
    fn lock(&self) -> MutexGuard<'_, (u64, HashMap<SessionId, Offers>)> {
        self.content.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Registers a new reader and returns its number. It replaces the previous reader, whose response the frontend no
    /// longer waits for.
    pub(crate) fn begin_reading(&self) -> u64 {
        let mut content = self.lock();
        content.0 += 1;
        content.0
    }

    /// Takes all hints; `None` if the reader was replaced.
    pub(crate) fn read(&self, reader: u64) -> Option<Vec<Hint>> {
        let mut content = self.lock();
        (content.0 == reader).then(|| content.1.drain().collect())
    }
}

/// The channel for hints to the frontend of a relayed session.
#[derive(Debug)]
pub(super) struct Remote {
    session: SessionId,
    outbox: Arc<Outbox>,
    /// The kinds of work that the frontend already knows this node has for the session.
    told: Offers,
}

impl Remote {
    /// Tells the frontend what it does not know yet.
    pub(super) fn hint(&mut self, offers: Offers) {
        let before = self.told;
        self.told |= offers;
        if self.told != before {
            let mut content = self.outbox.lock();
            *content.1.entry(self.session.clone()).or_default() |= offers;
            self.outbox.filled.notify_waiters();
        }
    }

    /// Takes back the hints that were not fetched.
    fn withdraw(&self) {
        self.outbox.lock().1.remove(&self.session);
    }
}

impl Drop for Remote {
    fn drop(&mut self) {
        self.withdraw();
    }
}

/// The relayed sessions that may be waiting for a hint about one tool. A session that no longer waits is removed when
/// its turn comes.
#[derive(Debug, Default)]
pub(super) struct Listeners {
    sessions: BTreeSet<SessionId>,
    /// The session that had the last turn in the round robin.
    last: Option<SessionId>,
    /// The number of tasks for which hints are still to be sent.
    pub(super) credit: usize,
}

impl Listeners {
    pub(super) fn is_empty(&self) -> bool {
        self.sessions.is_empty()
    }

    fn next(&mut self) -> Option<SessionId> {
        let after = self.last.as_ref().map_or(Bound::Unbounded, Bound::Excluded);
        let mut later = self
            .sessions
            .range::<SessionId, _>((after, Bound::Unbounded));
        self.last = later.next().or(self.sessions.first()).cloned();
        self.last.clone()
    }
}

impl TaskQueues {
    /// The outbox of a frontend, and what is notified when a queue has credit to [spend](Self::distribute).
    pub(crate) fn outbox(&mut self, frontend: &NodeName) -> (Arc<Outbox>, Arc<Notify>) {
        let outbox = self.outboxes.entry(frontend.clone()).or_default();
        (outbox.clone(), self.wanted.clone())
    }

    pub(crate) fn frontend_of(&self, id: &SessionId) -> Option<(NodeName, bool)> {
        let session = self.sessions.get(id)?;
        Some((session.frontend.clone()?, session.remote.is_some()))
    }

    /// Whether a session has closed, or was dismissed lately.
    pub(crate) fn has_ended(&self, id: &SessionId, now: Timestamp) -> bool {
        let session = self.sessions.get(id);
        session.is_some_and(|session| session.is_closing) || self.dismissed.is_recent(id, now)
    }

    pub(crate) fn overtake(&mut self, poll: &PollId, number: i64, now: Timestamp) {
        self.leave(poll, false, now);
        let session = self.sessions.get_mut(&poll.session);
        if let Some(session) = session.filter(|session| session.last_poll.number == poll.number) {
            session.last_poll.number = session.last_poll.number.max(number);
        }
    }

    /// Builds the response to a relayed poll that was already applied to its session, and starts sending hints to its
    /// frontend. Returns `None` for any other request, and for a session that has ended.
    pub(crate) fn relay_reply(
        &mut self,
        update: &WorkerUpdate,
        now: Timestamp,
    ) -> Option<RelayReply> {
        let id = &update.session;
        if update.relay.is_none() || self.has_ended(id, now) {
            return None;
        }
        if !self.sessions.get(id)?.has_poll_of(update) {
            return Some(RelayReply {
                is_over: true,
                is_overtaken: true,
                ..RelayReply::default()
            });
        }
        let mut told = self.task_offers(id);
        let (outbox, _) = self.outbox(&update.door);
        let session = self.sessions.get_mut(id)?;
        let is_over = session.last_poll.open_until.is_none();
        told.notices = is_over || session.has_notices();
        let session_id = id.clone();
        // The response includes everything that earlier hints said, so they are dropped.
        session.remote = Some(Remote {
            session: session_id,
            outbox,
            told,
        });
        let is_concerned =
            !session.stops.is_empty() || !session.news.is_empty() || session.holds_shorter_lease;
        self.listen(id);
        Some(RelayReply {
            offers: told,
            is_concerned,
            is_over,
            is_overtaken: false,
        })
    }

    /// The kinds of tasks that a session would get if it had free slots.
    fn task_offers(&mut self, id: &SessionId) -> Offers {
        let session = self.sessions.get(id);
        let takes_functions = session.is_some_and(|session| session.workflow_slots.is_some());
        Offers {
            tools: self.has_task(id, Room::only(false)),
            functions: takes_functions && self.has_task(id, Room::only(true)),
            notices: false,
        }
    }

    /// Puts a relayed session among the listeners of its tools.
    pub(super) fn listen(&mut self, id: &SessionId) {
        let session = self.sessions.get(id);
        let Some(session) = session.filter(|session| session.remote.is_some()) else {
            return;
        };
        for served in &session.tools {
            if let Some(queue) = self.queues.get_mut(&served.name) {
                queue.listeners.sessions.insert(id.clone());
            }
        }
    }

    /// Passes the hints of busy sessions on to twice as many others, so that a free one is found in few rounds.
    pub(crate) fn decline(&mut self, declined: &[SessionId]) {
        let sessions = declined.iter().filter_map(|id| self.sessions.get(id));
        for served in sessions.flat_map(|session| &session.tools) {
            if let Some(queue) = self.queues.get_mut(&served.name) {
                queue.listeners.credit = queue.listeners.credit.saturating_add(2);
            }
        }
    }

    /// Spends the credit of all queues on hints.
    pub(crate) fn distribute(&mut self, now: Timestamp) {
        let queues = self.queues.iter();
        let with_credit = queues.filter(|(_, queue)| queue.listeners.credit > 0);
        for tool in Vec::from_iter(with_credit.map(|(tool, _)| tool.clone())) {
            let queue = self.queue(&tool);
            let credit = std::mem::take(&mut queue.listeners.credit);
            if queue.has_offers() {
                self.hint_listeners(&tool, credit, now);
            }
        }
    }

    fn hint_listeners(&mut self, tool: &ToolName, mut credit: usize, now: Timestamp) {
        let queue = self.queue(tool);
        let is_function = queue.is_workflow();
        let mut listeners = std::mem::take(&mut queue.listeners);
        for _ in 0..listeners.sessions.len() {
            let Some(id) = (credit > 0).then(|| listeners.next()).flatten() else {
                break;
            };
            if let Some(covered) = self.hint_listener(&id, is_function, now) {
                credit = credit.saturating_sub(covered);
                listeners.sessions.remove(&id);
            }
        }
        self.queue(tool).listeners = listeners;
    }

    /// Tells a session of tasks, and returns how many it is expected to take; `None` if it has to keep listening.
    fn hint_listener(
        &mut self,
        id: &SessionId,
        is_function: bool,
        now: Timestamp,
    ) -> Option<usize> {
        let listens = self.sessions.get(id).is_some_and(|session| {
            let told = session.remote.as_ref().map(|remote| remote.told);
            told.is_some_and(|told| match is_function {
                true => !told.functions && session.workflow_slots.is_some(),
                false => !told.tools,
            })
        });
        if !listens {
            return Some(0);
        }
        if !self.has_task(id, Room::only(is_function)) {
            return None;
        }
        let session = self.sessions.get_mut(id)?;
        session.remote.as_mut()?.hint(Offers {
            tools: !is_function,
            functions: is_function,
            notices: false,
        });
        // Its slots are known only as of its last batch.
        Some(usize::from(session.is_alive(now)) * session.room(is_function).max(1))
    }

    /// Sends hints for tasks that never arrived and can now be sent again, and drops stale listeners and unused
    /// outboxes.
    pub(super) fn sweep_hints(&mut self) {
        if self.outboxes.is_empty() {
            return;
        }
        let sessions = self.sessions.iter();
        let missing = sessions
            .filter(|(_, session)| session.remote.is_some() && !session.tasks.missing.is_empty());
        for id in Vec::from_iter(missing.map(|(id, _)| id.clone())) {
            let offers = self.task_offers(&id);
            let session = self.sessions.get_mut(&id);
            if let Some(remote) = session.and_then(|session| session.remote.as_mut()) {
                remote.hint(offers);
            }
        }
        for queue in self.queues.values_mut() {
            let listeners = &mut queue.listeners.sessions;
            if listeners.len() > 2 * self.sessions.len() {
                listeners.retain(|id| self.sessions.contains_key(id));
            }
        }
        self.outboxes
            .retain(|_, outbox| Arc::strong_count(outbox) > 1);
    }
}
