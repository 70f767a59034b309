//! Fills a worker's long poll with tasks from all nodes. The poll *claims* tasks from the nodes that have some, in
//! round-robin order, and waits in between. A *linked* node sends a *hint* when it has tasks. This node, and those that
//! responded without promising hints, are *watched* with a call that waits for tasks.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::pin::pin;

use crane_actors::workers::assignment::ClaimReply;
use crane_actors::workers::messages::{PollId, Taken, UpdateReply, WorkerUpdate};
use crane_actors::workers::relay::{Offers, RelayedClaim};
use crane_core::{NodeName, limits};
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::time::{Instant, sleep, sleep_until};

use super::calls::WorkCall;
use super::{Replies, WorkerFrontend, sessions};

/// An open poll. If it is dropped before its answer, its connection was closed.
pub(super) struct OpenPoll<'a> {
    frontend: &'a WorkerFrontend,
    update: &'a WorkerUpdate,
    id: PollId,
    claimed: ClaimReply,
    /// The responses to its relayed claims.
    replies: Replies,
    is_answered: bool,
}

impl Drop for OpenPoll<'_> {
    fn drop(&mut self) {
        let frontend = self.frontend;
        frontend.service.leave(&self.id, !self.is_answered);
        if !self.is_answered {
            frontend.cut(&self.id);
        } else if self.update.is_anonymous {
            // A worker with a session needs no such message, since its next poll follows at once.
            for node in frontend.peers() {
                frontend.notify(node, WorkCall::Leave(self.id.clone(), false));
            }
        }
    }
}

impl<'a> OpenPoll<'a> {
    /// The poll of a request that this node has noted, if it is one.
    pub(super) fn of(frontend: &'a WorkerFrontend, update: &'a WorkerUpdate) -> Option<Self> {
        let id = PollId {
            number: update.wait.and(update.number)?,
            session: update.session.clone(),
        };
        Some(Self {
            frontend,
            update,
            id,
            claimed: ClaimReply::default(),
            replies: Vec::new(),
            is_answered: false,
        })
    }

    /// Ends the poll, and returns what it has got.
    pub(super) fn answer(mut self) -> (ClaimReply, Replies) {
        self.is_answered = true;
        let taken = self.claimed.taken();
        self.with_session(|session| session.answer(taken));
        let replies = std::mem::take(&mut self.replies);
        (std::mem::take(&mut self.claimed), replies)
    }

    fn with_session<T>(&self, with: impl FnOnce(&mut sessions::Session) -> T) -> Option<T> {
        let mut sessions = self.frontend.sessions();
        sessions.at(&self.id.session, self.id.number).map(with)
    }

    /// Waits for tasks from any node. This node, and the nodes that responded without promising hints, are watched.
    pub(super) async fn wait(
        &mut self,
        replies: &Replies,
        until: Instant,
        stop: impl Future<Output = ()>,
    ) {
        let (frontend, id) = (self.frontend, self.id.clone());
        let watched = Vec::from_iter(replies.iter().filter(|(_, reply)| reply.relay.is_none()));
        let ready = watched
            .iter()
            .filter(|(node, reply)| reply.has_offer || node == frontend.me());
        let ready = ready.map(|(node, _)| node.clone()).collect();
        if self.claim_in_turn(ready).await {
            return;
        }
        let changed = self.with_session(|session| session.changed.clone());
        let changed = changed.unwrap_or_default();
        let mut watches = FuturesUnordered::new();
        watches.extend(
            watched
                .iter()
                .map(|(node, _)| frontend.watch(node, &id, until)),
        );
        let mut ended = pin!(async {
            tokio::select! {
                () = sleep_until(until) => {}
                () = stop => {}
                () = frontend.joined(&id, &watched) => {}
            }
        });
        let mut rounds = 0;
        while rounds < limits::EMPTY_CLAIMS {
            let is_over = tokio::select! {
                biased;
                () = &mut ended => true,
                Some((node, has_offer)) = watches.next() => {
                    watches.push(frontend.watch(node, &id, until));
                    !has_offer || self.claim_in_turn(vec![node.clone()]).await
                }
                () = changed.notified() => {
                    let before = self.replies.len();
                    let is_over = self.claim_in_turn(Vec::new()).await;
                    rounds += usize::from(self.replies.len() > before);
                    is_over
                }
            };
            if is_over {
                return;
            }
        }
    }

    /// Claims from these watched nodes, and from those that have hinted at something. Returns whether to answer now.
    async fn claim_in_turn(&mut self, watched: Vec<NodeName>) -> bool {
        let mut nodes = Vec::from_iter(watched.into_iter().map(|node| (node, false)));
        let hinted = self.with_session(|session| {
            let links = session.links.iter();
            let wanted = links.filter(|(_, link)| session.wants(link.offers, Taken::default()));
            Vec::from_iter(wanted.map(|(node, _)| (node.clone(), true)))
        });
        nodes.extend(hinted.into_iter().flatten());
        let kind = (nodes.len() > 1).then(|| self.take_turn(&mut nodes));
        let mut is_over = false;
        for (position, (node, is_linked)) in nodes.iter().enumerate() {
            let (before, most) = (self.claimed.tasks.len(), self.share(nodes.len() - position));
            is_over |= match is_linked {
                true => self.claim_relayed(node, most).await,
                false => self.claim(node, most).await,
            };
            if let Some(kind) = kind.filter(|_| self.claimed.tasks.len() > before) {
                self.frontend.sessions().turns.insert(kind, node.clone());
            }
        }
        let claimed = &self.claimed;
        is_over || !claimed.tasks.is_empty() || !claimed.stop.is_empty() || !claimed.news.is_empty()
    }

    /// Puts the nodes into round-robin order, and returns the kind of worker that shares this rotation. Workers with
    /// other tools rotate separately, or two of them that alternate would each meet only every other node.
    fn take_turn(&self, nodes: &mut [(NodeName, bool)]) -> u8 {
        let mut hasher = DefaultHasher::new();
        for served in self.update.tools.iter().flatten() {
            served.name.hash(&mut hasher);
        }
        self.update.group.hash(&mut hasher);
        let [kind, ..] = hasher.finish().to_le_bytes();
        nodes.sort_unstable();
        let mut sessions = self.frontend.sessions();
        let last = sessions.turns.get(&kind);
        let served = nodes.partition_point(|(node, _)| Some(node) <= last);
        nodes.rotate_left(served);
        if let Some((first, _)) = nodes.first() {
            sessions.turns.insert(kind, first.clone());
        }
        kind
    }

    /// With tenants, the share of the free slots that the next of `nodes` nodes may fill. Each node is fair only among
    /// its own tenants, so one that filled all slots would keep those of the others waiting.
    fn share(&self, nodes: usize) -> Option<Taken> {
        if nodes < 2 || !self.frontend.service.has_tenants() {
            return None;
        }
        let taken = self.claimed.taken();
        let room = self.with_session(|session| session.room(taken));
        let room = room.unwrap_or_else(|| sessions::room(self.update, taken));
        Some(Taken {
            tools: room.tools.div_ceil(nodes),
            functions: room.functions.div_ceil(nodes),
        })
    }

    /// Claims tasks from a watched node. Returns whether its response was lost; the next poll then gets those tasks
    /// again.
    async fn claim(&mut self, node: &NodeName, most: Option<Taken>) -> bool {
        let (frontend, id, taken) = (self.frontend, &self.id, self.claimed.taken());
        let more: Option<ClaimReply> = if node == frontend.me() {
            frontend.service.claim_tasks(id, taken, most).await.ok()
        } else {
            let call = match taken.functions {
                0 => WorkCall::Claim(id.clone(), taken.tools),
                _ => WorkCall::ClaimBeside(id.clone(), taken),
            };
            frontend.call(node, &call, 2 * limits::UPDATE_WAIT).await
        };
        more.map(|more| self.add(node, more)).is_none()
    }

    /// Claims tasks from a node that has hinted that it has some. Returns whether the poll has ended at that node, or
    /// the node's response was lost.
    async fn claim_relayed(&mut self, node: &NodeName, most: Option<Taken>) -> bool {
        let (frontend, taken) = (self.frontend, self.claimed.taken());
        let update = self.with_session(|session| {
            if !session.wants(session.links.get(node)?.offers, taken) {
                return None;
            }
            // The response and later hints say what is left.
            session.links.get_mut(node)?.offers = Offers::default();
            Some(session.relay_to(node, &|shard| frontend.owner(shard)))
        });
        let Some(mut update) = update.flatten() else {
            return false;
        };
        // The node has known the code version since the link was made, and each batch repeats it.
        update.code_version = None;
        let call = WorkCall::Take(Box::new(RelayedClaim {
            update,
            taken,
            most,
        }));
        let response: Option<Option<(UpdateReply, ClaimReply)>> =
            frontend.call(node, &call, 2 * limits::UPDATE_WAIT).await;
        let Some((reply, more)) = response.flatten() else {
            frontend.follow(&self.id, node, None);
            return true;
        };
        frontend.follow(&self.id, node, Some(&reply));
        let is_over = reply.relay.is_none_or(|relay| relay.is_over);
        self.replies.push((node.clone(), reply));
        self.add(node, more);
        is_over
    }

    fn add(&mut self, node: &NodeName, mut more: ClaimReply) {
        if !more.tasks.is_empty() {
            // A run's new owner may not know that the previous owner gave out a task, so drop those that the worker
            // has.
            let mut new = BTreeSet::from_iter(more.tasks.iter().map(|task| task.task.clone()));
            let taken = self.claimed.tasks.iter().map(|task| &task.task);
            for held in self.update.holding.iter().flatten().chain(taken) {
                new.remove(held);
            }
            more.tasks.retain(|task| new.contains(&task.task));
            let tasks = more.tasks.iter();
            let given = tasks.map(|task| (node.clone(), task.task.clone()));
            self.with_session(|session| session.given.extend(given));
        }
        self.claimed.tasks.extend(more.tasks);
        self.claimed.stop.extend(more.stop);
        self.claimed.news.extend(more.news);
    }
}

impl WorkerFrontend {
    /// Resolves when there is a node that is neither linked nor watched. The next poll reaches it.
    async fn joined(&self, id: &PollId, watched: &[&(NodeName, UpdateReply)]) {
        loop {
            sleep(limits::UPDATE_WAIT).await;
            let (peers, mut sessions) = (self.peers(), self.sessions());
            let links = sessions
                .at(&id.session, id.number)
                .map(|session| &session.links);
            let knows = |peer: &NodeName| {
                links.is_some_and(|links| links.contains_key(peer))
                    || watched.iter().any(|(node, _)| node == peer)
            };
            if !peers.iter().all(knows) {
                return;
            }
        }
    }

    /// Waits until a node has something; false if the poll has to end.
    async fn watch<'a>(
        &self,
        node: &'a NodeName,
        id: &PollId,
        until: Instant,
    ) -> (&'a NodeName, bool) {
        if node == self.me() {
            return (node, self.service.watch(id).await);
        }
        let wait = until.saturating_duration_since(Instant::now());
        let call = WorkCall::Watch(id.clone(), wait);
        let has_offer = self.call(node, &call, wait + limits::UPDATE_WAIT).await == Some(true);
        if !has_offer {
            // Pause first, or a node that keeps failing would make the worker poll in a tight loop.
            sleep(limits::UPDATE_WAIT).await;
        }
        (node, has_offer)
    }
}
