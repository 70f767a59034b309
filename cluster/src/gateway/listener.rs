//! The source of a gateway's incoming connections: its own socket, or a port that it shares with the replicated store.

use std::io;
use std::net::SocketAddr;

use tokio::net::TcpStream;
use tokio::sync::mpsc;

use super::Options;
use crate::network::{self, Acceptor, Stream};

pub(super) enum Listener {
    /// The gateway has the port for itself.
    Own(Box<dyn Acceptor>),
    /// The replicated store listens, and passes on the connections that are not its own.
    Passed(mpsc::Receiver<std::net::TcpStream>),
}

impl Listener {
    /// Returns the listener and its address.
    pub(super) async fn open(options: &Options) -> io::Result<(Self, SocketAddr)> {
        if let Some(streams) = &options.listener {
            return Ok((Self::Passed(streams.attach_gateway()), streams.address()));
        }
        let (listener, address) = network::current().listen(options.listen).await?;
        Ok((Self::Own(listener), address))
    }

    /// The next connection. Cancel safe.
    pub(super) async fn accept(&mut self) -> io::Result<Stream> {
        match self {
            Self::Own(listener) => listener.next().await,
            Self::Passed(passed) => match passed.recv().await {
                Some(stream) => TcpStream::from_std(stream).map(Stream::Tcp),
                // A newer gateway receives the connections.
                None => std::future::pending().await,
            },
        }
    }
}
