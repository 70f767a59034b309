//! Sends a request to the node that has its run, and tries again as [`Attempts`] decides.
//!
//! It knows neither HTTP nor actors: it works on a [`ClusterView`], which also sends to other nodes,
//! and a [`Responder`], which answers for this node.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use crane_cluster::gateway::CallError;
use crane_cluster::gateway::envelope::{self, Reply};
use crane_core::{NodeName, RunId, limits};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::Instant;

use crate::attempts::{Attempts, Failure, Next, RetryBudget, Undelivered};
use crate::cluster_view::{ClusterView, Place};
use crate::protocol::{Request, Response, Unanswered};
use crate::responder::Responder;
use crate::{relay, wire};

/// Sends requests about runs to the nodes that have them.
#[derive(Debug)]
pub(crate) struct Forwarder {
    cluster: Arc<dyn ClusterView>,
    /// A permit for each request that may wait.
    waiting: Semaphore,
    /// A counter that gives requests different jitter, and spreads them over the relay nodes.
    salt: AtomicU64,
}

/// A response, and how it came.
#[derive(Debug)]
pub(crate) struct Delivered {
    pub(crate) response: Response,
    /// Whether an earlier attempt may have been carried out without a response.
    pub(crate) again: bool,
}

impl Forwarder {
    pub(crate) fn new(cluster: Arc<dyn ClusterView>) -> Self {
        Self {
            cluster,
            waiting: Semaphore::new(limits::MOVING_REQUESTS),
            salt: AtomicU64::new(0),
        }
    }

    pub(crate) fn cluster(&self) -> &Arc<dyn ClusterView> {
        &self.cluster
    }

    /// Sends `request` about `run` to the owner of its shard and returns the response. `local` answers
    /// where that is this node.
    pub(crate) async fn forward(
        &self,
        local: &dyn Responder,
        (run, request): (RunId, &Request),
        budget: RetryBudget,
    ) -> Result<Delivered, Undelivered> {
        let start = Instant::now();
        let salt = self.salt.fetch_add(1, Ordering::Relaxed);
        let mut attempts = Attempts::new(run, salt, budget, request.may_be_repeated());
        let mut permit = None;
        let mut turn = salt;
        loop {
            let place = self.cluster.place(run.shard());
            let tried = match &place {
                Place::Local(_) => {
                    let response = local.respond(run, request, self.cluster.me()).await;
                    response.map_err(Failure::from)
                }
                Place::Remote { node, epoch } => {
                    let mut message = wire::encode(run, request);
                    message.epoch = *epoch;
                    message.deadline = attempts.call(start.elapsed(), request.wait());
                    message.hops = attempts.hops();
                    self.send(node, run, &message, turn).await
                }
                Place::Unowned => Err(Failure::NotHere),
            };
            let mut failure = match tried {
                Ok(response) => {
                    let again = attempts.was_unknown();
                    return Ok(Delivered { response, again });
                }
                Err(failure) => failure,
            };
            turn = turn.wrapping_add(1);
            if failure == Failure::NotHere && self.cluster.place(run.shard()) != place {
                failure = Failure::Redirected;
            }
            match attempts.after(failure, start.elapsed()) {
                Next::Again => {}
                Next::Pause(length) => {
                    if budget.counted && permit.is_none() {
                        permit = Some(self.wait_among_others()?);
                    }
                    attempts.paused(self.pause(run, &place, length).await);
                }
                Next::GiveUp(why) => return Err(why),
            }
        }
    }

    fn wait_among_others(&self) -> Result<SemaphorePermit<'_>, Undelivered> {
        self.waiting.try_acquire().map_err(|_| Undelivered::Crowded)
    }

    async fn send(
        &self,
        node: &NodeName,
        run: RunId,
        message: &envelope::Request,
        turn: u64,
    ) -> Result<Response, Failure> {
        let reply = relay::call(&*self.cluster, node, message, turn).await;
        if let Ok(Reply::NotOwner { owner, epoch }) = &reply {
            self.cluster.learn(run.shard(), owner.clone(), *epoch);
        }
        let response = wire::decode_response(body_of(node, reply)?);
        response.map_err(|error| {
            Failure::NotUnderstood(format!("the response of node {node}: {error}"))
        })
    }

    /// Waits until the run's owner changes or `length` has passed, and returns how long it waited.
    async fn pause(&self, run: RunId, place: &Place, length: Duration) -> Duration {
        let start = Instant::now();
        let mut changed = self.cluster.changed();
        self.cluster.refresh();
        let moves = async {
            while self.cluster.place(run.shard()) == *place && changed.changed().await.is_ok() {}
            if self.cluster.place(run.shard()) == *place {
                // The cluster is going down: only time passes now.
                std::future::pending::<()>().await;
            }
        };
        // The next attempt finds out whether it has moved.
        let _ = tokio::time::timeout(length, moves).await;
        start.elapsed()
    }
}

impl From<Unanswered> for Failure {
    fn from(why: Unanswered) -> Self {
        match why {
            Unanswered::NotOwner => Self::NotHere,
            Unanswered::Unknown => Self::Unknown,
        }
    }
}

/// The body of the reply that a call to `node` has returned.
fn body_of(node: &NodeName, reply: Result<Reply, CallError>) -> Result<Vec<u8>, Failure> {
    match reply.map_err(|error| failure_of(&error))? {
        Reply::Done(bytes) => Ok(bytes),
        Reply::NotOwner { .. } => Err(Failure::NotHere),
        Reply::Busy { retry_after } => Err(Failure::Busy(retry_after)),
        Reply::Expired => Err(Failure::Unknown),
        Reply::NotUnderstood(text) => Err(Failure::NotUnderstood(format!("node {node}: {text}"))),
        Reply::Failed(text) => {
            tracing::warn!(%node, text, "another node has failed to answer");
            Err(Failure::Unknown)
        }
    }
}

/// The meaning of a call without a reply.
fn failure_of(error: &CallError) -> Failure {
    match error {
        CallError::NotConnected(_) => Failure::Unreachable,
        CallError::Busy(_) => Failure::Busy(Duration::ZERO),
        CallError::Expired(_) | CallError::Lost(_) | CallError::GivenUp(_) => Failure::Unknown,
        CallError::TooLarge(_) | CallError::NotUnderstood(..) => {
            Failure::NotUnderstood(error.to_string())
        }
    }
}
