//! The node that a worker asks. It keeps nothing between requests: the owners of runs have the tasks, and every node
//! knows every session. So a worker may change its frontend at any time.
//!
//! ```text
//!   request ──> update ──> all nodes          renews leases, ends the older poll
//!               report ─> the runs' owners   returns when the results are durable
//!               watch ──> all nodes          the first that has something offers it
//!               claim ──> that node          as many tasks as there are free slots
//! ```

pub(crate) mod calls;
mod declarations;
mod entries;
mod proxy;
mod results;
mod texts;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use crane_actors::workers::messages::{
    Claimed, Dismissal, GivenTask, PollId, StopReason, TaskEnd, TaskToken, UpdateReply,
    WorkerUpdate,
};
use crane_actors::workers::service::TaskService;
use crane_core::{NodeName, limits};
use futures_util::StreamExt as _;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use tokio::time::{Instant, sleep, sleep_until};

use crate::error::{ErrorKind, RouteError};
use crate::routing::Routing;
use calls::WorkCall;
pub use proxy::ProxyReader;

/// Carries out the requests of workers. Cheap to clone.
#[derive(Clone, Debug)]
pub struct WorkerFrontend {
    service: TaskService,
    routing: Routing,
    /// Lets the nodes take turns in being asked first.
    turn: Arc<AtomicUsize>,
}

/// The answer to a request of a worker.
#[derive(Debug)]
pub struct Worked {
    /// Its new tasks.
    pub tasks: Vec<GivenTask>,
    /// The tasks that it has to stop.
    pub stop: Vec<(TaskToken, StopReason)>,
    /// The tasks whose results do not count.
    pub refused: Vec<TaskToken>,
    /// How often it has to send a request while it holds tasks.
    pub heartbeat: Duration,
    /// Its functions whose records have changed.
    pub news: Vec<TaskToken>,
}

/// An open poll. If it is dropped before its answer, its connection was closed.
struct OpenPoll<'a> {
    frontend: &'a WorkerFrontend,
    id: PollId,
    is_anonymous: bool,
    is_answered: bool,
}

impl Drop for OpenPoll<'_> {
    fn drop(&mut self) {
        self.frontend.service.leave(&self.id, !self.is_answered);
        // Otherwise the next poll follows at once.
        if self.is_anonymous || !self.is_answered {
            self.frontend
                .notify(WorkCall::Leave(self.id.clone(), !self.is_answered));
        }
    }
}

/// The nodes that have noted a request, each with its response; this one first.
type Replies = Vec<(NodeName, UpdateReply)>;

impl WorkerFrontend {
    pub(crate) fn new(service: TaskService, routing: Routing) -> Self {
        Self {
            service,
            routing,
            turn: Arc::default(),
        }
    }

    /// The name of this node.
    pub fn me(&self) -> &NodeName {
        self.routing.cluster().me()
    }

    /// Carries out a request with its results. A poll is answered early when `stop` resolves.
    ///
    /// # Errors
    /// A result cannot be made durable at the moment, or there are too many sessions. The request is to be repeated.
    pub async fn work(
        &self,
        mut update: WorkerUpdate,
        ends: Vec<(TaskToken, TaskEnd)>,
        stop: impl Future<Output = ()>,
    ) -> Result<Worked, RouteError> {
        let begun = Instant::now();
        let too_many = || {
            RouteError::new(
                ErrorKind::TooMany,
                "too many workers have sessions; try again later",
            )
        };
        let own = self.service.update(&update).await?.ok_or_else(too_many)?;
        update.number = Some(own.number);
        let mut poll = update.wait.map(|_| OpenPoll {
            frontend: self,
            id: PollId {
                session: update.session.clone(),
                number: own.number,
            },
            is_anonymous: update.is_anonymous,
            is_answered: false,
        });
        let id = poll.as_ref().map(|poll| &poll.id);
        let worked = async {
            let mut replies = self.update_peers(&update, own).await;
            let heartbeats = replies.iter().map(|(_, reply)| reply.heartbeat);
            let heartbeat = heartbeats.min().unwrap_or_default();
            // Fails before the lease ends, since a worker that waits for this may send nothing else.
            let refused = self
                .report(ends, heartbeat * (limits::HEARTBEATS - 1))
                .await?;
            let mut claimed = Claimed::default();
            if let Some(id) = id.filter(|_| !update.is_closing) {
                claimed = self
                    .ask(id, &replies, answer_at(&update, begun, heartbeat), stop)
                    .await;
            }
            let Claimed {
                mut tasks,
                mut stop,
                news,
            } = claimed;
            if replies.iter().any(|(_, reply)| !reply.takes_details) {
                tasks.iter_mut().for_each(|task| task.takes_details = false);
            }
            let news = self.news(&update, &mut replies, news);
            stop.extend(
                replies
                    .iter_mut()
                    .flat_map(|(_, reply)| std::mem::take(&mut reply.stop)),
            );
            stop.sort_by(|one, other| one.0.cmp(&other.0));
            stop.dedup();
            Ok(Worked {
                tasks,
                stop,
                refused,
                heartbeat,
                news,
            })
        };
        let worked = Box::pin(worked).await;
        if let Some(poll) = &mut poll {
            poll.is_answered = true;
        }
        worked
    }

    /// Ends sessions whose worker is known to be dead, at all nodes that can be reached. The others wait for the lease.
    pub async fn dismiss(&self, dismissal: Dismissal) {
        self.service.dismiss(&dismissal);
        self.call_all(&WorkCall::Dismiss(dismissal), limits::UPDATE_WAIT)
            .await;
    }

    /// All news for a worker. That of this node is read anew, since entries may have fetched some during the poll.
    fn news(
        &self,
        update: &WorkerUpdate,
        replies: &mut Replies,
        mut news: Vec<TaskToken>,
    ) -> Vec<TaskToken> {
        news.extend(self.service.news(&update.session));
        for (_, reply) in replies.iter_mut().skip(1) {
            news.append(&mut reply.news);
        }
        news.sort_unstable();
        news.dedup();
        news
    }

    async fn update_peers(&self, update: &WorkerUpdate, own: UpdateReply) -> Replies {
        let mut replies = vec![(self.me().clone(), own)];
        let peers = self.peers();
        if peers.is_empty() {
            return replies;
        }
        let call = &WorkCall::Update(Box::new(update.clone()));
        let calls = peers.into_iter().map(|node| async move {
            let reply: Option<UpdateReply> = self.call(&node, call, limits::UPDATE_WAIT).await?;
            Some((node, reply?))
        });
        replies.extend(join_all(calls).await.into_iter().flatten());
        for (owner, reply) in replies
            .iter_mut()
            .filter(|(_, reply)| !reply.progress.is_empty())
        {
            if owner != self.me() {
                self.service.publish(&reply.progress);
            }
            let progress = std::mem::take(&mut reply.progress);
            self.call_all(
                &WorkCall::Progress(owner.clone(), progress),
                limits::UPDATE_WAIT,
            )
            .await;
        }
        replies
    }

    /// Waits for tasks of any node.
    async fn ask(
        &self,
        id: &PollId,
        replies: &Replies,
        until: Instant,
        stop: impl Future<Output = ()>,
    ) -> Claimed {
        let mut claimed = Claimed::default();
        let (last, first) =
            replies.split_at(self.turn.fetch_add(1, Ordering::Relaxed) % replies.len());
        let mut is_over = false;
        for (node, reply) in first.iter().chain(last) {
            if reply.has_offer || node == self.me() {
                is_over |= self.claim(node, id, &mut claimed).await;
            }
        }
        let mut watches = FuturesUnordered::new();
        watches.extend(replies.iter().map(|(node, _)| self.watch(node, id, until)));
        let mut ended = std::pin::pin!(async {
            tokio::select! {
                () = sleep_until(until) => {}
                () = stop => {}
                () = self.joined(replies) => {}
            }
        });
        while !is_over {
            tokio::select! {
                biased;
                () = &mut ended => break,
                Some((node, has_offer)) = watches.next() => {
                    is_over = !has_offer || self.claim(node, id, &mut claimed).await;
                    watches.push(self.watch(node, id, until));
                }
            }
        }
        claimed
    }

    /// Resolves when there is a node that does not know the poll. The next poll reaches it.
    async fn joined(&self, replies: &Replies) {
        loop {
            sleep(limits::UPDATE_WAIT).await;
            if !self
                .peers()
                .iter()
                .all(|peer| replies.iter().any(|(node, _)| node == peer))
            {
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
            // Not at once, or a node that keeps failing would make the worker ask without a pause.
            sleep(limits::UPDATE_WAIT).await;
        }
        (node, has_offer)
    }

    /// Adds what a node has. Returns whether to answer now; also when the node's response was lost, so that the next
    /// poll gets its tasks again.
    async fn claim(&self, node: &NodeName, id: &PollId, claimed: &mut Claimed) -> bool {
        let taken = claimed.taken();
        let more: Option<Claimed> = if node == self.me() {
            self.service.claim_beside(id, taken).await.ok()
        } else {
            let call = match taken.functions {
                0 => WorkCall::Claim(id.clone(), taken.tools),
                _ => WorkCall::ClaimBeside(id.clone(), taken),
            };
            self.call(node, &call, 2 * limits::UPDATE_WAIT).await
        };
        let Some(more) = more else { return true };
        claimed.tasks.extend(more.tasks);
        claimed.stop.extend(more.stop);
        claimed.news.extend(more.news);
        !claimed.tasks.is_empty() || !claimed.stop.is_empty() || !claimed.news.is_empty()
    }
}

/// When a poll whose results are durable now is answered without tasks.
fn answer_at(update: &WorkerUpdate, begun: Instant, heartbeat: Duration) -> Instant {
    let until = begun + update.wait.unwrap_or_default();
    let holds = !update.is_anonymous
        && update
            .holding
            .as_ref()
            .is_some_and(|holding| !holding.is_empty());
    if !update.ending.is_empty() {
        until.min(Instant::now() + limits::RESULT_WAIT)
    } else if holds {
        // An open connection does not show that the worker lives; its next poll does.
        until.min(begun + heartbeat)
    } else {
        until
    }
}
