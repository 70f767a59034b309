//! Cluster membership and failure detection, by gossip: the chitchat library over encrypted (*sealed*) UDP datagrams.
//! Its view is only a hint, and never decides who owns a shard.
//!
//! ```text
//!   update(info) ─> Driver ──> chitchat ──> sealed UDP ──> peers
//!   members() <── Tracker <── Detector ┘ each round
//! ```
//! The driver is a future; the node's supervision polls it. When chitchat's task ends unexpectedly,
//! the driver starts it again as a later incarnation of the same generation. While the node sees no
//! other, the driver resolves its seeds again every two seconds, names with all their addresses.

mod changes;
mod detector;
mod driver;
pub mod info;
pub mod members;
mod pace;
pub(crate) mod seal;
pub(crate) mod seeds;
mod transport;

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use crane_core::{Generation, NodeName};
use futures_util::future::BoxFuture;
use tokio::sync::{Notify, watch};

use crate::metrics::GossipMetrics;
use crate::secret::Secrets;
use driver::{Driver, Shared};
use info::NodeInfo;
use members::Member;

use transport::SealedTransport;

/// What gossip is started with.
#[derive(Clone, Debug)]
pub struct Options {
    /// Id of the cluster; nodes with another id are ignored.
    pub cluster: String,
    /// Name of this node.
    pub node: NodeName,
    /// The generation of this node, which must be higher at each start.
    pub generation: Generation,
    /// Where to listen.
    pub listen: SocketAddr,
    /// Where others reach it.
    pub advertise: SocketAddr,
    /// Some nodes to begin with: addresses, or names with ports.
    pub seeds: Vec<String>,
    /// The secrets of the cluster.
    pub secrets: Secrets,
    /// What the node publishes about itself at first.
    pub info: NodeInfo,
}

/// All that gossip knows of the others.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Members {
    /// By name.
    pub members: Vec<Member>,
}

/// Why gossip did not start.
#[derive(Debug, thiserror::Error)]
#[error("gossip does not start: {0}")]
pub struct Error(String);

/// The handle of gossip: it publishes this node's state and lists the others. Clones share it.
#[derive(Clone, Debug)]
pub struct Gossip {
    info: Arc<watch::Sender<NodeInfo>>,
    members: Arc<watch::Sender<Arc<Members>>>,
    leaving: Arc<watch::Sender<bool>>,
    /// How often chitchat was started in this generation of the node.
    incarnations: Arc<AtomicU64>,
    hurry: Arc<Notify>,
}

impl Gossip {
    /// Opens the socket. Gossip runs while the returned future is polled, and ends after
    /// [`Gossip::leave`].
    ///
    /// # Errors
    /// An address that cannot be listened on.
    pub fn start(
        options: Options,
    ) -> BoxFuture<'static, Result<(Self, BoxFuture<'static, ()>), Error>> {
        Box::pin(async move {
            let (transport, metrics) = sealed(&options);
            Self::start_on(options, transport, metrics).await
        })
    }

    /// Starts the work again after its future has ended unexpectedly, such as by a panic. All clones of
    /// this handle stay valid.
    ///
    /// # Errors
    /// As [`Gossip::start`].
    pub fn start_again(
        &self,
        options: Options,
    ) -> BoxFuture<'_, Result<BoxFuture<'static, ()>, Error>> {
        Box::pin(async move {
            let (transport, metrics) = sealed(&options);
            self.drive(options, transport, metrics).await
        })
    }

    pub(crate) async fn start_on(
        options: Options,
        transport: Box<dyn chitchat::transport::Transport>,
        metrics: Arc<GossipMetrics>,
    ) -> Result<(Self, BoxFuture<'static, ()>), Error> {
        let gossip = Self {
            info: Arc::new(watch::Sender::new(options.info.clone())),
            members: Arc::default(),
            leaving: Arc::default(),
            incarnations: Arc::default(),
            hurry: Arc::default(),
        };
        let driving = gossip.drive(options, transport, metrics).await?;
        Ok((gossip, driving))
    }

    async fn drive(
        &self,
        options: Options,
        transport: Box<dyn chitchat::transport::Transport>,
        metrics: Arc<GossipMetrics>,
    ) -> Result<BoxFuture<'static, ()>, Error> {
        // Changes count from here on, also those made while it starts.
        let mut info = self.info.subscribe();
        let options = Options {
            info: info.borrow_and_update().clone(),
            ..options
        };
        let shared = Shared {
            members: self.members.clone(),
            incarnations: self.incarnations.clone(),
            hurry: self.hurry.clone(),
        };
        let mut driver = Driver::new(options, transport, metrics, shared);
        driver.begin().await?;
        Ok(Box::pin(driver.run(info, self.leaving.subscribe())))
    }

    /// Changes what this node publishes about itself.
    pub fn update(&self, change: impl FnOnce(&mut NodeInfo)) {
        self.info.send_if_modified(|info| {
            let before = info.clone();
            change(info);
            *info != before
        });
    }

    /// Switches gossip from its idle pace to fast rounds, because a node may have failed. A failure is then detected
    /// sooner.
    pub fn hurry(&self) {
        self.hurry.notify_one();
    }

    /// The others, to read and to wait for changes.
    pub fn members(&self) -> watch::Receiver<Arc<Members>> {
        self.members.subscribe()
    }

    /// What this node publishes about itself now.
    pub fn info(&self) -> NodeInfo {
        self.info.borrow().clone()
    }

    /// Announces that this node leaves; then gossip ends.
    pub fn leave(&self) {
        self.leaving.send_replace(true);
    }
}

/// Creates the encrypted UDP transport, and its metrics.
fn sealed(options: &Options) -> (Box<SealedTransport>, Arc<GossipMetrics>) {
    let metrics = Arc::new(GossipMetrics::new());
    let transport = SealedTransport {
        cluster: options.cluster.clone(),
        keys: options.secrets.gossip_keys(&options.cluster),
        metrics: metrics.clone(),
    };
    (Box::new(transport), metrics)
}

#[cfg(test)]
mod tests;
