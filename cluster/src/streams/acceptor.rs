//! Accepts connections on the cluster port, which the replicated store and the gateway share. The first byte tells them
//! apart: a connection of the store gets its handshake in a task of its own, and any other is passed to the gateway.
//! The handshake is optional TLS and then the *greeting*, in which both sides prove that they know a secret of the
//! cluster. `Papers` are this node's credentials for it.

use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::time::Duration;

use crane_core::limits;
use crane_store::replicated::Connection;
use tokio::io::AsyncReadExt as _;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep_until, timeout};
use tracing::{debug, warn};

use super::{GatewayQueue, MARK, connection};
use crate::gateway::socket::{self, Papers};

/// Shortest time between two warnings of one kind.
const WARNING_INTERVAL: Duration = Duration::from_secs(30);

/// Accepts the store's connections. All state is here and none in the future of [`Acceptor::accept`], which makes that
/// future cancel safe.
pub(super) struct Acceptor {
    port: Port,
    papers: Papers,
    gateway: GatewayQueue,
    /// `None` for a connection that went to the gateway.
    handshakes: JoinSet<(SocketAddr, io::Result<Option<Connection>>)>,
    /// The handshakes, oldest first.
    order: VecDeque<AbortHandle>,
    refusals: Throttle,
}

impl Acceptor {
    pub(super) fn new(bound: std::net::TcpListener, papers: Papers, gateway: GatewayQueue) -> Self {
        let port = Port {
            registered: None,
            bound,
            rests_until: None,
            failures: Throttle::default(),
        };
        Self {
            port,
            papers,
            gateway,
            handshakes: JoinSet::new(),
            order: VecDeque::new(),
            refusals: Throttle::default(),
        }
    }

    /// The next connection of the store whose handshake has succeeded.
    pub(super) async fn accept(&mut self) -> Connection {
        loop {
            tokio::select! {
                biased;
                Some(ended) = self.handshakes.join_next() => match ended {
                    Ok((_, Ok(Some(connection)))) => return connection,
                    Ok((from, Err(error))) => self.log_failure(from, &error),
                    Ok((_, Ok(None))) | Err(_) => {}
                },
                (stream, from) = self.port.accept() => self.start_handshake(stream, from),
            }
        }
    }

    /// At the limit, the oldest handshake ends. If the newest had to wait instead, a few hundred silent
    /// connections would keep all nodes out.
    fn start_handshake(&mut self, stream: TcpStream, from: SocketAddr) {
        self.order.retain(|task| !task.is_finished());
        if self.order.len() >= limits::HANDSHAKES
            && let Some(oldest) = self.order.pop_front()
        {
            oldest.abort();
        }
        let (papers, gateway) = (self.papers.clone(), self.gateway.clone());
        let task = async move { (from, handshake(stream, &papers, &gateway).await) };
        self.order.push_back(self.handshakes.spawn(task));
    }

    fn log_failure(&mut self, from: SocketAddr, error: &io::Error) {
        // The errors of the greeting and of TLS. Port scans and health checks cause others.
        let is_refusal = matches!(
            error.kind(),
            ErrorKind::PermissionDenied | ErrorKind::InvalidData
        );
        if is_refusal && self.refusals.allows() {
            warn!(%from, %error, "refused a node with another cluster secret, cluster id or TLS setting");
        } else {
            debug!(%from, %error, "a handshake failed");
        }
    }
}

/// Passes `stream` to the gateway, or returns it as a connection of the store.
async fn handshake(
    mut stream: TcpStream,
    papers: &Papers,
    gateway: &GatewayQueue,
) -> io::Result<Option<Connection>> {
    let mut first = [0];
    if timeout(socket::GREETING, stream.peek(&mut first)).await?? == 0 {
        return Err(ErrorKind::UnexpectedEof.into());
    }
    if first != [MARK] {
        // The gateway registers it with its own runtime.
        gateway.pass(stream.into_std()?);
        return Ok(None);
    }
    stream.read_exact(&mut first).await?;
    Ok(Some(connection(socket::welcome(stream, papers).await?)))
}

/// A listener that is registered with the runtime that polls it.
struct Port {
    registered: Option<TcpListener>,
    bound: std::net::TcpListener,
    rests_until: Option<Instant>,
    failures: Throttle,
}

impl Port {
    /// The next connection. After an error, such as a lack of file descriptors, it rests and tries again.
    async fn accept(&mut self) -> (TcpStream, SocketAddr) {
        loop {
            if let Some(deadline) = self.rests_until {
                sleep_until(deadline).await;
                self.rests_until = None;
            }
            match self.try_accept().await {
                Ok(accepted) => return accepted,
                // The fault of one client, which must not delay the others.
                Err(error) if error.kind() == ErrorKind::ConnectionAborted => {}
                Err(error) => {
                    if self.failures.allows() {
                        warn!(%error, "cannot accept connections of other nodes at the moment");
                    }
                    // An error that is not the system's is Tokio's: the runtime has ended.
                    if error.raw_os_error().is_none() {
                        self.registered = None;
                    }
                    self.rests_until = Some(Instant::now() + socket::REST);
                }
            }
        }
    }

    async fn try_accept(&mut self) -> io::Result<(TcpStream, SocketAddr)> {
        let listener = match &mut self.registered {
            Some(listener) => listener,
            empty @ None => empty.insert(TcpListener::from_std(self.bound.try_clone()?)?),
        };
        listener.accept().await
    }
}

/// Allows one warning in [`WARNING_INTERVAL`].
#[derive(Default)]
struct Throttle(Option<Instant>);

impl Throttle {
    fn allows(&mut self) -> bool {
        let is_due = self.0.is_none_or(|last| last.elapsed() >= WARNING_INTERVAL);
        if is_due {
            self.0 = Some(Instant::now());
        }
        is_due
    }
}
