//! Opens and accepts connections between nodes. It sets TCP options so that a silent peer is noticed, and runs the
//! optional TLS handshake and the *greeting*, in which both sides prove that they know a secret of the cluster.

use std::io;
use std::os::fd::AsFd as _;
use std::time::Duration;

use ractor_cluster::NetworkStream;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::greeting::{Key, Side, greet};
use super::tls::Tls;
use crate::network::{self, Stream};

/// How long bytes may stay unacknowledged before the connection is given up (RFC 5482). Without it
/// a peer that is cut off is not noticed for many minutes.
const UNACKNOWLEDGED: Duration = Duration::from_secs(8);
/// How long connecting and a TLS handshake may take, each.
const HANDSHAKE: Duration = Duration::from_secs(5);

fn tune(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    crane_system::limit_unacknowledged(stream.as_fd(), UNACKNOWLEDGED)
}

/// How long a greeting may take. A connection that sends nothing occupies a handshake slot for this long.
pub(crate) const GREETING: Duration = Duration::from_secs(2);

/// How long a listener pauses when the system has run out of sockets.
pub(crate) const REST: Duration = Duration::from_millis(200);

/// The credentials with which a node authenticates itself to others.
#[derive(Clone, Debug)]
pub(crate) struct Papers {
    pub(crate) keys: Vec<Key>,
    pub(crate) tls: Option<Tls>,
}

/// Finds out whether somebody listens at `address`.
pub(super) async fn knock(address: &str) -> io::Result<()> {
    timeout(HANDSHAKE, network::current().connect(address)).await??;
    Ok(())
}

/// Connects to `address`, a host and a port, where a node of the cluster is.
pub(super) async fn dial(address: &str, papers: &Papers) -> io::Result<NetworkStream> {
    match timeout(HANDSHAKE, network::current().connect(address)).await?? {
        Stream::Tcp(stream) => {
            tune(&stream)?;
            introduce(stream, papers).await
        }
        #[cfg(feature = "testing")]
        Stream::Memory(stream) => in_memory(stream, Side::Dials, papers).await,
    }
}

/// Does the handshake of a connection that the gateway's listener has accepted.
pub(super) async fn answer(stream: Stream, papers: &Papers) -> io::Result<NetworkStream> {
    match stream {
        Stream::Tcp(stream) => welcome(stream, papers).await,
        #[cfg(feature = "testing")]
        Stream::Memory(stream) => in_memory(stream, Side::IsDialed, papers).await,
    }
}

#[cfg(feature = "testing")]
async fn in_memory(
    mut stream: tokio::io::DuplexStream,
    side: Side,
    papers: &Papers,
) -> io::Result<NetworkStream> {
    timeout(GREETING, greet(&mut stream, side, &papers.keys)).await??;
    let (reader, writer) = tokio::io::split(stream);
    Ok(NetworkStream::External {
        peer_label: None,
        local_label: None,
        reader: Box::new(reader),
        writer: Box::new(writer),
    })
}

/// Opens a TCP connection to `address`, a host and a port.
pub(crate) async fn connect(address: &str) -> io::Result<TcpStream> {
    let stream = timeout(HANDSHAKE, TcpStream::connect(address)).await??;
    tune(&stream)?;
    Ok(stream)
}

/// Does the handshake of the side that has dialed: TLS, if there are certificates, then the greeting.
pub(crate) async fn introduce(stream: TcpStream, papers: &Papers) -> io::Result<NetworkStream> {
    let Some(tls) = &papers.tls else {
        return plain(stream, Side::Dials, papers).await;
    };
    let (peer_addr, local_addr) = (stream.peer_addr()?, stream.local_addr()?);
    let stream = tls.connector.connect(tls.name.clone(), stream);
    let mut stream = timeout(HANDSHAKE, stream).await??;
    timeout(GREETING, greet(&mut stream, Side::Dials, &papers.keys)).await??;
    Ok(NetworkStream::TlsClient {
        peer_addr,
        local_addr,
        stream,
    })
}

/// Runs the handshake of an incoming TCP connection, and returns the stream for its session.
pub(crate) async fn welcome(stream: TcpStream, papers: &Papers) -> io::Result<NetworkStream> {
    tune(&stream)?;
    let Some(tls) = &papers.tls else {
        return plain(stream, Side::IsDialed, papers).await;
    };
    let (peer_addr, local_addr) = (stream.peer_addr()?, stream.local_addr()?);
    let mut stream = timeout(HANDSHAKE, tls.acceptor.accept(stream)).await??;
    timeout(GREETING, greet(&mut stream, Side::IsDialed, &papers.keys)).await??;
    Ok(NetworkStream::TlsServer {
        peer_addr,
        local_addr,
        stream,
    })
}

/// A session's stream without TLS.
async fn plain(mut stream: TcpStream, side: Side, papers: &Papers) -> io::Result<NetworkStream> {
    timeout(GREETING, greet(&mut stream, side, &papers.keys)).await??;
    Ok(NetworkStream::Raw {
        peer_addr: stream.peer_addr()?,
        local_addr: stream.local_addr()?,
        stream,
    })
}
