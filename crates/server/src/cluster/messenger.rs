//! Sends the messages of *ownership*, the task that decides which shards a node has, to other nodes through the
//! gateway. A message may be lost.

use std::time::Duration;

use crane_cluster::gateway::Peers;
use crane_cluster::gateway::envelope::Request;
use crane_cluster::ownership::messages::{KIND, Message};
use crane_cluster::ports::Messenger;
use crane_core::{Epoch, NodeName};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;

/// How long delivery of a message is attempted. After that the message would be out of date.
const DEADLINE: Duration = Duration::from_secs(1);

/// Sends through the sessions of the gateway.
#[derive(Debug)]
pub(super) struct GatewayMessenger(pub(super) Peers);

impl Messenger for GatewayMessenger {
    fn send(&self, node: &NodeName, message: &Message) -> BoxFuture<'static, ()> {
        let (peers, node) = (self.0.clone(), node.clone());
        let request = Request {
            kind: KIND,
            run: None,
            epoch: Epoch::default(),
            trace: None,
            deadline: DEADLINE,
            hops: 0,
            body: message.encode(),
        };
        async move {
            if let Err(error) = peers.call(&node, &request).await {
                tracing::debug!(%node, %error, "a message of ownership was lost");
            }
        }
        .boxed()
    }
}
