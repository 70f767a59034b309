//! The connections of the replicated store, on the TCP port that it shares with the gateway.
//!
//! ```text
//!                     ┌─ MARK ──> TLS, if configured ──> greeting ──> Network::accept (the store)
//!   port ── first byte
//!                     └─ other ─> the gateway, which does its own handshake; closed if none runs
//! ```
//! The store opens before the gateway and closes after it, so the listener belongs here. It is served while the store
//! polls [`Network::accept`], on the runtime of the store.
//!
//! The *greeting* is the handshake in which two nodes prove that they know a secret of the cluster, and `Papers` are a
//! node's credentials. The store's greeting uses keys of its own, so a proof for the gateway is worthless for the
//! store.

mod acceptor;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::fmt;
use std::io::{self, ErrorKind};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crane_core::limits;
use crane_store::replicated::{Connection, Network};
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use ractor_cluster::NetworkStream;
use tokio::io::AsyncWriteExt as _;
use tokio::sync::mpsc;
use tokio::time::timeout;

use crate::gateway::socket::{self, Papers};
use crate::gateway::tls::Tls;
use crate::gossip::seeds::LOOKUP;
use crate::secret::Secrets;
use acceptor::Acceptor;

/// The first byte of a connection of the store. A greeting starts with its version, 1, and TLS with 22.
const MARK: u8 = 0xC7;

/// The address of the cluster port cannot be bound.
#[derive(Debug, thiserror::Error)]
#[error("cannot listen on {address} for other nodes: {source}")]
pub struct Error {
    /// The address.
    pub address: SocketAddr,
    /// The system's error.
    pub source: io::Error,
}

/// The listener of the cluster port, and the [`Network`] of the replicated store.
pub struct Streams {
    address: SocketAddr,
    papers: Papers,
    /// Tokio's mutex, because `accept` holds it while it waits.
    acceptor: tokio::sync::Mutex<Acceptor>,
    gateway: GatewayQueue,
}

impl fmt::Debug for Streams {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Streams({})", self.address)
    }
}

impl Streams {
    /// Binds `listen` until the value is dropped. Needs no runtime.
    ///
    /// # Errors
    /// The address cannot be bound.
    pub fn bind(
        listen: SocketAddr,
        cluster_id: &str,
        secrets: &Secrets,
        tls: Option<Tls>,
    ) -> Result<Arc<Self>, Error> {
        let failed = |source| Error {
            address: listen,
            source,
        };
        let listener = TcpListener::bind(listen).map_err(failed)?;
        listener.set_nonblocking(true).map_err(failed)?;
        let address = listener.local_addr().map_err(failed)?;
        let papers = Papers {
            keys: secrets.replication_keys(cluster_id),
            tls,
        };
        let gateway = GatewayQueue::default();
        let acceptor = Acceptor::new(listener, papers.clone(), gateway.clone());
        Ok(Arc::new(Self {
            address,
            papers,
            acceptor: acceptor.into(),
            gateway,
        }))
    }

    /// The address that is bound.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// The connections for the gateway, from now on. An earlier receiver gets no more.
    pub(crate) fn attach_gateway(&self) -> mpsc::Receiver<TcpStream> {
        let (sender, receiver) = mpsc::channel(limits::HANDSHAKES);
        *self.gateway.lock() = Some(sender);
        receiver
    }
}

impl Network for Streams {
    fn resolve(&self, seed: &str) -> BoxFuture<'_, io::Result<Vec<String>>> {
        let seed = seed.to_owned();
        async move {
            let found = timeout(LOOKUP, tokio::net::lookup_host(seed)).await??;
            Ok(one_family(found.collect(), self.address))
        }
        .boxed()
    }

    fn connect(&self, address: &str) -> BoxFuture<'_, io::Result<Connection>> {
        let address = address.to_owned();
        async move {
            let mut stream = socket::connect(&address).await?;
            stream.write_all(&[MARK]).await?;
            let greeted = socket::introduce(stream, &self.papers).await;
            greeted
                .map(connection)
                .map_err(|error| explain(&address, &error))
        }
        .boxed()
    }

    fn accept(&self) -> BoxFuture<'_, Connection> {
        async move { self.acceptor.lock().await.accept().await }.boxed()
    }
}

/// The queue of the gateway that runs, if one does.
#[derive(Clone, Default)]
struct GatewayQueue(Arc<Mutex<Option<mpsc::Sender<TcpStream>>>>);

impl GatewayQueue {
    fn lock(&self) -> MutexGuard<'_, Option<mpsc::Sender<TcpStream>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Closes the connection if no gateway runs or its queue is full; the other node dials again.
    fn pass(&self, stream: TcpStream) {
        if let Some(queue) = &*self.lock() {
            let _ = queue.try_send(stream);
        }
    }
}

/// A name with an IPv4 and an IPv6 address, such as `localhost`, is one node and not two. So only the
/// addresses in the family of `own` count, if there are any.
fn one_family(mut found: BTreeSet<SocketAddr>, own: SocketAddr) -> Vec<String> {
    let is_alike = |address: &SocketAddr| address.is_ipv4() == own.is_ipv4();
    if found.iter().any(is_alike) {
        found.retain(is_alike);
    }
    found.iter().map(SocketAddr::to_string).collect()
}

fn connection(stream: NetworkStream) -> Connection {
    match stream {
        NetworkStream::Raw { stream, .. } => Box::new(stream),
        NetworkStream::TlsServer { stream, .. } => Box::new(stream),
        NetworkStream::TlsClient { stream, .. } => Box::new(stream),
        NetworkStream::External { reader, writer, .. } => Box::new(tokio::io::join(reader, writer)),
    }
}

/// The error of a handshake with `address`, with the settings that can cause it.
fn explain(address: &str, error: &io::Error) -> io::Error {
    let message = match error.kind() {
        ErrorKind::PermissionDenied => format!(
            "the node at {address} has another cluster secret or cluster id; give all nodes the same \
             secret and cluster.id"
        ),
        ErrorKind::TimedOut => {
            format!("the node at {address} did not complete the handshake in time")
        }
        _ => format!(
            "the handshake with {address} failed ({error}); check that this is the cluster port of a \
             node without store.url, and that both nodes have the same TLS settings"
        ),
    };
    io::Error::new(error.kind(), message)
}
