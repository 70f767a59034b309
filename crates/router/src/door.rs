//! The node that a worker asks. It keeps nothing between requests: the owners of runs have the tasks, and every node
//! knows every session. So a worker may change its door at any time.
//!
//! ```text
//!   request ──> visit ──> all nodes          renews leases, ends the older question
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

use crane_actors::workers::desk::Desk;
use crane_actors::workers::messages::{
    Claimed, Dismissal, GivenTask, QuestionId, StopReason, TaskEnd, TaskToken, Visit, Visited,
};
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
pub struct Door {
    desk: Desk,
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

/// An open question. If it is dropped before its answer, its connection was closed.
struct Question<'a> {
    door: &'a Door,
    id: QuestionId,
    is_anonymous: bool,
    is_answered: bool,
}

impl Drop for Question<'_> {
    fn drop(&mut self) {
        self.door.desk.leave(&self.id, !self.is_answered);
        // Otherwise the next question follows at once.
        if self.is_anonymous || !self.is_answered {
            self.door
                .notify(WorkCall::Leave(self.id.clone(), !self.is_answered));
        }
    }
}

/// The nodes that have noted a request, each with its response; this one first.
type Visits = Vec<(NodeName, Visited)>;

impl Door {
    pub(crate) fn new(desk: Desk, routing: Routing) -> Self {
        Self {
            desk,
            routing,
            turn: Arc::default(),
        }
    }

    /// The name of this node.
    pub fn me(&self) -> &NodeName {
        self.routing.cluster().me()
    }

    /// Carries out a request with its results. A question is answered early when `stop` resolves.
    ///
    /// # Errors
    /// A result cannot be made durable at the moment, or there are too many sessions. The request is to be repeated.
    pub async fn work(
        &self,
        mut visit: Visit,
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
        let own = self.desk.visit(&visit).await?.ok_or_else(too_many)?;
        visit.number = Some(own.number);
        let mut question = visit.wait.map(|_| Question {
            door: self,
            id: QuestionId {
                session: visit.session.clone(),
                number: own.number,
            },
            is_anonymous: visit.is_anonymous,
            is_answered: false,
        });
        let id = question.as_ref().map(|question| &question.id);
        let worked = async {
            let mut visits = self.visit_peers(&visit, own).await;
            let heartbeats = visits.iter().map(|(_, visited)| visited.heartbeat);
            let heartbeat = heartbeats.min().unwrap_or_default();
            // Fails before the lease ends, since a worker that waits for this may send nothing else.
            let refused = self
                .report(ends, heartbeat * (limits::HEARTBEATS - 1))
                .await?;
            let mut claimed = Claimed::default();
            if let Some(id) = id.filter(|_| !visit.is_closing) {
                claimed = self
                    .ask(id, &visits, answer_at(&visit, begun, heartbeat), stop)
                    .await;
            }
            let Claimed {
                mut tasks,
                mut stop,
                news,
            } = claimed;
            if visits.iter().any(|(_, visited)| !visited.takes_details) {
                tasks.iter_mut().for_each(|task| task.takes_details = false);
            }
            let news = self.news(&visit, &mut visits, news);
            stop.extend(
                visits
                    .iter_mut()
                    .flat_map(|(_, visited)| std::mem::take(&mut visited.stop)),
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
        if let Some(question) = &mut question {
            question.is_answered = true;
        }
        worked
    }

    /// Ends sessions whose worker is known to be dead, at all nodes that can be reached. The others wait for the lease.
    pub async fn dismiss(&self, dismissal: Dismissal) {
        self.desk.dismiss(&dismissal);
        self.call_all(&WorkCall::Dismiss(dismissal), limits::VISIT_WAIT)
            .await;
    }

    /// All news for a worker. That of this node is read anew, since entries may have fetched some during the question.
    fn news(&self, visit: &Visit, visits: &mut Visits, mut news: Vec<TaskToken>) -> Vec<TaskToken> {
        news.extend(self.desk.news(&visit.session));
        for (_, visited) in visits.iter_mut().skip(1) {
            news.append(&mut visited.news);
        }
        news.sort_unstable();
        news.dedup();
        news
    }

    async fn visit_peers(&self, visit: &Visit, own: Visited) -> Visits {
        let mut visits = vec![(self.me().clone(), own)];
        let peers = self.peers();
        if peers.is_empty() {
            return visits;
        }
        let call = &WorkCall::Visit(Box::new(visit.clone()));
        let calls = peers.into_iter().map(|node| async move {
            let visited: Option<Visited> = self.call(&node, call, limits::VISIT_WAIT).await?;
            Some((node, visited?))
        });
        visits.extend(join_all(calls).await.into_iter().flatten());
        for (owner, visited) in visits
            .iter_mut()
            .filter(|(_, visited)| !visited.progress.is_empty())
        {
            if owner != self.me() {
                self.desk.publish(&visited.progress);
            }
            let progress = std::mem::take(&mut visited.progress);
            self.call_all(
                &WorkCall::Progress(owner.clone(), progress),
                limits::VISIT_WAIT,
            )
            .await;
        }
        visits
    }

    /// Waits for tasks of any node.
    async fn ask(
        &self,
        id: &QuestionId,
        visits: &Visits,
        until: Instant,
        stop: impl Future<Output = ()>,
    ) -> Claimed {
        let mut claimed = Claimed::default();
        let (last, first) =
            visits.split_at(self.turn.fetch_add(1, Ordering::Relaxed) % visits.len());
        let mut is_over = false;
        for (node, visited) in first.iter().chain(last) {
            if visited.has_offer || node == self.me() {
                is_over |= self.claim(node, id, &mut claimed).await;
            }
        }
        let mut watches = FuturesUnordered::new();
        watches.extend(visits.iter().map(|(node, _)| self.watch(node, id, until)));
        let mut ended = std::pin::pin!(async {
            tokio::select! {
                () = sleep_until(until) => {}
                () = stop => {}
                () = self.joined(visits) => {}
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

    /// Resolves when there is a node that does not know the question. The next question reaches it.
    async fn joined(&self, visits: &Visits) {
        loop {
            sleep(limits::VISIT_WAIT).await;
            if !self
                .peers()
                .iter()
                .all(|peer| visits.iter().any(|(node, _)| node == peer))
            {
                return;
            }
        }
    }

    /// Waits until a node has something; false if the question has to end.
    async fn watch<'a>(
        &self,
        node: &'a NodeName,
        id: &QuestionId,
        until: Instant,
    ) -> (&'a NodeName, bool) {
        if node == self.me() {
            return (node, self.desk.watch(id).await);
        }
        let wait = until.saturating_duration_since(Instant::now());
        let call = WorkCall::Watch(id.clone(), wait);
        let has_offer = self.call(node, &call, wait + limits::VISIT_WAIT).await == Some(true);
        if !has_offer {
            // Not at once, or a node that keeps failing would make the worker ask without a pause.
            sleep(limits::VISIT_WAIT).await;
        }
        (node, has_offer)
    }

    /// Adds what a node has. Returns whether to answer now; also when the node's response was lost, so that the next
    /// question gets its tasks again.
    async fn claim(&self, node: &NodeName, id: &QuestionId, claimed: &mut Claimed) -> bool {
        let taken = claimed.taken();
        let more: Option<Claimed> = if node == self.me() {
            self.desk.claim_beside(id, taken).await.ok()
        } else {
            let call = match taken.functions {
                0 => WorkCall::Claim(id.clone(), taken.tools),
                _ => WorkCall::ClaimBeside(id.clone(), taken),
            };
            self.call(node, &call, 2 * limits::VISIT_WAIT).await
        };
        let Some(more) = more else { return true };
        claimed.tasks.extend(more.tasks);
        claimed.stop.extend(more.stop);
        claimed.news.extend(more.news);
        !claimed.tasks.is_empty() || !claimed.stop.is_empty() || !claimed.news.is_empty()
    }
}

/// When a question whose results are durable now is answered without tasks.
fn answer_at(visit: &Visit, begun: Instant, heartbeat: Duration) -> Instant {
    let until = begun + visit.wait.unwrap_or_default();
    let holds = !visit.is_anonymous
        && visit
            .holding
            .as_ref()
            .is_some_and(|holding| !holding.is_empty());
    if !visit.ending.is_empty() {
        until.min(Instant::now() + limits::RESULT_WAIT)
    } else if holds {
        // An open connection does not show that the worker lives; its next question does.
        until.min(begun + heartbeat)
    } else {
        until
    }
}
