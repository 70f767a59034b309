//! `ReplicatedStore`, the handle through which a node uses a replicated store. This file opens the store, adds and
//! removes members, and passes reads and changes to the driver thread, which owns the Raft replica.

mod erasure;
mod files;
mod gate;
mod large;
mod leases;
mod rewound;
mod runs;

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use crane_core::{NodeName, Timestamp, limits};
use futures_util::future::BoxFuture;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

use super::command::Change;
use super::discovery::QUIET_WAIT;
use super::inbox::Input;
use super::ownership::Outcome;
use super::protocol::{Request, Response};
use super::session::Job;
use super::shared::Shared;
use super::{Options, Replication, driver, links};
use crate::Error;
use crate::embedded::{EmbeddedStore, lock};
use crate::engine::Engine;
use crate::leases::StoreClock;

/// The pause before a request to the leader is repeated.
const PAUSE: Duration = Duration::from_millis(25);
/// How long a founder waits for the nodes that have chosen it.
const FOUNDING: Duration = Duration::from_secs(30);
/// How long a change of the members may take.
const CHANGING: Duration = Duration::from_secs(10);
const STUCK: &str = "this node has a leader, but does not catch up. If that lasts, a damaged disk may have made the \
    others lose writes that only this node has: keep its data directory, and save it with crane store backup";

/// One member of a replicated store: a handle to its threads.
pub struct ReplicatedStore {
    pub(super) shared: Arc<Shared>,
    driver: Option<JoinHandle<()>>,
    _engine: Engine,
}

impl ReplicatedStore {
    /// Opens the local copy, finds or founds the cluster, and returns when this node is a member that has caught up.
    /// Takes no lease. Waits for a majority without a limit, and reports why to [`Options::notify`].
    ///
    /// # Errors
    /// The errors of [`EmbeddedStore::open`], or [`Error::Unsuitable`] with what to do when this node cannot be a
    /// member.
    pub fn open(options: Options) -> BoxFuture<'static, Result<Self, Error>> {
        Self::open_with_clock(options, None)
    }

    /// Opens a store that keeps `clock` set to the time on which most voters agree. A node derives the clock of
    /// [`Options::local`] from it.
    ///
    /// # Errors
    /// As [`ReplicatedStore::open`].
    pub fn open_with_clock(
        options: Options,
        clock: Option<Arc<StoreClock>>,
    ) -> BoxFuture<'static, Result<Self, Error>> {
        Box::pin(async move {
            let engine = Engine::start("crane-members", 1)?;
            let settings = options.local.clone();
            let opening =
                tokio::task::spawn_blocking(move || EmbeddedStore::open_replica(&settings));
            let local = opening
                .await
                .map_err(|error| Error::Fatal(error.to_string().into()))??;
            let known = local.rewinds()?;
            let shared = Arc::new(Shared::new(options, clock, engine.handle().clone(), local));
            let driven = Arc::clone(&shared);
            let driver = thread::Builder::new()
                .name("crane-journal".to_owned())
                .spawn(move || driver::run(&driven));
            let driver = driver.map_err(|source| Error::Io {
                context: "cannot start the thread of the replicated log".to_owned(),
                source: Arc::new(source),
            })?;
            let store = Self {
                shared,
                driver: Some(driver),
                _engine: engine,
            };
            match store.until_marked(&known).await {
                Ok(()) => Ok(store),
                Err(Error::Fatal(reason)) => Err(Error::Unsuitable(reason)),
                Err(error) => Err(error),
            }
        })
    }

    async fn until_ready(&self) -> Result<(), Error> {
        let (shared, begun) = (&self.shared, Instant::now());
        let mut progress = (0, begun);
        loop {
            if let error @ Error::Fatal(_) = shared.unavailable() {
                return Err(error);
            }
            let status = self.status();
            let voters = || status.members.iter().filter(|member| member.is_voter);
            let is_member = status
                .members
                .iter()
                .any(|member| member.node == shared.options.node);
            let votes = voters().count() >= limits::VOTERS
                || voters().any(|voter| voter.node == shared.options.node);
            // Until the others vote, an acknowledged write would be on one disk only.
            let founders = shared.founders.load(Ordering::Relaxed).min(limits::VOTERS);
            let is_founded = voters().count() >= founders || begun.elapsed() > FOUNDING;
            if is_member
                && votes
                && is_founded
                && shared.knows_time()
                && status.leader.is_some()
                && self.barrier().await.is_ok()
            {
                return Ok(());
            }
            if is_member && status.leader.is_none() && begun.elapsed() > QUIET_WAIT {
                let silent = voters()
                    .filter(|voter| !voter.is_reachable)
                    .map(|voter| format!("{} ({})", voter.node, voter.address));
                shared.notify(&format!(
                    "waiting for a majority of the {} voters; not reachable: {}. If their disks are lost for good, stop this node and run, with its configuration: crane store recover --data {}",
                    voters().count(),
                    silent.collect::<Vec<_>>().join(", "),
                    shared.options.local.dir.display()
                ));
            }
            if status.applied != progress.0 || status.leader.is_none() || shared.is_out_of_service()
            {
                progress = (status.applied, Instant::now());
            } else if progress.1.elapsed() > CHANGING && is_founded && shared.knows_time() {
                shared.notify(STUCK);
            }
            sleep(PAUSE).await;
        }
    }

    /// The name of this node.
    pub fn name(&self) -> &NodeName {
        &self.shared.options.node
    }

    /// The leader and the members, as this node saw them a fifth of a second ago at most.
    pub fn status(&self) -> Replication {
        lock(&self.shared.status).clone()
    }

    /// Invites the node that waits for a cluster at `address`, and returns its name once it is a member. It may
    /// still be copying then.
    ///
    /// # Errors
    /// [`Error::Unsuitable`] when no such node is there, [`Error::Unavailable`] without a majority.
    pub async fn add_member(&self, address: &str) -> Result<NodeName, Error> {
        self.barrier().await?;
        let refuse = |problem: String| Error::Unsuitable(problem.into());
        let begun = Instant::now();
        loop {
            let (shared, target) = (Arc::clone(&self.shared), address.to_owned());
            let dialing = self
                .shared
                .engine
                .spawn(async move { links::dial(&shared, &target).await.map(|(_, hello)| hello) });
            let hello = dialing.await.map_err(|_| self.shared.unavailable())?.map_err(|error| {
                refuse(format!("cannot reach a node at {address}: {error}; start it with an empty data directory, cluster.listen, and the id, secret and seeds of this cluster"))
            })?;
            let mine = lock(&self.shared.hello).clone();
            if mine.members.contains(&hello.member) {
                return Ok(NodeName::new(hello.node.as_str()));
            }
            if hello.cluster.is_some() && hello.cluster != mine.cluster {
                return Err(refuse(format!(
                    "{} at {address} has a cluster of its own; stop it, move its data directory aside, and start it with {} in cluster.seeds",
                    hello.node, mine.address
                )));
            }
            if begun.elapsed() > CHANGING {
                return Err(refuse(format!(
                    "{} at {address} has not joined; its log has the reason",
                    hello.node
                )));
            }
            sleep(4 * PAUSE).await;
        }
    }

    /// Removes a member. If it is still running, it stops with an error.
    ///
    /// # Errors
    /// [`Error::Unsuitable`] for an unknown name, the last voter, or one that the majority needs;
    /// [`Error::Unavailable`] without a majority.
    pub async fn remove_member(&self, node: &NodeName) -> Result<(), Error> {
        self.barrier().await?;
        let members = self.status().members;
        if members.iter().all(|member| member.node != *node) {
            let names: Vec<&str> = members.iter().map(|member| member.node.as_str()).collect();
            let problem = format!(
                "unknown member {:?}; the members are {}",
                node.as_str(),
                names.join(", ")
            );
            return Err(Error::Unsuitable(problem.into()));
        }
        let request = Request::Remove {
            node: node.to_string(),
        };
        match self.ask(&request, Instant::now() + CHANGING).await? {
            Response::Refused(reason) => Err(Error::Unsuitable(reason.into())),
            Response::Done | Response::Again | Response::Leases(_) => Ok(()),
        }
    }

    /// Waits until this node has applied every write that any node had acknowledged before this call. Returns the
    /// term in which the leader has confirmed that, or a later one.
    fn barrier(&self) -> impl Future<Output = Result<u64, Error>> + use<> {
        let (shared, (reader, confirmed)) = (Arc::clone(&self.shared), oneshot::channel());
        if !shared.is_out_of_service() {
            shared.inbox.push(Input::Read(reader));
        }
        async move {
            confirmed
                .await
                .unwrap_or_else(|_| Err(shared.unavailable()))
        }
    }

    /// Asks the leader until it has a final response.
    async fn ask(&self, request: &Request, deadline: Instant) -> Result<Response, Error> {
        loop {
            let (responder, response) = oneshot::channel();
            let has_ended = self
                .shared
                .inbox
                .push(Input::Ask(request.clone(), responder))
                .is_some();
            match tokio::time::timeout_at(deadline, response).await {
                Ok(Ok(Response::Again) | Err(_)) if !has_ended && Instant::now() < deadline => {
                    sleep(PAUSE).await
                }
                Ok(Ok(Response::Again) | Err(_)) | Err(_) => return Err(self.shared.unavailable()),
                Ok(Ok(response)) => return Ok(response),
            }
        }
    }

    /// Waits until the driver has moved the retention cutoff (the *horizon*) to `wanted`. Returns false if it does not,
    /// because the clocks disagree.
    async fn reaches_horizon(&self, wanted: Timestamp) -> Result<bool, Error> {
        let deadline = Instant::now() + self.shared.options.patience();
        while Instant::now() < deadline {
            let (responder, horizon) = oneshot::channel();
            self.shared.inbox.push(Input::MoveHorizon(responder));
            if horizon.await.map_err(|_| self.shared.unavailable())? >= wanted {
                return Ok(true);
            }
            sleep(PAUSE).await;
        }
        Ok(false)
    }

    /// Writes a change to the log, and waits until this node has applied it.
    async fn change(&self, change: Change) -> Result<Outcome, Error> {
        let (responder, outcome) = oneshot::channel();
        self.shared
            .inbox
            .push(Input::Job(Job::Change(change, responder)));
        outcome
            .await
            .unwrap_or_else(|_| Err(self.shared.unavailable()))
    }
}

impl Drop for ReplicatedStore {
    fn drop(&mut self) {
        self.shared.inbox.push(Input::Abandon);
        // The last reference may be dropped by an acknowledgement, on the driver's thread.
        if let Some(driver) = self
            .driver
            .take_if(|driver| driver.thread().id() != thread::current().id())
        {
            // A panic was reported where it happened.
            let _ = driver.join();
        }
        self.shared.set_local(None);
    }
}

impl fmt::Debug for ReplicatedStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ReplicatedStore")
            .field("options", &self.shared.options)
            .finish_non_exhaustive()
    }
}
