//! The network of gossip and the gateway: names, datagrams and streams. It is the system's, except in the simulation.

use std::io;
use std::net::SocketAddr;

use async_trait::async_trait;
use tokio::net::{TcpListener, TcpStream, UdpSocket};

#[cfg(feature = "testing")]
static REPLACEMENT: std::sync::OnceLock<&dyn Network> = std::sync::OnceLock::new();

/// What a node needs to reach others. Each method fails as the system's does.
#[async_trait]
pub trait Network: Sync {
    /// The addresses of a host and a port.
    async fn resolve(&self, name: &str) -> io::Result<Vec<SocketAddr>>;

    /// Opens a socket for datagrams.
    async fn bind(&self, address: SocketAddr) -> io::Result<Box<dyn Datagrams>>;

    /// Listens for streams. It also returns the address, in which the port 0 is replaced.
    async fn listen(&self, address: SocketAddr) -> io::Result<(Box<dyn Acceptor>, SocketAddr)>;

    /// Opens a stream to a host and a port.
    async fn connect(&self, name: &str) -> io::Result<Stream>;
}

/// A socket for datagrams.
#[async_trait]
pub trait Datagrams: Send + Sync {
    /// Sends a datagram, which may be lost.
    async fn send(&self, datagram: &[u8], to: SocketAddr) -> io::Result<()>;

    /// Waits for a datagram, and returns its length and its sender. Cancel safe.
    async fn receive(&mut self, buffer: &mut [u8]) -> io::Result<(usize, SocketAddr)>;
}

/// A socket that listens.
#[async_trait]
pub trait Acceptor: Send + Sync {
    /// The next connection. Cancel safe.
    async fn next(&mut self) -> io::Result<Stream>;
}

/// A connection before its handshake.
#[derive(Debug)]
#[non_exhaustive]
pub enum Stream {
    /// A socket of the system.
    Tcp(TcpStream),
    /// A stream within this process, which never has TLS.
    #[cfg(feature = "testing")]
    Memory(tokio::io::DuplexStream),
}

/// The network of this process.
pub fn current() -> &'static dyn Network {
    #[cfg(feature = "testing")]
    if let Some(network) = REPLACEMENT.get() {
        return *network;
    }
    &System
}

/// Replaces the network for the rest of this process. Only the first call counts.
#[cfg(feature = "testing")]
pub fn replace(network: &'static dyn Network) {
    REPLACEMENT.get_or_init(|| network);
}

struct System;

#[async_trait]
impl Network for System {
    async fn resolve(&self, name: &str) -> io::Result<Vec<SocketAddr>> {
        Ok(tokio::net::lookup_host(name).await?.collect())
    }

    async fn bind(&self, address: SocketAddr) -> io::Result<Box<dyn Datagrams>> {
        Ok(Box::new(UdpSocket::bind(address).await?))
    }

    async fn listen(&self, address: SocketAddr) -> io::Result<(Box<dyn Acceptor>, SocketAddr)> {
        let listener = TcpListener::bind(address).await?;
        let address = listener.local_addr()?;
        Ok((Box::new(listener), address))
    }

    async fn connect(&self, name: &str) -> io::Result<Stream> {
        TcpStream::connect(name).await.map(Stream::Tcp)
    }
}

#[async_trait]
impl Datagrams for UdpSocket {
    async fn send(&self, datagram: &[u8], to: SocketAddr) -> io::Result<()> {
        self.send_to(datagram, to).await.map(drop)
    }

    async fn receive(&mut self, buffer: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        self.recv_from(buffer).await
    }
}

#[async_trait]
impl Acceptor for TcpListener {
    async fn next(&mut self) -> io::Result<Stream> {
        Ok(Stream::Tcp(self.accept().await?.0))
    }
}
