//! Remote calls between nodes. Each node has one remotable actor, its *gateway*, and ractor_cluster serves only as the
//! transport.
//!
//! ```text
//!   Peers::call ──> frames <= 64 KiB ──> session ──> GatewayActor ──> Dispatch (the node)
//!                                           ^
//!   wanted (gossip) ──> Driver: dials, welcomes, redials, stops sessions
//! ```
//! ractor_cluster detects no failure and never connects again. So the driver opens the connections,
//! with `TCP_USER_TIMEOUT` on each socket; has the other side prove that it knows a secret of the
//! cluster before ractor gets the connection (`greeting`); redials with a jittered back-off; and stops
//! the session of a node that gossip has lost. A node is called `name#boot`: under a bare name a node
//! that starts again is refused while the other side still holds its old session.
//!
//! Architecture Invariant: the gateway is the only remotable actor of a node. Each one is announced
//! to, and mirrored on, every peer.

mod actor;
mod chunks;
mod dial;
mod driver;
pub mod envelope;
mod greeting;
mod groups;
mod listener;
mod peers;
pub(crate) mod socket;
pub mod tls;

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use crane_core::NodeName;
use futures_util::future::BoxFuture;
use ractor::Actor as _;
use tokio::sync::{mpsc, watch};

pub use actor::Dispatch;
pub use peers::{CallError, Peers};

use crate::secret::Secrets;
use crate::streams::Streams;
use actor::GatewayActor;
use driver::Driver;
use listener::Listener;
use tls::Tls;

/// A node to stay connected to, as gossip knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wanted {
    /// Its name.
    pub node: NodeName,
    /// The id of its process.
    pub boot: String,
    /// Host and port of its gateway.
    pub address: String,
    /// Whether gossip considers the node down. Its session is then stopped, and its address is probed to learn whether
    /// the process is gone.
    pub down: bool,
}

/// Evidence that a node's process is gone: its gateway's address refuses connections.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refused {
    /// The node.
    pub node: NodeName,
    /// The id of the process.
    pub boot: String,
}

/// What the gateway is started with.
#[derive(Clone, Debug)]
pub struct Options {
    /// Id of the cluster.
    pub cluster: String,
    /// Name of this node.
    pub node: NodeName,
    /// Id of this process, new at each start, without `#` or `@`.
    pub boot: String,
    /// Where to listen.
    pub listen: SocketAddr,
    /// The listener that already has this address, and passes connections on. Without one, the gateway
    /// binds the address itself.
    pub listener: Option<Arc<Streams>>,
    /// The secrets of the cluster.
    pub secrets: Secrets,
    /// The nodes that can be called. The gateway adds and removes them; a gateway that is started again
    /// uses the same list as the one before, so that callers notice nothing.
    pub peers: Peers,
    /// Certificates, if nodes are to prove who they are and to encrypt what they send.
    pub tls: Option<Tls>,
}

/// Why the gateway did not start.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The address cannot be listened on.
    #[error("the gateway cannot listen on {address}: {source}")]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The system's error.
        source: std::io::Error,
    },
    /// ractor could not spawn an actor.
    #[error("the gateway does not start: {0}")]
    Spawn(String),
}

/// The handle of a running gateway, through which other nodes are called.
#[derive(Clone, Debug)]
pub struct Gateway {
    peers: Peers,
    wanted: Arc<watch::Sender<Vec<Wanted>>>,
    address: SocketAddr,
}

impl Gateway {
    /// Listens, and gives requests of others to `dispatch`. It works while the future that is
    /// returned is polled; when that ends, the gateway has stopped and must be started again.
    /// Processes that are found gone are sent to `refused`.
    ///
    /// # Errors
    /// An address that cannot be listened on.
    pub fn start(
        options: Options,
        dispatch: Arc<dyn Dispatch>,
        refused: mpsc::Sender<Refused>,
    ) -> BoxFuture<'static, Result<(Self, BoxFuture<'static, ()>), Error>> {
        Box::pin(Self::start_actors(options, dispatch, refused))
    }

    async fn start_actors(
        options: Options,
        dispatch: Arc<dyn Dispatch>,
        refused: mpsc::Sender<Refused>,
    ) -> Result<(Self, BoxFuture<'static, ()>), Error> {
        let address = options.listen;
        let listen = |source| Error::Listen { address, source };
        let (listener, address) = Listener::open(&options).await.map_err(listen)?;
        let spawn = |error: ractor::SpawnErr| Error::Spawn(error.to_string());
        let (actor, actor_ends) = GatewayActor::spawn(None, GatewayActor, dispatch)
            .await
            .map_err(spawn)?;
        groups::join(&actor.get_cell(), &options.node, &options.boot);
        // The cookie need not be secret, since the handshake (`greeting`) has already authenticated the peer.
        let cookie = options.cluster.clone();
        let server = ractor_cluster::NodeServer::new(
            0,
            cookie,
            format!("{}#{}", options.node, options.boot),
            // ractor mistakes a peer with the same host and port for itself, and never connects. Its port is random, so
            // the host must differ between nodes. Nobody resolves this name.
            format!("{:x}", crate::random()),
            None,
            Some(ractor_cluster::node::NodeConnectionMode::Isolated),
        )
        // ractor insists on opening a listener, but connections come in through our own.
        .with_listen_addr(IpAddr::from([127, 0, 0, 1]))
        .with_max_inbound_frame_size(FRAME_BYTES);
        let (server, server_ends) = ractor::Actor::spawn(None, server, ())
            .await
            .map_err(spawn)?;
        let (wanted, wants) = watch::channel(Vec::new());
        let peers = options.peers.clone();
        let driver = Driver::new(options, server, actor, refused)?;
        let gateway = Self {
            peers,
            wanted: Arc::new(wanted),
            address,
        };
        let ends = async move {
            tokio::select! {
                _ = actor_ends => {}
                _ = server_ends => {}
            }
        };
        Ok((gateway, Box::pin(driver.run(listener, wants, ends))))
    }

    /// Where it listens.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// The nodes that can be called.
    pub fn peers(&self) -> &Peers {
        &self.peers
    }

    /// Sets the nodes to be connected with: all that gossip lists, without this one.
    pub fn want(&self, wanted: Vec<Wanted>) {
        crate::send_change(&self.wanted, wanted);
    }
}

/// Largest frame of a session, in bytes: a piece of a message and what ractor adds, generously.
const FRAME_BYTES: u64 = 1 << 20;
