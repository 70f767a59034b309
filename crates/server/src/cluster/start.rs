//! Starts the parts of a cluster node in order: first gossip, then the gateway and shard ownership.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use crane_cluster::gateway::tls::Tls;
use crane_cluster::gateway::{self, Dispatch, Peers};
use crane_cluster::gossip::info::NodeInfo;
use crane_cluster::gossip::{self, Gossip};
use crane_cluster::ports::RunHost;
use crane_cluster::secret::{self, Secrets};
use crane_cluster::streams::{self, Streams};
use crane_core::{Generation, NodeName};
use crane_store::Fence;
use crane_store::leases::Leases;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tokio::sync::watch;

use super::address::{self, Addresses};
use super::dispatch::Switch;
use super::link::Link;
use super::supervise::{Supervised, TaskHealth};
use super::work::{self, GatewayParts};
use super::{Cluster, Inner, StoreKind};
use crate::config::{ClusterConfig, ClusterTls};
use crate::life::Life;

/// The DNS name in the certificate of each node, by which nodes recognize each other.
const CERTIFICATE_NAME: &str = "crane";

/// How long gossip or the gateway may fail to start before the node leaves, since others cannot reach its shards
/// without them.
const PATIENCE: Duration = Duration::from_secs(30);

const GOSSIP: Supervised = Supervised {
    name: "gossip",
    patience: Some(PATIENCE),
};
const GATEWAY: Supervised = Supervised {
    name: "the gateway",
    patience: Some(PATIENCE),
};
/// Ownership cannot start while the store is unavailable. The node keeps trying for as long as that lasts.
const OWNERSHIP: Supervised = Supervised {
    name: "ownership",
    patience: None,
};

/// The options with which a node joins a cluster.
#[derive(Clone, Debug)]
pub struct Options {
    /// Its name.
    pub node: NodeName,
    /// The node's incarnation number, which is higher at each start.
    pub generation: Generation,
    /// The kind of store that the nodes share.
    pub store: StoreKind,
    /// The id of the common store, which no other store has.
    pub identity: String,
    /// The listener that the gateway shares with a replicated store.
    pub listener: Option<Arc<Streams>>,
    /// `[cluster]`
    pub config: ClusterConfig,
    /// Where its API is, as a URL.
    pub api: String,
    /// How long a lease lives.
    pub lease: Duration,
    /// How long running steps may continue in a shard that is being closed.
    pub drain_timeout: Duration,
}

/// The parts of the node that shard ownership works with.
#[derive(Clone)]
pub struct Shared {
    /// The store.
    pub store: Arc<dyn Leases>,
    /// The runtime.
    pub host: Arc<dyn RunHost>,
    /// Returns the shards that the runtime has open, with their epochs.
    pub owned: Arc<dyn Fn() -> Vec<Fence> + Send + Sync>,
}

/// The TCP port of `cluster.listen`, which a replicated store needs before the cluster is formed.
#[derive(Debug)]
pub struct Port {
    /// The port's listener, which also connects to other nodes.
    pub streams: Arc<Streams>,
    /// Host and port at which other nodes reach it.
    pub address: String,
}

impl Port {
    /// Binds the port.
    ///
    /// # Errors
    /// As [`Cluster::form`].
    pub async fn bind(config: &ClusterConfig) -> Result<Self, StartError> {
        let addresses = address::find(config).await?;
        let secrets = secrets(config, &addresses)?;
        let tls = certificates(config.tls.as_ref())?;
        Ok(Self {
            streams: Streams::bind(addresses.listen, &config.id, &secrets, tls)?,
            address: addresses.published,
        })
    }
}

impl Options {
    /// The string by which the nodes of this cluster recognize each other. It includes the store's identity, so nodes
    /// with another store are ignored even if they have the same cluster id. Together they could accept a run twice.
    fn domain(&self) -> String {
        let (id, mode) = (&self.config.id, self.store.as_str());
        format!("{id} {mode} {}", self.identity)
    }
}

impl fmt::Debug for Shared {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Shared").finish_non_exhaustive()
    }
}

/// Why a node did not join.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// No free port was found.
    #[error("there is no free port for the cluster: {0}")]
    Port(std::io::Error),
    /// The advertised host name cannot be resolved.
    #[error("cluster.advertise is {name}, which is not found: {error}")]
    Advertise {
        /// The name.
        name: String,
        /// The error of the resolver.
        error: String,
    },
    /// The cluster's secrets are not usable.
    #[error(transparent)]
    Secret(#[from] secret::Error),
    /// The cluster's certificates are not usable.
    #[error(transparent)]
    Tls(#[from] gateway::tls::Error),
    /// The port of the cluster is taken.
    #[error(transparent)]
    Listen(#[from] streams::Error),
    /// Gossip did not start.
    #[error(transparent)]
    Gossip(#[from] gossip::Error),
    /// The gateway did not start.
    #[error(transparent)]
    Gateway(#[from] gateway::Error),
}

/// Certificates that can be used, if there are any.
///
/// # Errors
/// Files that cannot be read, or do not fit together.
fn certificates(files: Option<&ClusterTls>) -> Result<Option<Tls>, StartError> {
    let read = |files: &ClusterTls| Tls::read(&files.cert, &files.key, &files.ca, CERTIFICATE_NAME);
    Ok(files.map(read).transpose()?)
}

fn secrets(config: &ClusterConfig, addresses: &Addresses) -> Result<Secrets, secret::Error> {
    if config.secrets.is_empty() {
        return Secrets::none(&[addresses.listen.ip().to_canonical()]);
    }
    let texts = config
        .secrets
        .iter()
        .map(|secret| secret.reveal().to_owned());
    Secrets::new(texts.collect())
}

/// An id that no other process has.
fn boot_id() -> String {
    let mut bytes = [0; 8];
    if getrandom::fill(&mut bytes).is_err() {
        // Without random numbers, the process id tells two incarnations on this machine apart.
        bytes = u64::from(std::process::id()).to_be_bytes();
    }
    format!("{:016x}", u64::from_be_bytes(bytes))
}

impl Cluster {
    /// Begins to gossip, as a node that is not up yet.
    ///
    /// # Errors
    /// Addresses that cannot be listened on or are not found, secrets and certificates that cannot
    /// be used.
    pub async fn form(options: Options, link: Arc<Link>) -> Result<Self, StartError> {
        let config = &options.config;
        let addresses = address::find(config).await?;
        let secrets = secrets(config, &addresses)?;
        let tls = certificates(config.tls.as_ref())?;
        let boot = boot_id();
        let info = NodeInfo {
            rpc: addresses.published.clone(),
            http: options.api.clone(),
            zone: config.zone.clone(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            boot: boot.clone(),
            ..NodeInfo::default()
        };
        let gossip_options = gossip::Options {
            cluster: options.domain(),
            node: options.node.clone(),
            generation: options.generation,
            listen: addresses.listen,
            advertise: addresses.advertise,
            seeds: config.seeds.clone(),
            secrets: secrets.clone(),
            info,
        };
        let (gossip, gossiping) = Gossip::start(gossip_options.clone()).await?;
        let (alive, ended) = watch::channel(());
        let peers = Peers::default();
        let gateway = gateway::Options {
            cluster: options.domain(),
            node: options.node.clone(),
            boot,
            listen: addresses.listen,
            listener: options.listener.clone(),
            secrets,
            peers: peers.clone(),
            tls,
        };
        let cluster = Self(Arc::new(Inner {
            me: options.node.clone(),
            address: addresses.published,
            gateway,
            options,
            gossip,
            peers,
            link,
            routes: Default::default(),
            changes: watch::Sender::new(0),
            refreshed: Default::default(),
            leaving: Default::default(),
            work: Default::default(),
            health: TaskHealth::default(),
            outages: Default::default(),
            gossiping: ended,
        }));
        cluster.keep_gossiping(gossip_options, gossiping.boxed(), alive);
        Ok(cluster)
    }

    /// Runs and supervises the gossip task `work`. `alive` is dropped when gossip has ended for good.
    fn keep_gossiping(
        &self,
        options: gossip::Options,
        work: BoxFuture<'static, ()>,
        alive: watch::Sender<()>,
    ) {
        let of = self.clone();
        self.spawn(async move {
            let again = || {
                let (gossip, options) = (of.0.gossip.clone(), options.clone());
                async move {
                    let work = gossip.start_again(options).await;
                    work.map(FutureExt::boxed)
                        .map_err(|error| error.to_string())
                }
            };
            let wanted = || !of.is_leaving();
            GOSSIP.keep_going(&of.0.health, work, again, wanted).await;
            drop(alive);
        });
    }

    /// Opens the gateway, whose requests go to `dispatch` unless they are the cluster's own, and
    /// begins to own shards. From now on the node joins.
    ///
    /// # Errors
    /// An address that cannot be listened on.
    pub async fn open(
        &self,
        life: Life,
        dispatch: Arc<dyn Dispatch>,
        shared: Shared,
    ) -> Result<(), StartError> {
        let parts = GatewayParts {
            cluster: self.clone(),
            dispatch: Arc::new(Switch {
                link: self.0.link.clone(),
                life,
                rest: dispatch,
            }),
        };
        let work = work::gateway(parts.clone()).await?;
        let of = self.clone();
        self.spawn(async move {
            let again = || {
                let starting = work::gateway(parts.clone());
                async move { starting.await.map_err(|error| error.to_string()) }
            };
            let wanted = || !of.is_leaving();
            GATEWAY.keep_going(&of.0.health, work, again, wanted).await;
        });
        self.begin_to_own(shared);
        let cluster = self.clone();
        self.keep("watching for outages", move || {
            cluster.clone().watch_outages()
        });
        Ok(())
    }

    fn begin_to_own(&self, shared: Shared) {
        let work = work::ownership(self, &shared);
        let cluster = self.clone();
        self.spawn(async move {
            let wanted = || !cluster.is_leaving() && !cluster.has_left();
            let again = || work::ownership_again(cluster.clone(), shared.clone());
            OWNERSHIP
                .keep_going(&cluster.0.health, work, again, wanted)
                .await;
        });
    }
}
