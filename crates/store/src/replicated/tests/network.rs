//! A network in memory, in which an address is the name of a node.

use std::collections::{HashMap, HashSet};
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};

use futures_core::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncWrite, DuplexStream, ReadBuf};
use tokio::sync::mpsc;

use crate::embedded::lock;
use crate::replicated::{Connection, Network};

/// All nodes of a test.
#[derive(Debug, Default)]
pub(super) struct Switch {
    listeners: Mutex<HashMap<String, mpsc::Sender<End>>>,
    isolated: Mutex<HashSet<String>>,
}

impl Switch {
    /// The network of a node that starts.
    pub(super) fn plug(self: &Arc<Self>, node: &str) -> Arc<dyn Network> {
        let (sender, incoming) = mpsc::channel(64);
        lock(&self.listeners).insert(node.to_owned(), sender);
        Arc::new(Port {
            switch: Arc::clone(self),
            node: node.to_owned(),
            incoming: incoming.into(),
        })
    }

    /// Breaks all connections of a node, or allows them again.
    pub(super) fn isolate(&self, node: &str, is_isolated: bool) {
        let mut isolated = lock(&self.isolated);
        _ = if is_isolated {
            isolated.insert(node.to_owned())
        } else {
            isolated.remove(node)
        };
    }
}

#[derive(Debug)]
struct Port {
    switch: Arc<Switch>,
    node: String,
    incoming: tokio::sync::Mutex<mpsc::Receiver<End>>,
}

impl Network for Port {
    fn resolve(&self, seed: &str) -> BoxFuture<'_, io::Result<Vec<String>>> {
        Box::pin(std::future::ready(Ok(vec![seed.to_owned()])))
    }

    fn connect(&self, address: &str) -> BoxFuture<'_, io::Result<Connection>> {
        let (near, far) = tokio::io::duplex(256 << 10);
        let end = |stream| End {
            stream,
            switch: Arc::clone(&self.switch),
            nodes: [self.node.clone(), address.to_owned()],
        };
        let listener = lock(&self.switch.listeners).get(address).cloned();
        let connected = match listener.is_some_and(|listener| listener.try_send(end(far)).is_ok()) {
            true => Ok(Box::new(end(near)) as Connection),
            false => Err(io::ErrorKind::ConnectionRefused.into()),
        };
        Box::pin(std::future::ready(connected))
    }

    fn accept(&self) -> BoxFuture<'_, Connection> {
        Box::pin(async {
            match self.incoming.lock().await.recv().await {
                Some(end) => Box::new(end) as Connection,
                None => std::future::pending().await,
            }
        })
    }
}

#[derive(Debug)]
struct End {
    stream: DuplexStream,
    switch: Arc<Switch>,
    nodes: [String; 2],
}

impl AsyncRead for End {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl AsyncWrite for End {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if self
            .nodes
            .iter()
            .any(|node| lock(&self.switch.isolated).contains(node))
        {
            return Poll::Ready(Err(io::ErrorKind::HostUnreachable.into()));
        }
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
