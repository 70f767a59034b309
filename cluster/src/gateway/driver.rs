//! The gateway's event loop, which keeps a ractor session open to every other node. It dials the nodes that gossip
//! lists, accepts their connections, dials again when a session is lost, and stops the sessions of nodes that are down.
//!
//! Each connection begins with the *greeting*, a handshake in which both sides prove that they know a secret of the
//! cluster. `Papers` are this node's credentials for connecting.

use std::collections::HashMap;
use std::future::Future;
use std::io::ErrorKind;
use std::time::Duration;

use crane_core::{NodeName, limits};
use ractor::{ActorId, ActorRef};
use ractor_cluster::node::NodeServerSessionInformation as Session;
use ractor_cluster::{NetworkStream, NodeEventSubscription, NodeServerMessage, NodeSessionMessage};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;
use tracing::{debug, info, warn};

use super::actor::GatewayMsg;
use super::dial::Dialer;
use super::listener::Listener;
use super::peers::{Link, Peers};
use super::socket::Papers;
use super::{Error, Options, Refused, Wanted, groups, socket};
use crate::network::Stream;
use crate::ownership::protocol::Elapsed;

/// How often the driver checks what is due.
const TICK: Duration = Duration::from_millis(100);
/// How often the driver checks what is due while all sessions are ready and no node has to be dialed.
const IDLE_TICK: Duration = Duration::from_secs(2);
/// How long a session may take to become ready after the greeting. Until then, ractor may prefer it to newer sessions
/// with the same node.
const INTRODUCTION: Duration = Duration::from_secs(5);

/// After so many tries a warning is logged that the node cannot be reached.
const PATIENT: u32 = 4;

enum SessionChange {
    Opened(Session),
    Authenticated(Session),
    Ready(Session),
    Gone(Session),
}

enum Made {
    Dialed(Wanted, std::io::Result<NetworkStream>),
    /// The result of probing a node that is down, which tells whether anything listens at its address.
    Knocked(Wanted, std::io::Result<()>),
    Welcomed(std::io::Result<NetworkStream>),
}

/// Forwards session events to the driver. It is called inside ractor's own actor, so it must not block.
struct SessionListener(mpsc::Sender<SessionChange>);

impl SessionListener {
    fn send(&self, change: SessionChange) {
        if self.0.try_send(change).is_err() {
            warn!("the gateway is too busy to note all changes of its sessions");
        }
    }
}

impl NodeEventSubscription for SessionListener {
    fn node_session_opened(&self, session: Session) {
        self.send(SessionChange::Opened(session));
    }

    fn node_session_disconnected(&self, session: Session) {
        self.send(SessionChange::Gone(session));
    }

    fn node_session_authenticated(&self, session: Session) {
        self.send(SessionChange::Authenticated(session));
    }

    fn node_session_ready(&self, session: Session) {
        self.send(SessionChange::Ready(session));
    }
}

struct Open {
    actor: ActorRef<NodeSessionMessage>,
    opened: Instant,
    is_ready: bool,
    /// The node at the other end, once it has sent its name.
    peer: Option<(NodeName, String)>,
}

pub(super) struct Driver {
    papers: Papers,
    peers: Peers,
    server: ActorRef<NodeServerMessage>,
    actor: ActorRef<GatewayMsg>,
    refused: mpsc::Sender<Refused>,
    dialer: Dialer,
    sessions: HashMap<ActorId, Open>,
    events: mpsc::Receiver<SessionChange>,
    made: JoinSet<Made>,
    started: Instant,
}

impl Driver {
    pub(super) fn new(
        options: Options,
        server: ActorRef<NodeServerMessage>,
        actor: ActorRef<GatewayMsg>,
        refused: mpsc::Sender<Refused>,
    ) -> Result<Self, Error> {
        let (sender, events) = mpsc::channel(limits::GATEWAY_EVENTS);
        let subscribe = NodeServerMessage::SubscribeToEvents {
            id: "gateway".into(),
            subscription: Box::new(SessionListener(sender)),
        };
        let subscribed = server.cast(subscribe);
        subscribed.map_err(|error| Error::Spawn(error.to_string()))?;
        Ok(Self {
            dialer: Dialer::new(options.node.clone()),
            papers: Papers {
                keys: options.secrets.session_keys(&options.cluster),
                tls: options.tls,
            },
            peers: options.peers,
            server,
            actor,
            refused,
            sessions: HashMap::new(),
            events,
            made: JoinSet::new(),
            started: Instant::now(),
        })
    }

    /// Runs until one of the gateway's actors has ended, or the last handle of the gateway is dropped.
    pub(super) async fn run(
        mut self,
        mut listener: Listener,
        mut wants: watch::Receiver<Vec<Wanted>>,
        ends: impl Future<Output = ()> + Send,
    ) {
        tokio::pin!(ends);
        let mut ticked_at = Instant::now();
        loop {
            let tick_at = ticked_at + if self.is_idle() { IDLE_TICK } else { TICK };
            tokio::select! {
                () = &mut ends => {
                    warn!("the gateway has stopped");
                    break;
                }
                changed = wants.changed() => {
                    if changed.is_err() {
                        break;
                    }
                    let wanted = wants.borrow_and_update().clone();
                    self.want(&wanted);
                }
                Some(change) = self.events.recv() => self.session_changed(change),
                Some(made) = self.made.join_next() => {
                    if let Ok(made) = made {
                        self.made(made).await;
                    }
                }
                accepted = listener.accept(), if self.made.len() < limits::HANDSHAKES => {
                    self.accepted(accepted).await;
                }
                () = tokio::time::sleep_until(tick_at) => {
                    ticked_at = Instant::now();
                    self.tick();
                }
            }
        }
    }

    fn is_idle(&self) -> bool {
        self.sessions.values().all(|open| open.is_ready)
            && self.dialer.is_done(|node, boot| self.peers.has(node, boot))
    }

    fn now(&self) -> Elapsed {
        Elapsed(self.started.elapsed())
    }

    fn want(&mut self, wanted: &[Wanted]) {
        let now = self.now();
        self.dialer.want(now, wanted);
        for open in self.sessions.values() {
            if let Some((node, boot)) = &open.peer
                && self.dialer.knows(node, boot)
                && !self.dialer.wants(node, boot)
            {
                info!(%node, "gossip has lost a node, its session is stopped");
                open.actor.stop(Some("gossip has lost the node".into()));
                self.peers.disconnect(node, boot);
            }
        }
        self.tick();
    }

    fn tick(&mut self) {
        let now = self.now();
        for open in self.sessions.values() {
            if !open.is_ready && open.opened.elapsed() >= INTRODUCTION {
                debug!(peer = ?open.peer, "a session has not become ready in time");
                open.actor.stop(Some("no introduction in time".into()));
            }
        }
        let peers = self.peers.clone();
        for dial in self.dialer.due(now, |node, boot| peers.has(node, boot)) {
            let papers = self.papers.clone();
            self.made.spawn(async move {
                let address = &dial.wanted.address;
                if dial.probe {
                    let knocked = socket::knock(address).await;
                    return Made::Knocked(dial.wanted, knocked);
                }
                let dialed = socket::dial(address, &papers).await;
                Made::Dialed(dial.wanted, dialed)
            });
        }
    }

    async fn accepted(&mut self, accepted: std::io::Result<Stream>) {
        match accepted {
            Ok(stream) => {
                let papers = self.papers.clone();
                self.made
                    .spawn(async move { Made::Welcomed(socket::answer(stream, &papers).await) });
            }
            Err(error) => {
                warn!(%error, "the gateway cannot accept connections at the moment");
                tokio::time::sleep(socket::REST).await;
            }
        }
    }

    async fn made(&mut self, made: Made) {
        let now = self.now();
        match made {
            Made::Welcomed(Ok(stream)) => self.open(stream, true),
            Made::Welcomed(Err(error)) => debug!(%error, "a connection was not welcome"),
            Made::Dialed(wanted, dialed) => {
                self.dialer.dialed(now, &wanted, crate::random());
                match dialed {
                    Ok(stream) => self.open(stream, false),
                    Err(error) => self.not_reached(&wanted, &error),
                }
            }
            Made::Knocked(wanted, knocked) => {
                self.dialer.dialed(now, &wanted, crate::random());
                let Wanted { node, boot, .. } = wanted;
                if knocked.is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused) {
                    self.dialer.learned(&node);
                    let _ = self.refused.send(Refused { node, boot }).await;
                }
            }
        }
    }

    /// Logs a failed dial, as a warning once it is clear that the node is not just starting.
    fn not_reached(&self, wanted: &Wanted, error: &std::io::Error) {
        let Wanted { node, address, .. } = wanted;
        if self.dialer.tries(node) == PATIENT {
            warn!(%node, address, %error, "gossip reaches this node, a connection does not; it is tried again until it succeeds");
        } else {
            debug!(%node, address, %error, "a node was not reached");
        }
    }

    fn open(&self, stream: NetworkStream, is_server: bool) {
        let stream = Box::new(stream);
        let opened = NodeServerMessage::ConnectionOpened { stream, is_server };
        if self.server.cast(opened).is_err() {
            debug!("a connection came while the gateway stops");
        }
    }

    fn session_changed(&mut self, change: SessionChange) {
        match change {
            SessionChange::Opened(session) => {
                let open = Open {
                    actor: session.actor.clone(),
                    opened: Instant::now(),
                    is_ready: false,
                    peer: None,
                };
                self.sessions.insert(session.actor.get_id(), open);
            }
            SessionChange::Authenticated(session) => {
                if let Some(open) = self.sessions.get_mut(&session.actor.get_id()) {
                    open.peer = peer_of(&session);
                }
            }
            SessionChange::Ready(session) => self.ready(&session),
            SessionChange::Gone(session) => self.gone(&session),
        }
    }

    fn ready(&mut self, session: &Session) {
        let Some((node, boot)) = peer_of(session) else {
            warn!("a session ends: the other node has sent no name");
            session.actor.stop(None);
            return;
        };
        if self.dialer.knows(&node, &boot) && !self.dialer.wants(&node, &boot) {
            session.actor.stop(Some("gossip has lost the node".into()));
            return;
        }
        let Some(gateway) = groups::gateway_of(session, &node, &boot) else {
            warn!(%node, "a node has no gateway");
            session.actor.stop(None);
            return;
        };
        if let Some(open) = self.sessions.get_mut(&session.actor.get_id()) {
            open.is_ready = true;
        }
        info!(%node, "connected with a node");
        let now = self.now();
        self.dialer.met(now, &node);
        self.peers.connect(node, Link::new(boot, gateway.into()));
    }

    fn gone(&mut self, session: &Session) {
        self.sessions.remove(&session.actor.get_id());
        let Some((node, boot)) = peer_of(session) else {
            return;
        };
        // Of two sessions with the same node one is dropped; the other one stays. If that is not ready yet, the link
        // is still that of the dropped one.
        let other = self.sessions.values().any(|open| {
            let peer = open.peer.as_ref();
            open.is_ready && peer.is_some_and(|(name, id)| *name == node && *id == boot)
        });
        if !other && self.peers.disconnect(&node, &boot) {
            info!(%node, "the connection with a node is lost");
        }
    }
}

/// Stop the actors however the driver ends. Otherwise they would answer for a gateway that nobody can reach.
impl Drop for Driver {
    fn drop(&mut self) {
        self.server.stop(None);
        self.actor.stop(None);
        self.peers.clear();
    }
}

/// Name and process of the node at the other end: `name#boot@host`.
fn peer_of(session: &Session) -> Option<(NodeName, String)> {
    let name = &session.peer_name.as_ref()?.name;
    let (node, _) = name.rsplit_once('@')?;
    let (node, boot) = node.rsplit_once('#')?;
    Some((NodeName::new(node), boot.to_owned()))
}

#[cfg(test)]
mod tests {
    use ractor::{Actor, ActorCell, ActorProcessingErr};

    use super::*;

    /// Stands for any of the actors, which get no message here.
    struct Idle;

    impl Actor for Idle {
        type Msg = ();
        type State = ();
        type Arguments = ();

        async fn pre_start(&self, _: ActorRef<()>, (): ()) -> Result<(), ActorProcessingErr> {
            Ok(())
        }
    }

    async fn idle() -> ActorCell {
        Idle::spawn(None, Idle, ()).await.unwrap().0.get_cell()
    }

    async fn driver() -> Driver {
        Driver {
            papers: Papers {
                keys: Vec::new(),
                tls: None,
            },
            peers: Peers::default(),
            server: idle().await.into(),
            actor: idle().await.into(),
            refused: mpsc::channel(1).0,
            dialer: Dialer::new(NodeName::new("a")),
            sessions: HashMap::new(),
            events: mpsc::channel(1).1,
            made: JoinSet::new(),
            started: Instant::now(),
        }
    }

    /// Adds an authenticated session with the node `b`.
    async fn session(driver: &mut Driver, is_ready: bool) -> Session {
        let mut session = Session {
            actor: idle().await.into(),
            peer_name: None,
            is_server: false,
            node_id: 0,
            peer_addr: String::new(),
        };
        session.peer_name.get_or_insert_default().name = "b#1@host".to_owned();
        driver.session_changed(SessionChange::Opened(session.clone()));
        driver.session_changed(SessionChange::Authenticated(session.clone()));
        if is_ready {
            let open = driver.sessions.get_mut(&session.actor.get_id());
            open.unwrap().is_ready = true;
            let link = Link::new("1".to_owned(), idle().await.into());
            driver.peers.connect(NodeName::new("b"), link);
        }
        session
    }

    #[tokio::test]
    async fn a_link_outlasts_a_session_only_if_another_one_is_ready() {
        for (was_ready, other_is_ready) in [(true, false), (true, true), (false, true)] {
            let mut driver = driver().await;
            let dropped = session(&mut driver, was_ready).await;
            session(&mut driver, other_is_ready).await;
            driver.session_changed(SessionChange::Gone(dropped));
            assert_eq!(driver.peers.reaches(&NodeName::new("b")), other_is_ready);
        }
    }
}
