//! The state that a *frontend* (the node that workers poll) keeps for each worker session, including what each other
//! node knows of it. Those nodes get changed sessions in a *batch* once a second, and send back *hints* when they have
//! tasks to claim. Nothing here blocks.
//!
//! All of it may be forgotten at any time: a node to which a session has no [`Link`] gets the session's next request in
//! full.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use crane_actors::workers::messages::{
    SessionId, Taken, TaskToken, UpdateReply, WorkerUpdate, parts_of,
};
use crane_actors::workers::relay::{Offers, Relay};
use crane_core::{NodeName, ShardId, limits};
use tokio::sync::Notify;
use tokio::time::Instant;

/// Finds the owner of a shard, if it has one.
pub(super) type Owners<'a> = &'a dyn Fn(ShardId) -> Option<NodeName>;

/// Another node that knows a session, and sends hints for it.
#[derive(Debug, Default)]
pub(super) struct Link {
    /// What that node has for the session, according to its hints.
    pub(super) offers: Offers,
    /// Whether the session's next request must go to that node at once, instead of with a batch.
    pub(super) is_concerned: bool,
    /// Whether that node's view of the session is outdated, so that the next batch must carry it.
    pub(super) is_behind: bool,
}

/// A session that polls this node.
#[derive(Debug)]
pub(super) struct Session {
    /// Its last poll, with what later requests have changed.
    poll: WorkerUpdate,
    /// The tasks that the worker holds according to its last request that was not a poll. That request may have crossed
    /// the poll, so these only add to the poll's list.
    named: Vec<TaskToken>,
    /// The tasks that the worker was told to stop, and may still list as held.
    stopped: HashSet<TaskToken>,
    /// The tasks that its last poll has taken, each with the node that gave it.
    pub(super) given: Vec<(NodeName, TaskToken)>,
    /// The heartbeat that this node asks for.
    heartbeat: Duration,
    polled_at: Instant,
    seen_at: Instant,
    pub(super) is_open: bool,
    pub(super) links: HashMap<NodeName, Link>,
    /// Wakes its poll.
    pub(super) changed: Arc<Notify>,
}

impl Session {
    fn new(poll: &WorkerUpdate, heartbeat: Duration) -> Self {
        let now = Instant::now();
        Self {
            poll: WorkerUpdate {
                slots: poll.slots.or(Some(1)),
                progress: Vec::new(),
                ..poll.clone()
            },
            named: Vec::new(),
            stopped: HashSet::new(),
            given: Vec::new(),
            heartbeat,
            polled_at: now,
            seen_at: now,
            is_open: true,
            links: HashMap::new(),
            changed: Arc::default(),
        }
    }

    /// The number of its last poll.
    pub(super) fn number(&self) -> Option<i64> {
        self.poll.number
    }

    /// Replaces the session's poll with a later one.
    fn renew(&mut self, poll: &WorkerUpdate, heartbeat: Duration) {
        let earlier = std::mem::replace(self, Self::new(poll, heartbeat));
        let (old, new) = (earlier.poll, &mut self.poll);
        let serves_others = new.tools.is_some() && new.tools != old.tools
            || new.group != old.group
            || new.is_stopping && !old.is_stopping
            || new.refuses_new_runs != old.refuses_new_runs
            || new.code_version.is_some() && new.code_version != old.code_version
            || new.workflow_slots.is_some() != old.workflow_slots.is_some();
        new.tools = new.tools.take().or(old.tools);
        new.is_stopping |= old.is_stopping;
        new.worker = new.worker.take().or(old.worker);
        new.code_version = new.code_version.take().or(old.code_version);
        (self.links, self.stopped) = (earlier.links, earlier.stopped);
        self.mark(serves_others);
        if earlier.given.is_empty() && self.stopped.is_empty() {
            return;
        }
        let named: HashSet<_> = poll.holding.iter().flatten().chain(&poll.ending).collect();
        self.stopped.retain(|task| named.contains(task));
        // The answer was lost, and this poll is to get its tasks again.
        for (node, _) in earlier
            .given
            .iter()
            .filter(|(_, task)| !named.contains(task))
        {
            if let Some(link) = self.links.get_mut(node) {
                link.is_concerned = true;
            }
        }
    }

    /// Merges a request that is not a poll into the session.
    pub(super) fn merge(&mut self, update: &WorkerUpdate) {
        let poll = &mut self.poll;
        let mut serves_others = poll.workflow_slots.is_none() && update.workflow_slots.is_some();
        if update.tools.as_ref().is_some_and(|tools| !tools.is_empty()) {
            serves_others |= poll.tools != update.tools;
            poll.tools.clone_from(&update.tools);
        }
        serves_others |= update.is_stopping && !poll.is_stopping;
        poll.is_stopping |= update.is_stopping;
        poll.worker = update.worker.clone().or(poll.worker.take());
        poll.slots = update.slots.or(poll.slots);
        poll.workflow_slots = update.workflow_slots.or(poll.workflow_slots);
        if let Some(holding) = &update.holding {
            self.named.clone_from(holding);
            let ended = self.stopped.iter().filter(|task| !holding.contains(*task));
            let ended = Vec::from_iter(ended.cloned());
            self.settle(&ended);
        }
        self.seen_at = Instant::now();
        self.mark(serves_others);
        self.changed.notify_one();
    }

    /// Forgets tasks whose attempts have ended at their owners, and at the worker.
    pub(super) fn settle(&mut self, ended: &[TaskToken]) {
        let ended: HashSet<_> = ended.iter().collect();
        let lists = self.poll.holding.iter_mut();
        for tasks in lists.chain([&mut self.poll.ending, &mut self.named]) {
            tasks.retain(|task| !ended.contains(task));
        }
        self.given.retain(|(_, task)| !ended.contains(task));
        self.stopped.retain(|task| !ended.contains(task));
    }

    /// Closes the poll, and subtracts the tasks that it took from the free slots.
    pub(super) fn answer(&mut self, taken: Taken) {
        let poll = &mut self.poll;
        poll.slots = poll.slots.map(|slots| slots.saturating_sub(taken.tools));
        poll.workflow_slots = poll
            .workflow_slots
            .map(|slots| slots.saturating_sub(taken.functions));
        self.is_open = false;
        if taken.tools + taken.functions > 0 {
            self.mark(false);
        }
    }

    /// Marks the session as outdated at all linked nodes. With `is_urgent`, its next request goes to them at once.
    fn mark(&mut self, is_urgent: bool) {
        for link in self.links.values_mut() {
            link.is_behind = true;
            link.is_concerned |= is_urgent;
        }
    }

    /// The free slots that remain after the poll has taken `taken`.
    pub(super) fn room(&self, taken: Taken) -> Taken {
        room(&self.poll, taken)
    }

    /// Whether its poll has a use for these offers.
    pub(super) fn wants(&self, offers: Offers, taken: Taken) -> bool {
        let room = self.room(taken);
        offers.notices || offers.tools && room.tools > 0 || offers.functions && room.functions > 0
    }

    /// Updates the link to a node from its response to a relayed poll. Without a response, the link is removed.
    pub(super) fn follow(&mut self, node: &NodeName, reply: Option<&UpdateReply>) {
        let Some((reply, relay)) = reply.and_then(|reply| Some((reply, reply.relay?))) else {
            self.links.remove(node);
            return;
        };
        let link = self.links.entry(node.clone()).or_insert_with(|| Link {
            // A hint may have come before this response, and found no link.
            is_behind: true,
            ..Link::default()
        });
        // A hint may have overtaken the response, so this only adds.
        link.offers |= relay.offers;
        link.is_concerned = relay.is_concerned || reply.heartbeat < self.heartbeat;
        self.stopped
            .extend(reply.stop.iter().map(|(task, _)| task.clone()));
        if !link.offers.is_empty() {
            self.changed.notify_one();
        }
    }

    /// The session's current state as an update for `node`, without the tasks that other nodes own.
    pub(super) fn relay_to(&mut self, node: &NodeName, owners: Owners<'_>) -> WorkerUpdate {
        if let Some(link) = self.links.get_mut(node) {
            link.is_behind = false;
        }
        let mut elsewhere = Vec::new();
        let mut is_there = |task: &&TaskToken| {
            let shard = parts_of(task).map(|(run, _)| run.shard());
            let other = shard.filter(|shard| owners(*shard).is_some_and(|owner| owner != *node));
            elsewhere.extend(other.map(|shard| shard.0));
            other.is_none()
        };
        let poll = &self.poll;
        // Include the tasks just given: a run's new owner may hear of the poll only after the poll got the run's task.
        let given = self.given.iter().map(|(_, task)| task);
        let mut held = Vec::from_iter(
            poll.holding
                .iter()
                .flatten()
                .chain(&self.named)
                .chain(given),
        );
        held.sort_unstable();
        held.dedup();
        let holding = Vec::from_iter(held.iter().copied().filter(&mut is_there).cloned());
        let ending = poll.ending.iter().filter(&mut is_there).cloned().collect();
        elsewhere.sort_unstable();
        elsewhere.dedup();
        let waited = self.seen_at.saturating_duration_since(self.polled_at);
        WorkerUpdate {
            relay: Some(Relay {
                age_ms: u64::try_from(self.seen_at.elapsed().as_millis()).unwrap_or(u64::MAX),
                elsewhere,
                held_elsewhere: held.len() - holding.len(),
                is_cut: false,
            }),
            wait: poll.wait.map(|wait| wait.saturating_sub(waited)),
            holding: (poll.holding.is_some() || !holding.is_empty()).then_some(holding),
            ending,
            progress: Vec::new(),
            session: poll.session.clone(),
            worker: poll.worker.clone(),
            door: poll.door.clone(),
            tools: poll.tools.clone(),
            group: poll.group.clone(),
            code_version: poll.code_version.clone(),
            ..*poll
        }
    }

    /// The approximate size of the session in a batch, counted in names of tasks and tools.
    pub(super) fn size(&self) -> usize {
        let poll = &self.poll;
        let (held, tools) = (poll.holding.as_ref(), poll.tools.as_ref());
        let lists = held.map_or(0, Vec::len) + tools.map_or(0, Vec::len);
        4 + lists + self.named.len() + self.given.len() + poll.ending.len()
    }
}

/// The free slots of a poll that has taken so many tasks.
pub(super) fn room(poll: &WorkerUpdate, taken: Taken) -> Taken {
    let left = limits::ANSWER_TASKS.saturating_sub(taken.tools + taken.functions);
    let (tools, functions) = (poll.slots.unwrap_or(1), poll.workflow_slots.unwrap_or(0));
    Taken {
        tools: tools.saturating_sub(taken.tools).min(left),
        functions: functions.saturating_sub(taken.functions).min(left),
    }
}

/// The sessions that poll this node.
#[derive(Debug, Default)]
pub(super) struct Sessions {
    pub(super) by_id: HashMap<SessionId, Session>,
    /// The nodes for which a background task is sending batches.
    pub(super) relaying: HashSet<NodeName>,
    /// The node that has served last, for each kind of worker.
    pub(super) turns: HashMap<u8, NodeName>,
    /// At this many sessions, the silent ones are forgotten.
    prune_at: usize,
}

impl Sessions {
    /// Notes a request. Returns its session, unless that has not polled this node, or has ended.
    pub(super) fn note(
        &mut self,
        update: &WorkerUpdate,
        heartbeat: Duration,
    ) -> Option<&mut Session> {
        if update.is_anonymous || update.is_closing {
            self.by_id.remove(&update.session);
            return None;
        }
        match (self.by_id.get_mut(&update.session), update.wait) {
            (Some(session), None) => session.merge(update),
            (Some(session), Some(_)) if update.number > session.number() => {
                session.renew(update, heartbeat);
            }
            // A later poll has overtaken this one.
            (Some(_), Some(_)) | (None, None) => {}
            (None, Some(_)) => {
                if self.by_id.len() >= self.prune_at {
                    self.prune();
                }
                let session = Session::new(update, heartbeat);
                self.by_id.insert(update.session.clone(), session);
            }
        }
        self.by_id.get_mut(&update.session)
    }

    /// A session whose last poll has this number.
    pub(super) fn at(&mut self, id: &SessionId, number: i64) -> Option<&mut Session> {
        let session = self.by_id.get_mut(id);
        session.filter(|session| session.number() == Some(number))
    }

    /// Forgets the sessions that have been silent for long.
    pub(super) fn prune(&mut self) {
        self.by_id.retain(|_, session| {
            let open = session.poll.wait.unwrap_or_default();
            session.seen_at.elapsed() < open + limits::RELAY_MEMORY
        });
        self.prune_at = 2 * self.by_id.len();
    }
}
