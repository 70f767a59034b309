//! The simulated network, which carries datagrams and streams between nodes. Node N is `nN:7000`, at 127.0.0.N.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr};

use async_trait::async_trait;
use crane_cluster::network::{Acceptor, Datagrams, Network, Stream};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, ReadHalf, WriteHalf, duplex, split};
use tokio::sync::mpsc::{Receiver, Sender, channel};

use super::conditions::Condition;
use super::scheduler::{Process, absorb};
use super::{Global, Machine, Millis, below, one_in, sleep, timeout};

/// How many datagrams or connections may wait at a socket.
const BACKLOG: usize = 128;
const WINDOW_BYTES: usize = 64 << 10;
/// The gateway's `TCP_USER_TIMEOUT`.
const UNACKNOWLEDGED: Millis = 8_000;

type Datagram = (Vec<u8>, SocketAddr);
type Ports<T> = Global<BTreeMap<Machine, Sender<T>>>;

static UDP: Ports<Datagram> = Global::new();
static TCP: Ports<DuplexStream> = Global::new();

pub(crate) fn name(node: Machine) -> String {
    format!("n{node}:7000")
}

pub(crate) fn address(node: Machine) -> SocketAddr {
    ([127, 0, 0, node as u8], 7000).into()
}

fn machine_at(address: SocketAddr) -> Machine {
    match address.ip() {
        IpAddr::V4(ip) => ip.octets()[3].into(),
        IpAddr::V6(ip) => unreachable!("no node has the address {ip}"),
    }
}

fn is_unlucky() -> bool {
    Condition::SlowNetwork.holds() && one_in(10)
}

/// Waits for as long as one message takes to travel. As with TCP, a cut link delays the message.
pub(crate) async fn travel(from: Machine, to: Machine) {
    sleep(below(if is_unlucky() { 300 } else { 2 })).await;
    while Condition::Cut(from, to).holds() {
        sleep(50 + below(150)).await;
    }
}

fn open<T>(ports: &Ports<T>, address: SocketAddr) -> io::Result<Receiver<T>> {
    ports.with(|ports| {
        let machine = machine_at(address);
        if ports.get(&machine).is_some_and(|port| !port.is_closed()) {
            return Err(ErrorKind::AddrInUse.into());
        }
        let (sender, receiver) = channel(BACKLOG);
        ports.insert(machine, sender);
        Ok(receiver)
    })
}

fn deliver<T>(ports: &Ports<T>, to: Machine, item: T) -> bool {
    ports.with(|ports| {
        ports
            .get(&to)
            .is_some_and(|port| port.try_send(item).is_ok())
    })
}

pub(crate) struct Simulated;

#[async_trait]
impl Network for Simulated {
    async fn resolve(&self, wanted: &str) -> io::Result<Vec<SocketAddr>> {
        let named = || (1..=9).find(|node| name(*node) == wanted).map(address);
        Ok(vec![
            wanted
                .parse()
                .ok()
                .or_else(named)
                .ok_or(ErrorKind::NotFound)?,
        ])
    }

    async fn bind(&self, address: SocketAddr) -> io::Result<Box<dyn Datagrams>> {
        Ok(Box::new(Socket(address, open(&UDP, address)?)))
    }

    async fn listen(&self, address: SocketAddr) -> io::Result<(Box<dyn Acceptor>, SocketAddr)> {
        Ok((Box::new(Listener(open(&TCP, address)?)), address))
    }

    async fn connect(&self, name: &str) -> io::Result<Stream> {
        let (from, to) = (
            Process::current().machine,
            machine_at(self.resolve(name).await?[0]),
        );
        travel(from, to).await;
        travel(to, from).await;
        let ((dialed, near), (far, accepted)) = (duplex(WINDOW_BYTES), duplex(WINDOW_BYTES));
        if !deliver(&TCP, to, accepted) {
            return Err(ErrorKind::ConnectionRefused.into());
        }
        let (near, far) = (split(near), split(far));
        Process::outside().spawn(async move {
            tokio::select! {
                _ = carry(near.0, far.1, from, to) => {}
                _ = carry(far.0, near.1, to, from) => {}
            }
        });
        Ok(Stream::Memory(dialed))
    }
}

/// Carries one direction of a stream until it ends or breaks.
async fn carry(
    mut source: ReadHalf<DuplexStream>,
    mut sink: WriteHalf<DuplexStream>,
    from: Machine,
    to: Machine,
) -> Option<()> {
    let mut buffer = vec![0; WINDOW_BYTES];
    loop {
        let length = source.read(&mut buffer).await.ok()?;
        // Hash only the length, since the bytes vary: ractor_cluster sends the number of a real port, which nobody
        // uses.
        absorb(&length.to_le_bytes());
        timeout(UNACKNOWLEDGED, travel(from, to)).await?;
        if length == 0 || Condition::Resets(from).holds() {
            return None;
        }
        sink.write_all(&buffer[..length]).await.ok()?;
    }
}

struct Listener(Receiver<DuplexStream>);

#[async_trait]
impl Acceptor for Listener {
    async fn next(&mut self) -> io::Result<Stream> {
        Ok(Stream::Memory(
            self.0.recv().await.ok_or(ErrorKind::BrokenPipe)?,
        ))
    }
}

struct Socket(SocketAddr, Receiver<Datagram>);

#[async_trait]
impl Datagrams for Socket {
    async fn send(&self, bytes: &[u8], to: SocketAddr) -> io::Result<()> {
        let (from, to) = (machine_at(self.0), machine_at(to));
        absorb(bytes);
        if Condition::Cut(from, to).holds() || is_unlucky() {
            return Ok(());
        }
        for _ in 0..=u8::from(is_unlucky()) {
            let datagram = (bytes.to_vec(), self.0);
            Process::outside().spawn(async move {
                travel(from, to).await;
                deliver(&UDP, to, datagram);
            });
        }
        Ok(())
    }

    async fn receive(&mut self, buffer: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        let (bytes, from) = self.1.recv().await.ok_or(ErrorKind::BrokenPipe)?;
        buffer[..bytes.len()].copy_from_slice(&bytes);
        Ok((bytes.len(), from))
    }
}
