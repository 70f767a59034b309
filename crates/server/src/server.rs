//! The HTTP listener, which accepts connections and passes their requests to the API. A *place* is a slot for one
//! connection, of which there are `api.max_connections`.
//!
//! ```text
//!   Bound ── the store is open ──> Listener ──> accept ──> connection: TLS, HTTP/1.1, HTTP/2 ──> Router
//!                                                 │  ^          │ notes what it waits for
//!                                                 v  │          v
//!                                      places (api.max_connections)   Activity
//!                                                    └── now and then: cuts clients that are too slow
//! ```
//!
//! The address is bound before the store is opened, so that an address in use is reported at once. It listens only
//! afterward, so that no client waits in a queue during recovery. Until then connections are refused, which clients and
//! load balancers understand.
//!
//! **Slow clients.** Every wait for a client has a timeout (see `activity`). When all places are taken and another
//! client waits for one, all these timeouts become short, so that clients that send nothing only displace each other.
//! Connections that wait for the node keep their places; while all of them do, new ones queue in the kernel. Callers
//! from outside of the installation cannot cause that (see `places`).
//!
//! What never lives here: routes, tokens, what a request means.

mod activity;
mod connection;
pub(crate) mod files;
pub(crate) mod places;
mod requests;
mod rewake;
mod stream;
mod window;

pub use activity::ClientWatch;
pub mod systemd;
pub mod tls;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use crane_core::limits;
use futures_util::future::BoxFuture;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep_until, timeout};

use crate::config::ApiConfig;
use crate::life::{Life, Phase};
use activity::{Activity, ClientTimeouts};
use connection::Shared;
use places::Places;
use requests::RequestLimits;
use tls::Tls;

/// How long connections may take to end when the node closes.
const CLOSING: Duration = Duration::from_secs(5);
/// How long a client that has just connected may take for its request when the node closes.
const LAST_REQUEST: Duration = Duration::from_secs(1);
/// How long a client may keep a connection waiting while others wait for a place.
const GRACE: Duration = Duration::from_millis(100);
/// The pause after the first failure to accept for lack of resources. It doubles up to a second.
const PAUSE: Duration = Duration::from_millis(20);

/// An address that belongs to this process and does not listen yet.
#[derive(Debug)]
pub struct Bound(TcpSocket);

/// An address that listens.
#[derive(Debug)]
pub struct Listener(TcpListener);

/// Takes `address`; port 0 takes any free one.
///
/// # Errors
/// As the system reports them, such as an address that is in use.
pub fn bind(address: SocketAddr) -> io::Result<Bound> {
    let socket = match address {
        SocketAddr::V4(_) => TcpSocket::new_v4()?,
        SocketAddr::V6(_) => TcpSocket::new_v6()?,
    };
    // Connections of a process that was killed linger; they must not keep its successor out.
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    Ok(Bound(socket))
}

impl Bound {
    /// The address, with the port that was taken.
    ///
    /// # Errors
    /// As the system reports them.
    pub fn address(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()
    }

    /// Lets clients connect.
    ///
    /// # Errors
    /// As the system reports them, such as another process that was faster.
    pub fn listen(self) -> io::Result<Listener> {
        self.0.listen(limits::LISTEN_BACKLOG).map(Listener)
    }
}

/// An HTTP server: the router that answers requests, with its limits and timeouts.
#[derive(Debug)]
pub struct Server {
    shared: Arc<Shared>,
    timeouts: ClientTimeouts,
    life: Life,
}

impl Server {
    /// Answers with `router` until `life` is closing.
    pub fn new(router: Router, config: &ApiConfig, tls: Option<Tls>, life: Life) -> Self {
        let limits = RequestLimits {
            head_bytes: config.max_header_bytes,
            body: config.body_timeout,
            body_rate: config.body_rate,
            write: config.write_timeout,
            body_lead: config.request_timeout.max(config.body_timeout),
        };
        Self {
            shared: Arc::new(Shared {
                router,
                http: connection::http(&limits),
                limits,
                tls,
                places: Arc::new(Places::new(files::room_for(config.max_connections))),
            }),
            timeouts: ClientTimeouts {
                head: config.header_timeout,
                write: config.write_timeout,
                idle: config.idle_timeout,
            },
            life,
        }
    }

    /// Accepts and answers until the life of the node is closing, and lets connections end then.
    pub fn run(self, listener: Listener) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let life = self.life.clone();
            let mut connections = Connections::new(self);
            tokio::select! {
                () = life.reached(Phase::Closing) => {}
                () = connections.accept(&listener.0) => {}
            }
            connections.take_rest(listener);
            connections.close().await;
        })
    }
}

/// The connections that are open.
#[derive(Debug)]
struct Connections {
    server: Server,
    tasks: JoinSet<()>,
    /// The open connections. Some may have ended since the last check.
    open: Vec<Open>,
    /// A connection that was accepted while every place was taken, and that waits for one.
    waiting: Option<(TcpStream, SocketAddr)>,
    looked: Instant,
}

/// A connection that has a place.
#[derive(Debug)]
struct Open {
    activity: Arc<Activity>,
    task: AbortHandle,
}

impl Connections {
    fn new(server: Server) -> Self {
        Self {
            server,
            tasks: JoinSet::new(),
            open: Vec::new(),
            waiting: None,
            looked: Instant::now(),
        }
    }

    /// Accepts connections forever.
    async fn accept(&mut self, listener: &TcpListener) {
        let mut pause = PAUSE;
        loop {
            let look_again = self.looked + self.look_every();
            tokio::select! {
                accepted = listener.accept(), if self.waiting.is_none() => match accepted {
                    Ok((stream, peer)) => {
                        pause = PAUSE;
                        self.seat(stream, peer);
                    }
                    Err(error) if concerns_one(&error) => {}
                    Err(error) => {
                        let open = self.tasks.len();
                        tracing::warn!(%error, open, "cannot accept a connection");
                        self.cut_slow(GRACE);
                        tokio::time::sleep(pause).await;
                        pause = (2 * pause).min(Duration::from_secs(1));
                    }
                },
                Some(_) = self.tasks.join_next() => {
                    if let Some((stream, peer)) = self.waiting.take() {
                        self.seat(stream, peer);
                    }
                }
                // The timer runs only while there are connections.
                () = sleep_until(look_again), if !self.tasks.is_empty() => {
                    match self.waiting {
                        Some(_) => self.make_room(),
                        None => self.cut_slow(Duration::MAX),
                    }
                }
            }
        }
    }

    /// Serves a connection if a place is free, or else lets it wait for one.
    fn seat(&mut self, stream: TcpStream, peer: SocketAddr) {
        if self.tasks.len() >= self.server.shared.places.all() {
            self.waiting = Some((stream, peer));
            return;
        }
        let activity = Arc::new(Activity::new());
        let shared = Arc::clone(&self.server.shared);
        let served = connection::serve(stream, peer, shared, Arc::clone(&activity));
        let task = self.tasks.spawn(served);
        self.open.push(Open { activity, task });
    }

    /// The interval between checks for slow clients, which is a fraction of the shortest timeout.
    fn look_every(&self) -> Duration {
        let ClientTimeouts { head, write, idle } = self.server.timeouts;
        let shortest = match self.waiting {
            Some(_) => GRACE,
            None => head.min(write).min(idle),
        };
        (shortest / 4).clamp(Duration::from_millis(20), Duration::from_secs(1))
    }

    /// Frees places for a client that waits for one.
    fn make_room(&mut self) {
        self.cut_slow(GRACE);
        // Also close the connections of outside callers. A client that is never idle for long could otherwise keep its
        // place with requests that are refused.
        for Open { activity, .. } in &self.open {
            if activity.is_foreign() {
                activity.close();
            }
        }
    }

    /// Cuts the connections whose clients have taken longer than they may, or than `most`.
    fn cut_slow(&mut self, most: Duration) {
        self.looked = Instant::now();
        let timeouts = self.server.timeouts;
        self.open.retain(|Open { activity, task }| {
            let is_overdue = activity.is_overdue(&timeouts, most);
            if is_overdue {
                task.abort();
            }
            !is_overdue && !task.is_finished()
        });
    }

    /// Accepts all connections in the backlog, and closes the listener. The system would otherwise reset them, although
    /// their clients may already have sent a request.
    fn take_rest(&mut self, listener: Listener) {
        let Ok(listener) = listener.0.into_std() else {
            return;
        };
        while self.waiting.is_none() {
            match listener.accept() {
                Ok((stream, peer)) => {
                    let stream = stream
                        .set_nonblocking(true)
                        .and_then(|()| TcpStream::from_std(stream));
                    if let Ok(stream) = stream {
                        self.seat(stream, peer);
                    }
                }
                Err(error) if concerns_one(&error) => {}
                // There are no more, or no room for them.
                Err(_) => return,
            }
        }
    }

    /// Waits a limited time for the responses in progress. A client that has just connected may still send its first
    /// request; no other connection starts a new one.
    async fn close(mut self) {
        for new_ones in [false, true] {
            for Open { activity, .. } in &self.open {
                if new_ones || activity.has_served() {
                    activity.close();
                }
            }
            let allowed = if new_ones { CLOSING } else { LAST_REQUEST };
            let all_ended = async { while self.tasks.join_next().await.is_some() {} };
            if timeout(allowed, all_ended).await.is_ok() {
                return;
            }
        }
        let open = self.tasks.len();
        tracing::warn!(open, "connections were cut after {CLOSING:?} of closing");
        self.tasks.shutdown().await;
    }
}

/// Whether a failure to accept is about that one connection and the next one may be fine.
fn concerns_one(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::ConnectionAborted
            | io::ErrorKind::ConnectionRefused
            | io::ErrorKind::ConnectionReset
            | io::ErrorKind::Interrupted
            | io::ErrorKind::PermissionDenied
    )
}
