//! Serves the requests of workers on the node that they poll, their *frontend*. Tasks are queued at the nodes that own
//! their runs, and every node learns of every worker session at most a second late. So a worker may change its frontend
//! at any time, and a task costs the same however many nodes there are.
//!
//! A node that has tasks for a session sends the frontend a *hint*, and the frontend then *claims* them for the poll.
//!
//! ```text
//!   request ──> update ──> the nodes that it concerns   all, if the session is new here
//!               report ──> the runs' owners             returns when the results are durable
//!               claim ───> the nodes that have hinted   in turn; each claim brings the poll along
//!   each second: batch ──> all nodes                    renews leases, and stays open for hints
//! ```
//!
//! A node of an earlier version sends no hints, so it gets every request, and each poll watches it for tasks. A poll
//! without a session treats every node that way.

mod batches;
pub(crate) mod calls;
mod declarations;
mod entries;
mod partitions;
mod polls;
mod proxy;
mod results;
mod sessions;
mod suspects;
mod texts;
mod updates;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crane_actors::workers::assignment::{AssignedTask, ClaimReply};
use crane_actors::workers::messages::{
    Dismissal, StopReason, TaskReport, TaskToken, UpdateReply, WorkerUpdate,
};
use crane_actors::workers::service::TaskService;
use crane_core::{NodeName, limits};
use tokio::time::Instant;

use crate::error::{ErrorKind, RouteError};
use crate::routing::Routing;
use calls::WorkCall;
use polls::OpenPoll;
pub use proxy::ProxyReader;
use sessions::Sessions;

/// Carries out the requests of workers. Cheap to clone.
#[derive(Clone, Debug)]
pub struct WorkerFrontend {
    service: TaskService,
    routing: Routing,
    sessions: Arc<Mutex<Sessions>>,
}

/// The answer to a request of a worker.
#[derive(Debug)]
#[doc(hidden)]
pub struct WorkReply {
    /// Its new tasks.
    pub tasks: Vec<AssignedTask>,
    /// The tasks that it has to stop.
    pub stop: Vec<(TaskToken, StopReason)>,
    /// The tasks whose results do not count.
    pub refused: Vec<TaskToken>,
    /// How often it has to send a request while it holds tasks.
    pub heartbeat: Duration,
    /// Its functions whose records have changed.
    pub news: Vec<TaskToken>,
}

/// The nodes that have noted a request, each with its response.
type Replies = Vec<(NodeName, UpdateReply)>;

impl WorkerFrontend {
    pub(crate) fn new(service: TaskService, routing: Routing) -> Self {
        Self {
            service,
            routing,
            sessions: Arc::default(),
        }
    }

    /// The name of this node.
    pub fn me(&self) -> &NodeName {
        self.routing.cluster().me()
    }

    /// A std mutex: it is never held over an await.
    fn sessions(&self) -> MutexGuard<'_, Sessions> {
        self.sessions.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Carries out a request with its results. A poll is answered early when `stop` resolves.
    ///
    /// # Errors
    /// A result cannot be made durable at the moment, or there are too many sessions. The request is to be repeated.
    #[doc(hidden)]
    pub async fn serve_request(
        &self,
        mut update: WorkerUpdate,
        ends: Vec<(TaskToken, TaskReport)>,
        stop: impl Future<Output = ()>,
    ) -> Result<WorkReply, RouteError> {
        let begun = Instant::now();
        self.check_contact(&update)?;
        let too_many = || {
            RouteError::new(
                ErrorKind::TooMany,
                "too many workers have sessions; try again later",
            )
        };
        let (node, first) = match self.forward(&update).await {
            Some(forwarded) => forwarded,
            None => {
                let own = self.note(&mut update).await?.ok_or_else(too_many)?;
                (self.me().clone(), own)
            }
        };
        let mut poll = OpenPoll::of(self, &update);
        let worked = async {
            let replies = match node == *self.me() {
                true => self.spread(&update, first).await,
                false => vec![(node, first)],
            };
            let heartbeat = heartbeat(&replies);
            // Fails before the lease ends, since a worker that waits for this may send nothing else.
            let refused = self
                .end_tasks(ends, heartbeat * (limits::HEARTBEATS - 1))
                .await?;
            if !update.ending.is_empty()
                && let Some(session) = self.sessions().by_id.get_mut(&update.session)
            {
                session.settle(&update.ending);
            }
            if let Some(poll) = poll.as_mut().filter(|_| !update.is_closing) {
                let until = answer_at(&update, begun, heartbeat);
                poll.wait(&replies, until, stop).await;
            }
            Ok::<_, RouteError>((replies, refused))
        };
        let worked = Box::pin(worked).await;
        let (claimed, later) = poll.map(OpenPoll::answer).unwrap_or_default();
        let (mut replies, refused) = worked?;
        replies.extend(later);
        Ok(self.sum_up(&update, claimed, replies, refused))
    }

    fn sum_up(
        &self,
        update: &WorkerUpdate,
        claimed: ClaimReply,
        replies: Replies,
        refused: Vec<TaskToken>,
    ) -> WorkReply {
        let ClaimReply {
            mut tasks,
            mut stop,
            mut news,
        } = claimed;
        for task in &mut tasks {
            task.takes_details &= replies.iter().all(|(_, reply)| reply.takes_details);
            task.takes_overdue &= replies.iter().all(|(_, reply)| reply.takes_overdue);
        }
        let heartbeat = heartbeat(&replies);
        // Read this node's news again, since the worker may have fetched some of it with entries during the poll.
        news.extend(self.service.news(&update.session));
        for (node, reply) in replies {
            stop.extend(reply.stop);
            news.extend(reply.news.into_iter().filter(|_| node != *self.me()));
        }
        news.sort_unstable();
        news.dedup();
        stop.sort_by(|one, other| one.0.cmp(&other.0));
        stop.dedup();
        WorkReply {
            tasks,
            stop,
            refused,
            heartbeat,
            news,
        }
    }

    /// Ends sessions whose worker is known to be dead, at all nodes that can be reached. The others wait for the lease.
    pub async fn dismiss(&self, dismissal: Dismissal) {
        self.service.dismiss(&dismissal);
        self.call_all(&WorkCall::Dismiss(dismissal), limits::UPDATE_WAIT)
            .await;
    }
}

/// The shortest heartbeat that a node asks for.
fn heartbeat(replies: &Replies) -> Duration {
    let heartbeats = replies.iter().map(|(_, reply)| reply.heartbeat);
    heartbeats.min().unwrap_or_default()
}

/// The time at which a poll returns without tasks, given that its results have just become durable.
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
