//! A wrapper around gossip's transport that saves work in an idle cluster. It signals when a received message contains
//! changes, and drops empty acknowledgments, which would only wake the other node.

use std::net::SocketAddr;
use std::sync::Arc;

use async_trait::async_trait;
use chitchat::ChitchatMessage;
use chitchat::transport::{Socket, Transport};
use tokio::sync::Notify;

/// Wraps a transport, and each socket that it opens.
pub(super) struct Watched<T> {
    pub(super) inner: T,
    /// Notified when keys of another node arrive.
    pub(super) changed: Arc<Notify>,
}

#[async_trait]
impl Transport for Watched<Box<dyn Transport>> {
    async fn open(&self, listen: SocketAddr) -> anyhow::Result<Box<dyn Socket>> {
        Ok(Box::new(Watched {
            inner: self.inner.open(listen).await?,
            changed: self.changed.clone(),
        }))
    }
}

#[async_trait]
impl Socket for Watched<Box<dyn Socket>> {
    async fn send(&mut self, to: SocketAddr, message: ChitchatMessage) -> anyhow::Result<()> {
        // An `Ack` carries no heartbeats, so one without changes is useless.
        if matches!(message, ChitchatMessage::Ack { .. }) && !has_changes(&message) {
            return Ok(());
        }
        self.inner.send(to, message).await
    }

    async fn recv(&mut self) -> anyhow::Result<(SocketAddr, ChitchatMessage)> {
        let (from, message) = self.inner.recv().await?;
        if has_changes(&message) {
            self.changed.notify_one();
        }
        Ok((from, message))
    }
}

fn has_changes(message: &ChitchatMessage) -> bool {
    match message {
        ChitchatMessage::SynAck { delta, .. } | ChitchatMessage::Ack { delta } => {
            *delta != Default::default()
        }
        ChitchatMessage::Syn { .. } | ChitchatMessage::BadCluster => false,
    }
}
