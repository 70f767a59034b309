//! Decides which other nodes get a worker's request at once, and sends it to them. All others get the worker's session
//! with the next *batch*, which this node sends once a second. A session has a *link* to each node that knows it and
//! sends *hints* when it has tasks for it.

use std::collections::HashSet;

use crane_actors::workers::messages::{PollId, UpdateReply, WorkerUpdate};
use crane_actors::workers::relay::Relay;
use crane_core::{NodeName, limits};
use futures_util::future::join_all;

use super::calls::WorkCall;
use super::{Replies, WorkerFrontend};

impl WorkerFrontend {
    /// Forwards a request that is not a poll to the node that its session polls, which knows which nodes need it.
    pub(super) async fn forward(&self, update: &WorkerUpdate) -> Option<(NodeName, UpdateReply)> {
        if update.wait.is_some() || update.is_closing || update.is_anonymous {
            return None;
        }
        let (node, true) = self.service.frontend_of(&update.session)? else {
            return None;
        };
        let call = WorkCall::Forward(Box::new(update.clone()));
        let reply: Option<UpdateReply> = self.call(&node, &call, limits::FORWARD_WAIT).await?;
        Some((node, reply?))
    }

    /// Carries out a forwarded request, and merges the nodes' responses; `None` if its session does not poll this node.
    pub(super) async fn take_forwarded(&self, mut update: WorkerUpdate) -> Option<UpdateReply> {
        let (node, _) = self.service.frontend_of(&update.session)?;
        if node != *self.me() {
            return None;
        }
        let own = self.note(&mut update).await.ok()??;
        let replies = self.spread(&update, own).await.into_iter();
        replies.map(|(_, reply)| reply).reduce(|mut sum, reply| {
            sum.heartbeat = sum.heartbeat.min(reply.heartbeat);
            sum.takes_details &= reply.takes_details;
            sum.takes_overdue &= reply.takes_overdue;
            sum.stop.extend(reply.stop);
            sum.news.extend(reply.news);
            sum
        })
    }

    /// Notes a request at this node, which numbers it if it is a poll.
    pub(super) async fn note(
        &self,
        update: &mut WorkerUpdate,
    ) -> Result<Option<UpdateReply>, crane_store::Error> {
        let is_remembered = self.sessions().by_id.contains_key(&update.session);
        // If the worker polled another node in between, the hints now go there, so drop the outdated session.
        if is_remembered
            && let Some((node, _)) = self.service.frontend_of(&update.session)
            && node != *self.me()
        {
            self.sessions().by_id.remove(&update.session);
        }
        let own = self.service.update(update).await?;
        update.number = own.as_ref().map(|own| own.number);
        Ok(own)
    }

    /// Applies a request that another node broadcast, since it may change the free slots of a poll here.
    pub(super) fn overhear(&self, update: &WorkerUpdate) {
        if update.wait.is_none() {
            self.sessions().note(update, limits::TASK_LEASE);
        }
    }

    /// Sends a request that this node has noted to the nodes that need it now.
    pub(super) async fn spread(&self, update: &WorkerUpdate, own: UpdateReply) -> Replies {
        let calls = self.address(update, &own).into_iter();
        let calls = calls.map(|(node, sent)| async move {
            let poll = sent.relay.as_ref().and(sent.number).map(|number| PollId {
                session: sent.session.clone(),
                number,
            });
            let call = WorkCall::Update(Box::new(sent));
            let reply: Option<Option<UpdateReply>> =
                self.call(&node, &call, limits::UPDATE_WAIT).await;
            let reply = reply.flatten();
            if let Some(poll) = poll {
                self.follow(&poll, &node, reply.as_ref());
            }
            Some((node, reply?))
        });
        let mut replies = vec![(self.me().clone(), own)];
        replies.extend(join_all(calls).await.into_iter().flatten());
        for (owner, reply) in &mut replies {
            let progress = std::mem::take(&mut reply.progress);
            if progress.is_empty() {
                continue;
            }
            if owner != self.me() {
                self.service.publish(&progress);
            }
            let call = WorkCall::Progress(owner.clone(), progress);
            self.call_all(&call, limits::UPDATE_WAIT).await;
        }
        replies
    }

    /// The nodes that get a request at once, each with what it gets.
    fn address(&self, update: &WorkerUpdate, own: &UpdateReply) -> Vec<(NodeName, WorkerUpdate)> {
        let (peers, mut sessions) = (self.peers(), self.sessions());
        if peers.is_empty() {
            sessions.by_id.remove(&update.session);
            return Vec::new();
        }
        let Some(session) = sessions.note(update, own.heartbeat) else {
            return Vec::from_iter(peers.into_iter().map(|node| (node, update.clone())));
        };
        let owners = update.progress.iter().map(|(task, _)| self.owner_of(task));
        let with_progress: HashSet<_> = owners.flatten().collect();
        let is_poll = update.wait.is_some();
        let addressed = peers.into_iter().filter_map(|node| {
            let Some(link) = session.links.get(&node) else {
                // An earlier version ignores `relay`, so it never gets a link, and gets every request.
                let relay = is_poll.then(Relay::default);
                let update = update.clone();
                return Some((node, WorkerUpdate { relay, ..update }));
            };
            // A poll fetches notices with its claim.
            let is_due = link.is_concerned || link.offers.notices && !is_poll;
            (is_due || with_progress.contains(&node)).then(|| {
                let mut sent = session.relay_to(&node, &|shard| self.owner(shard));
                let progress = update.progress.iter();
                let own = progress.filter(|(task, _)| self.owner_of(task).as_ref() == Some(&node));
                sent.progress.extend(own.cloned());
                (node, sent)
            })
        });
        addressed.collect()
    }

    /// Updates a session from a node's response to a relayed poll, and starts sending batches to that node if needed.
    pub(super) fn follow(&self, poll: &PollId, node: &NodeName, reply: Option<&UpdateReply>) {
        let is_overtaken =
            |reply: &&UpdateReply| reply.relay.is_some_and(|relay| relay.is_overtaken);
        let mut sessions = self.sessions();
        if let Some(reply) = reply.filter(is_overtaken) {
            if sessions.at(&poll.session, poll.number).is_some() {
                sessions.by_id.remove(&poll.session);
            }
            drop(sessions);
            self.service.overtake(poll, reply.number);
            return;
        }
        let Some(session) = sessions.by_id.get_mut(&poll.session) else {
            return;
        };
        session.follow(node, reply);
        if session.links.contains_key(node) && sessions.relaying.insert(node.clone()) {
            drop(sessions);
            self.start_relaying(node.clone());
        }
    }

    /// Tells all nodes that the connection of a poll was closed before its answer.
    pub(super) fn cut(&self, poll: &PollId) {
        let mut sessions = self.sessions();
        let known = sessions.by_id.get(&poll.session);
        if known.is_some_and(|session| session.number() > Some(poll.number)) {
            return;
        }
        let mut session = sessions.by_id.remove(&poll.session);
        drop(sessions);
        for node in self.peers() {
            let linked = session.as_mut();
            let call = match linked.filter(|session| session.links.contains_key(&node)) {
                // The node may not have heard of this poll yet.
                Some(session) => {
                    let mut sent = session.relay_to(&node, &|shard| self.owner(shard));
                    sent.relay.get_or_insert_default().is_cut = true;
                    WorkCall::Update(Box::new(sent))
                }
                None => WorkCall::Leave(poll.clone(), true),
            };
            self.notify(node, call);
        }
    }
}
