//! The connections between the members of a replicated store. A *link* is an outgoing connection with a queue of
//! frames. Each connection begins with an exchange of greetings (*hellos*), and a *survey* greets many nodes at once. A
//! message that cannot be sent soon is dropped, and its sender repeats it.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use crane_core::limits;
use futures_util::future::join_all;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, BufStream};
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::inbox::Input;
use super::protocol::{self, COPY, HELLO, Hello, NOTE, RAFT};
use super::shared::Shared;
use super::{Connection, transfer};
use crate::embedded::lock;

/// How long connecting and the two hellos may take.
const GREETING: Duration = Duration::from_secs(2);
/// The pause before a link connects again.
const REDIAL: Duration = Duration::from_millis(50);
const BUFFER_BYTES: usize = 64 << 10;

/// A connection after the hellos.
pub(super) type Greeted = BufStream<Connection>;

/// The responses to one round of greetings.
#[derive(Debug, Default)]
pub(super) struct Survey {
    pub(super) hellos: Vec<Arc<Hello>>,
    /// Each address that has not responded, with the error.
    pub(super) silent: Vec<(String, String)>,
}

struct Link {
    queue: mpsc::Sender<(u8, Bytes)>,
    /// Whether its last connection has ended or failed.
    is_down: Arc<AtomicBool>,
    is_used: bool,
}

/// The outgoing connections, by address.
pub(super) struct Links {
    shared: Arc<Shared>,
    open: HashMap<String, Link>,
}

impl Links {
    pub(super) fn new(shared: Arc<Shared>) -> Self {
        Self {
            shared,
            open: HashMap::new(),
        }
    }

    /// Queues a frame for the node at `address`.
    pub(super) fn send(&mut self, address: &str, kind: u8, body: Bytes) {
        if !self.open.contains_key(address) {
            let (queue, frames) = mpsc::channel(limits::LINK_MESSAGES);
            let is_down = Arc::<AtomicBool>::default();
            let link = keep_link(
                Arc::clone(&self.shared),
                address.to_owned(),
                frames,
                Arc::clone(&is_down),
            );
            drop(self.shared.engine.spawn(link));
            self.open.insert(
                address.to_owned(),
                Link {
                    queue,
                    is_down,
                    is_used: true,
                },
            );
        }
        if let Some(link) = self.open.get_mut(address) {
            link.is_used = true;
            let _ = link.queue.try_send((kind, body));
        }
    }

    pub(super) fn is_down(&self, address: &str) -> bool {
        self.open
            .get(address)
            .is_some_and(|link| link.is_down.load(Ordering::Relaxed))
    }

    /// Closes the links that were not used since the last call.
    pub(super) fn prune(&mut self) {
        self.open
            .retain(|_, link| std::mem::take(&mut link.is_used));
    }
}

async fn keep_link(
    shared: Arc<Shared>,
    address: String,
    mut frames: mpsc::Receiver<(u8, Bytes)>,
    is_down: Arc<AtomicBool>,
) {
    while let Some(first) = frames.recv().await {
        let sent = async {
            let (connection, _) = dial(&shared, &address).await?;
            is_down.store(false, Ordering::Relaxed);
            pump(connection, first, &mut frames).await
        };
        if let Err(error) = sent.await {
            if !is_down.swap(true, Ordering::Relaxed) {
                tracing::info!(address, %error, "no connection to a member");
            }
            tokio::time::sleep(REDIAL).await;
            while frames.try_recv().is_ok() {}
        }
    }
}

/// Sends frames until the link is dropped or the connection ends.
async fn pump(
    mut connection: Greeted,
    first: (u8, Bytes),
    frames: &mut mpsc::Receiver<(u8, Bytes)>,
) -> io::Result<()> {
    let mut next = Some(first);
    while let Some((kind, body)) = next {
        protocol::write(&mut connection, kind, &body).await?;
        next = frames.try_recv().ok();
        if next.is_none() {
            connection.flush().await?;
            next = tokio::select! {
                frame = frames.recv() => frame,
                // The other side sends nothing, so this is the end of the connection.
                read = connection.read_u8() => return Err(read.err().unwrap_or_else(|| io::ErrorKind::InvalidData.into())),
            };
        }
    }
    Ok(())
}

/// Connects to a node and exchanges hellos.
pub(super) async fn dial(shared: &Shared, address: &str) -> io::Result<(Greeted, Arc<Hello>)> {
    let greeted = async { greet(shared, shared.options.network.connect(address).await?).await };
    timeout(GREETING, greeted).await?
}

async fn greet(shared: &Shared, connection: Connection) -> io::Result<(Greeted, Arc<Hello>)> {
    let mut connection = BufStream::with_capacity(BUFFER_BYTES, BUFFER_BYTES, connection);
    let clock = shared.store_clock.as_ref();
    let mine = protocol::encode(&Hello {
        now: Some(shared.machine_now().0),
        store_now: clock.and_then(|clock| clock.store()).map(|now| now.0),
        common_level: shared.feature_level.load(Ordering::Relaxed),
        ..lock(&shared.hello).clone()
    });
    protocol::send(&mut connection, HELLO, &mine).await?;
    let (HELLO, body) = protocol::read(&mut connection).await? else {
        return Err(io::Error::other("missing hello"));
    };
    let hello: Arc<Hello> = Arc::new(protocol::decode(&body)?);
    let cluster = lock(&shared.hello).cluster;
    if hello.cluster == cluster {
        lock(&shared.heard_levels).insert(hello.node.clone(), hello.feature_level);
    }
    shared.inbox.push(Input::Met(Arc::clone(&hello)));
    Ok((connection, hello))
}

/// Serves all incoming connections in the background. Call it once the hello shows whether the node has a cluster.
pub(super) fn listen(shared: &Arc<Shared>) {
    drop(shared.engine.spawn(accept_all(Arc::clone(shared))));
}

async fn accept_all(shared: Arc<Shared>) {
    loop {
        let connection = shared.options.network.accept().await;
        let served = Arc::clone(&shared);
        drop(shared.engine.spawn(async move {
            if let Err(error) = serve(&served, connection).await {
                tracing::debug!(%error, "a connection from a member has ended");
            }
        }));
    }
}

async fn serve(shared: &Shared, connection: Connection) -> io::Result<()> {
    // Read the cluster id before the greeting, which may make this node join. The other node must then reconnect,
    // because the driver starts only now and needs a hello to find the leader.
    let cluster = lock(&shared.hello).cluster;
    let (mut connection, hello) = timeout(GREETING, greet(shared, connection)).await??;
    if cluster.is_none() || hello.cluster != cluster {
        return Ok(());
    }
    loop {
        let input = match protocol::read(&mut connection).await? {
            (RAFT, body) => Input::Raft(hello.member, body),
            (NOTE, body) if let Ok(note) = protocol::decode(&body) => {
                Input::Note(Arc::clone(&hello), note)
            }
            (COPY, _) => return transfer::send(shared, connection, &hello).await,
            _ => continue,
        };
        if shared.inbox.push(input).is_some() {
            return Ok(());
        }
    }
}

/// Greets the nodes behind these names in the background. The inbox gets each hello, and at last the [`Survey`].
pub(super) fn survey(shared: &Arc<Shared>, names: Vec<String>) {
    let asking = Arc::clone(shared);
    drop(shared.engine.spawn(async move {
        let mut survey = Survey::default();
        for (address, greeted) in join_all(names.iter().map(|name| greet_all(&asking, name)))
            .await
            .into_iter()
            .flatten()
        {
            match greeted {
                Ok(hello) => survey.hellos.push(hello),
                Err(error) => survey.silent.push((address, error.to_string())),
            }
        }
        asking.inbox.push(Input::Surveyed(survey));
    }));
}

/// The hello of each node with this name, or the error.
async fn greet_all(shared: &Shared, name: &str) -> Vec<(String, io::Result<Arc<Hello>>)> {
    let addresses = match timeout(GREETING, shared.options.network.resolve(name)).await {
        Ok(Ok(addresses)) if !addresses.is_empty() => addresses,
        Ok(Err(error)) => return vec![(name.to_owned(), Err(error))],
        Ok(Ok(_)) | Err(_) => {
            return vec![(
                name.to_owned(),
                Err(io::Error::other("the name is not found")),
            )];
        }
    };
    let greeted = join_all(addresses.iter().map(|address| dial(shared, address))).await;
    addresses
        .into_iter()
        .zip(greeted)
        .map(|(address, greeted)| (address, greeted.map(|(_, hello)| hello)))
        .collect()
}
