//! The trait through which a replicated store reaches the other nodes: byte streams between nodes that trust each
//! other.

use std::{fmt, io};

use futures_core::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncWrite};

/// The two directions of a connection.
pub trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Stream for T {}

/// A connection to another node.
pub type Connection = Box<dyn Stream>;

/// Connects the nodes of one cluster. Members believe what they receive, so an implementation returns only
/// connections whose other side has proved that it belongs to the cluster.
///
/// The store polls all futures on a Tokio runtime of its own, so that busy runs cannot delay a heartbeat.
pub trait Network: fmt::Debug + Send + Sync + 'static {
    /// The addresses behind a seed (`host:port`): one for each node that has this name.
    fn resolve(&self, seed: &str) -> BoxFuture<'_, io::Result<Vec<String>>>;

    /// Connects to the node at `address` (`host:port`). Ends within seconds.
    fn connect(&self, address: &str) -> BoxFuture<'_, io::Result<Connection>>;

    /// The next connection from another node. The store calls it in a loop, from its start to its end.
    fn accept(&self) -> BoxFuture<'_, Connection>;
}
