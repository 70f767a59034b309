//! The event loop of gossip. It starts and restarts chitchat, sends the gossip rounds, looks up the seeds, publishes
//! this node's state, and updates the list of members.

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use chitchat::transport::Transport;
use chitchat::{ChitchatConfig, ChitchatHandle, ChitchatId, FailureDetectorConfig, spawn_chitchat};
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Fuse, FusedFuture};
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep_until};
use tracing::{debug, info, warn};

use super::changes::Watched;
use super::detector::Detector;
use super::info::NodeInfo;
use super::members::{Company, Look, Member, Observation, Tracker};
use super::pace::{self, Pace};
use super::{Error, Members, Options, seeds};
use crate::metrics::GossipMetrics;
use crate::ownership::protocol::{Elapsed, Liveness, Phase};

/// The interval of chitchat's own rounds, in which it contacts seeds and forgets old nodes. The driver starts all others.
const UPKEEP: Duration = Duration::from_secs(5);
/// The threshold of chitchat's own failure detector, which only decides when [`REMEMBER`] begins.
const PHI: f64 = 100.0;
/// The number of samples from which chitchat's detector computes the usual heartbeat interval.
const SAMPLES: usize = 200;
/// Longer silences do not count as intervals.
const LONGEST: Duration = Duration::from_secs(20);
/// A key that is changed only to switch other nodes from their idle pace to fast rounds.
const ALERT: &str = "alert";
/// How long a node that is down stays listed.
const REMEMBER: Duration = Duration::from_secs(3_600);
/// How long a removed key is remembered, and how long one with a time limit lasts.
const REMOVED: Duration = Duration::from_secs(600);
/// How often seeds are looked up while this node sees nobody.
const ALONE: Duration = Duration::from_secs(2);
/// How often seeds are looked up while this node sees others. That is still needed, since two halves of a cluster may
/// know nothing of each other.
const TOGETHER: Duration = Duration::from_secs(60);
/// How long between two starts of chitchat.
const RESTART: Duration = Duration::from_secs(1);
/// The low bits of chitchat's generation, which count the starts of chitchat within one generation of the node.
pub(super) const INCARNATION_BITS: u32 = 16;

type Ended = Pin<Box<dyn Future<Output = anyhow::Result<()>> + Send>>;

struct Running {
    chitchat: ChitchatHandle,
    ended: Ended,
    /// The keys that it has published.
    info: BTreeMap<String, String>,
    detector: Detector,
}

/// The state that survives a failure of the driver.
pub(super) struct Shared {
    pub(super) members: Arc<watch::Sender<Arc<Members>>>,
    pub(super) incarnations: Arc<AtomicU64>,
    /// Notified when rounds are to be fast.
    pub(super) hurry: Arc<Notify>,
}

pub(super) struct Driver {
    options: Options,
    transport: Watched<Box<dyn Transport>>,
    pace: Pace,
    /// The nodes that are not down, with this one.
    nodes: usize,
    metrics: Arc<GossipMetrics>,
    shared: Shared,
    tracker: Tracker,
    started: Instant,
    running: Option<Running>,
    next_look_up: Instant,
    /// The seeds that are being looked up. A name server that does not answer holds nothing else up.
    looking_up: Fuse<BoxFuture<'static, BTreeSet<SocketAddr>>>,
}

impl Driver {
    pub(super) fn new(
        options: Options,
        transport: Box<dyn Transport>,
        metrics: Arc<GossipMetrics>,
        shared: Shared,
    ) -> Self {
        Self {
            options,
            transport: Watched {
                inner: transport,
                changed: shared.hurry.clone(),
            },
            pace: Pace::default(),
            nodes: 1,
            metrics,
            shared,
            tracker: Tracker::default(),
            started: Instant::now(),
            running: None,
            next_look_up: Instant::now(),
            looking_up: Fuse::terminated(),
        }
    }

    /// Starts chitchat, as a later incarnation than before.
    pub(super) async fn begin(&mut self) -> Result<(), Error> {
        let incarnation = self.shared.incarnations.fetch_add(1, Ordering::Relaxed);
        let generation = (self.options.generation.0 << INCARNATION_BITS) + incarnation;
        let node: Arc<str> = self.options.node.as_str().into();
        let config = ChitchatConfig {
            chitchat_id: ChitchatId::new(node, generation, self.options.advertise),
            cluster_id: self.options.cluster.clone(),
            gossip_interval: UPKEEP,
            listen_addr: self.options.listen,
            // Names are looked up here, more often than chitchat would.
            seed_nodes: seeds::addresses(&self.options.seeds),
            failure_detector_config: FailureDetectorConfig::new(
                PHI,
                SAMPLES,
                LONGEST,
                pace::ROUND,
                REMEMBER,
            ),
            marked_for_deletion_grace_period: REMOVED,
            catchup_callback: None,
            extra_liveness_predicate: None,
        };
        let info = self.options.info.to_keys();
        let first = info.clone().into_iter().collect();
        let chitchat = spawn_chitchat(config, first, &self.transport)
            .await
            .map_err(|error| Error(format!("{error:#}")))?;
        let ended = Box::pin(chitchat.termination_watcher());
        self.running = Some(Running {
            chitchat,
            ended,
            info,
            detector: Detector::default(),
        });
        Ok(())
    }

    pub(super) async fn run(
        mut self,
        mut info: watch::Receiver<NodeInfo>,
        mut leave: watch::Receiver<bool>,
    ) {
        self.round().await;
        let (hurry, mut round_at) = (self.shared.hurry.clone(), Instant::now());
        loop {
            let interval = self.pace.interval(self.now(), self.nodes);
            tokio::select! {
                () = sleep_until(round_at + interval) => {
                    self.round().await;
                    round_at = Instant::now();
                }
                () = hurry.notified() => self.pace.hurry(self.now()),
                found = &mut self.looking_up => self.meet_seeds(found).await,
                Ok(()) = info.changed() => {
                    self.options.info = info.borrow_and_update().clone();
                    self.publish().await;
                }
                // Gossip also ends if all handles were dropped without a call of `leave`.
                said = asked_to_leave(&mut leave) => {
                    if said {
                        self.announce_leave().await;
                    }
                    break;
                }
                error = ended(&mut self.running) => {
                    warn!(%error, "gossip has stopped, and is started again");
                    self.begin_again().await;
                }
            }
        }
        if let Some(running) = self.running.take() {
            let _ = running.chitchat.shutdown().await;
        }
    }

    fn now(&self) -> Elapsed {
        Elapsed(self.started.elapsed())
    }

    async fn begin_again(&mut self) {
        self.running = None;
        tokio::time::sleep(RESTART).await;
        if let Err(error) = self.begin().await {
            warn!(%error, "gossip is tried again");
        }
    }

    async fn round(&mut self) {
        if self.running.is_none() {
            self.begin_again().await;
        }
        self.exchange().await;
        let now = Instant::now();
        if now >= self.next_look_up && self.looking_up.is_terminated() {
            let together = self.tracker.company() == Company::Together;
            self.next_look_up = now + if together { TOGETHER } else { ALONE };
            let (seeds, own) = (self.options.seeds.clone(), self.options.advertise);
            self.looking_up = seeds::look_up(seeds, own).boxed().fuse();
        }
    }

    /// Looks at what the last round has brought, and sends the next.
    async fn exchange(&mut self) {
        let (now, patience) = (self.now(), pace::patience(self.nodes));
        let Some(Running {
            chitchat, detector, ..
        }) = &mut self.running
        else {
            return;
        };
        let observed = chitchat.with_chitchat(|state| detector.observe(state, patience));
        let observations = observed.await;
        if detector.misses_any() && self.pace.alert(now, self.nodes) {
            let alerted = chitchat
                .with_chitchat(|state| state.self_node_state().set(ALERT, now.0.as_millis()));
            alerted.await;
        }
        let draw = |below: usize| crate::random() as usize % below;
        for address in pace::targets(&observations, draw) {
            // Fails only when chitchat has ended, which is noticed elsewhere.
            let _ = chitchat.gossip(address);
        }
        self.look(now, observations);
    }

    fn look(&mut self, now: Elapsed, observations: Vec<Observation>) {
        let before = self.tracker.company();
        let Look {
            members,
            detections,
        } = self.tracker.look(now, observations);
        let company = self.tracker.company();
        if before != company {
            debug!(?company, members = members.len(), "company has changed");
            self.next_look_up = self.next_look_up.min(Instant::now() + ALONE);
        }
        for detection in detections {
            self.metrics.detection.record(detection);
        }
        let present = members
            .iter()
            .filter(|member| member.liveness != Liveness::Down)
            .count();
        self.nodes = present + 1;
        let others = members.iter().filter(|member| !member.has_left());
        let states = others.map(|member| member.liveness);
        self.metrics.members(states.chain([Liveness::Alive]));
        log_changes(&self.shared.members.borrow().members, &members);
        if crate::send_change(&self.shared.members, Arc::new(Members { members })) {
            self.pace.hurry(now);
        }
    }

    async fn meet_seeds(&mut self, found: BTreeSet<SocketAddr>) {
        if let Some(running) = &self.running {
            for address in found {
                // Ends only with chitchat itself, which is noticed elsewhere.
                let _ = running.chitchat.gossip(address);
            }
        }
    }

    /// Publishes the keys that have changed, and no others: each change is sent to every node.
    async fn publish(&mut self) {
        let Some(running) = &mut self.running else {
            return;
        };
        let keys = self.options.info.to_keys();
        let before = std::mem::replace(&mut running.info, keys.clone());
        if before == keys {
            return;
        }
        self.shared.hurry.notify_one();
        running
            .chitchat
            .with_chitchat(|chitchat| {
                let state = chitchat.self_node_state();
                for (key, value) in &keys {
                    if before.get(key) != Some(value) {
                        state.set(key, value);
                    }
                }
                for key in before.keys().filter(|key| !keys.contains_key(*key)) {
                    state.delete(key);
                }
            })
            .await;
    }

    async fn announce_leave(&mut self) {
        self.options.info.phase = Phase::Left;
        self.publish().await;
        let known = self.shared.members.borrow().clone();
        // Two rounds: the first may be lost, and others pass it on.
        for _ in 0..2 {
            if let Some(running) = &self.running {
                for member in known
                    .members
                    .iter()
                    .filter(|m| m.liveness != Liveness::Down)
                {
                    let _ = running.chitchat.gossip(member.address);
                }
            }
            tokio::time::sleep(pace::ROUND).await;
        }
    }
}

/// Waits for [`super::Gossip::leave`]; `false` when every handle was dropped without it.
async fn asked_to_leave(leave: &mut watch::Receiver<bool>) -> bool {
    leave.wait_for(|leave| *leave).await.is_ok()
}

/// Resolves when chitchat has ended unexpectedly.
async fn ended(running: &mut Option<Running>) -> String {
    match running {
        Some(running) => match (&mut running.ended).await {
            Ok(()) => "it ended".to_owned(),
            Err(error) => format!("{error:#}"),
        },
        None => std::future::pending().await,
    }
}

/// Logs which nodes have come, gone or fallen silent.
fn log_changes(before: &[Member], now: &[Member]) {
    for member in now {
        let was = before.iter().find(|was| was.node == member.node);
        let was_up = was.is_some_and(|was| was.liveness != Liveness::Down);
        let node = &member.node;
        match member.liveness {
            Liveness::Down if was_up && member.has_left() => info!(%node, "a node has left"),
            Liveness::Down if was_up => warn!(%node, "a node is down"),
            Liveness::Alive if !was_up => {
                let address = &member.info.rpc;
                info!(%node, address, "a node is there");
            }
            Liveness::Alive | Liveness::Suspect | Liveness::Down => {}
        }
    }
}
