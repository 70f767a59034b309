//! Serves workers that poll another node. That node, the worker's *frontend*, relays the worker's session and its
//! requests for tasks (*claims*) to this node, which responds with tasks, or with *hints* that it has work.

use std::pin::pin;

use crane_core::NodeName;
use crane_store::Error;
use futures_util::future::try_join_all;
use tokio::time::{Instant, sleep_until};

use super::service::TaskService;
use crate::tasks::assignment::ClaimReply;
use crate::tasks::messages::{PollId, SessionId, UpdateReply, WorkerUpdate};
use crate::tasks::relay::{Hint, RelayBatch, RelayedClaim};

impl TaskService {
    /// The node that received a session's last poll, and whether it relays the session to this node.
    pub fn frontend_of(&self, session: &SessionId) -> Option<(NodeName, bool)> {
        self.0.services.tasks.lock().frontend_of(session)
    }

    /// Ends a poll on this node because another node already knows a poll of the same session with the higher `number`.
    /// The session's next poll gets a number above that one.
    pub fn overtake(&self, poll: &PollId, number: i64) {
        let services = &self.0.services;
        let now = services.clock.now();
        services.tasks.lock().overtake(poll, number, now);
    }

    /// Whether runs belong to tenants.
    pub fn has_tenants(&self) -> bool {
        self.0.services.tenants.label().is_some()
    }

    /// Applies a relayed poll, and takes the tasks that this node has for it. Returns `None` in the same case as
    /// [`TaskService::update`].
    ///
    /// # Errors
    /// As [`TaskService::update`].
    #[doc(hidden)]
    pub async fn claim_relayed_tasks(
        &self,
        claim: &RelayedClaim,
    ) -> Result<Option<(UpdateReply, ClaimReply)>, Error> {
        let update = &claim.update;
        let Some((mut reply, number)) = self.update(update).await?.zip(update.number) else {
            return Ok(None);
        };
        if reply.relay.is_some_and(|relay| relay.is_overtaken) {
            return Ok(Some((reply, ClaimReply::default())));
        }
        let poll = PollId {
            session: update.session.clone(),
            number,
        };
        let claimed = self.claim_tasks(&poll, claim.taken, claim.most).await?;
        let mut queues = self.0.services.tasks.lock();
        reply.relay = queues.relay_reply(update, self.0.services.clock.now());
        Ok(Some((reply, claimed)))
    }

    /// Applies the session updates that a frontend has sent in a batch. It then waits until there are hints for that
    /// frontend, or until `batch.wait` has passed.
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

    /// Applies one session's update from a batch, and returns a hint if this node has something for that session. A
    /// hint has no details; the frontend gets those with the claim that follows it.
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
