//! Sessions whose worker polls another node. That frontend relays their state in batches, or together with a claim,
//! and gets hints when this node has something for them. Nodes send these types as JSON, so they only grow.

use std::ops::BitOrAssign;
use std::pin::pin;
use std::time::Duration;

use crane_core::{NodeName, ShardId};
use crane_store::Error;
use futures_util::future::try_join_all;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep_until};

use super::messages::{Claimed, PollId, SessionId, Taken, UpdateReply, WorkerUpdate};
use super::service::TaskService;

/// Marks a poll whose frontend takes hints. Such a poll may arrive late, several times, or not at all.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Relay {
    /// Milliseconds since the worker's last request.
    #[serde(skip_serializing_if = "is_default")]
    pub age_ms: u64,
    /// The shards whose tasks the update leaves out, in order. The receiver concludes nothing about their tasks, so
    /// it does no harm if the frontend is wrong about an owner.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub elsewhere: Vec<u16>,
    /// How many held tasks that leaves out.
    #[serde(skip_serializing_if = "is_default")]
    pub held_elsewhere: usize,
    /// Whether the connection of the poll was closed before the answer.
    #[serde(skip_serializing_if = "is_default")]
    pub is_cut: bool,
}

impl Relay {
    pub(super) fn omits(&self, shard: ShardId) -> bool {
        self.elsewhere.binary_search(&shard.0).is_ok()
    }
}

/// What a node has for a session, whether or not that has free slots.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Offers {
    /// Tasks of tools.
    #[serde(skip_serializing_if = "is_default")]
    pub tools: bool,
    /// Functions of workflows.
    #[serde(skip_serializing_if = "is_default")]
    pub functions: bool,
    /// Something that needs no slot: a task to stop, news, or the end of the poll.
    #[serde(skip_serializing_if = "is_default")]
    pub notices: bool,
}

impl Offers {
    /// Whether there is nothing.
    pub fn is_empty(self) -> bool {
        self == Self::default()
    }
}

impl BitOrAssign for Offers {
    fn bitor_assign(&mut self, other: Self) {
        self.tools |= other.tools;
        self.functions |= other.functions;
        self.notices |= other.notices;
    }
}

/// A node's response to a [`Relay`]. It promises a hint when it gets something beyond `offers`.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RelayReply {
    /// What it has now.
    #[serde(skip_serializing_if = "is_default")]
    pub offers: Offers,
    /// Whether the session's next request has to reach it at once, since it has a part in the response.
    #[serde(skip_serializing_if = "is_default")]
    pub is_concerned: bool,
    /// Whether the poll has ended at this node.
    #[serde(skip_serializing_if = "is_default")]
    pub is_over: bool,
    /// Whether it knows a poll with a higher number, or one of another frontend with the same.
    #[serde(skip_serializing_if = "is_default")]
    pub is_overtaken: bool,
}

/// What a frontend sends to each other node again and again.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RelayBatch {
    /// The frontend.
    pub from: NodeName,
    /// The sessions that have sent requests since this node last heard of them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub updates: Vec<WorkerUpdate>,
    /// The sessions that cannot act on their last hints at the moment.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub declined: Vec<SessionId>,
    /// How long to wait for hints.
    pub wait: Duration,
}

/// A claim that brings its poll along.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RelayedClaim {
    /// The poll.
    pub update: WorkerUpdate,
    /// What it has taken from other nodes.
    pub taken: Taken,
    /// The most that it takes from this one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub most: Option<Taken>,
}

/// Tells a frontend that a claim for this session would get something.
pub type Hint = (SessionId, Offers);

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl TaskService {
    /// The node that has got the last poll of a session, and whether it relays the session to this one.
    pub fn frontend_of(&self, session: &SessionId) -> Option<(NodeName, bool)> {
        self.0.services.tasks.lock().frontend_of(session)
    }

    /// Ends a poll of this node because another node knows this higher number. The next poll gets one above it.
    pub fn overtake(&self, poll: &PollId, number: i64) {
        let services = &self.0.services;
        let now = services.clock.now();
        services.tasks.lock().overtake(poll, number, now);
    }

    /// Whether runs belong to tenants.
    pub fn has_tenants(&self) -> bool {
        self.0.services.tenants.label().is_some()
    }

    /// Notes a relayed poll and takes what this node has for it; `None` as from [`TaskService::update`].
    ///
    /// # Errors
    /// As [`TaskService::update`].
    pub async fn claim_relayed(
        &self,
        claim: &RelayedClaim,
    ) -> Result<Option<(UpdateReply, Claimed)>, Error> {
        let update = &claim.update;
        let Some((mut reply, number)) = self.update(update).await?.zip(update.number) else {
            return Ok(None);
        };
        if reply.relay.is_some_and(|relay| relay.is_overtaken) {
            return Ok(Some((reply, Claimed::default())));
        }
        let poll = PollId {
            session: update.session.clone(),
            number,
        };
        let claimed = self.claim_at_most(&poll, claim.taken, claim.most).await?;
        let mut queues = self.0.services.tasks.lock();
        reply.relay = queues.relay_reply(update, self.0.services.clock.now());
        Ok(Some((reply, claimed)))
    }

    /// Notes the sessions of a batch, and waits until there are hints for its frontend, or its time is over.
    ///
    /// # Errors
    /// As [`TaskService::update`].
    pub async fn relay(&self, batch: &RelayBatch) -> Result<Vec<Hint>, Error> {
        let (services, until) = (&self.0.services, Instant::now() + batch.wait);
        let (outbox, wanted) = services.tasks.lock().outbox(&batch.from);
        let reader = outbox.begin_reading();
        let notes = Vec::from_iter(batch.updates.iter().map(|update| self.note_late(update)));
        let noted = try_join_all(notes).await?;
        let mut hints = Vec::from_iter(noted.into_iter().flatten());
        services.tasks.lock().decline(&batch.declined);
        loop {
            let mut filled = pin!(outbox.filled.notified());
            filled.as_mut().enable();
            services.tasks.lock().distribute(services.clock.now());
            let Some(more) = outbox.read(reader) else {
                return Ok(hints);
            };
            hints.extend(more);
            if !hints.is_empty() {
                return Ok(hints);
            }
            tokio::select! {
                () = filled => {}
                () = wanted.notified() => {}
                () = sleep_until(until) => return Ok(hints),
            }
        }
    }

    /// Notes one session of a batch. Whatever a hint cannot say, the frontend learns from the claim that follows it.
    async fn note_late(&self, update: &WorkerUpdate) -> Result<Option<Hint>, Error> {
        let services = &self.0.services;
        let now = services.clock.now();
        // The batch may have been on its way when the session ended.
        if services.tasks.lock().has_ended(&update.session, now) {
            return Ok(None);
        }
        let relay = self.update(update).await?.and_then(|reply| reply.relay);
        let mut offers = relay.unwrap_or_default().offers;
        offers.notices |= relay.is_none_or(|relay| relay.is_concerned || relay.is_overtaken);
        Ok((!offers.is_empty()).then(|| (update.session.clone(), offers)))
    }
}
