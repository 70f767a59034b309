//! The `ClusterView` of a single node without a cluster, which owns every shard.

use crane_cluster::Owner;
use crane_cluster::gateway::CallError;
use crane_cluster::gateway::envelope::{self, Reply};
use crane_core::{Epoch, NodeName, ShardId};
use futures_util::future::BoxFuture;
use tokio::sync::watch;

use crate::cluster_view::{ClusterView, Peer, Place};

/// A cluster of one node, which owns all shards for good.
#[derive(Debug)]
pub(crate) struct Alone {
    me: NodeName,
    /// Never changes.
    changes: watch::Sender<u64>,
}

impl Alone {
    pub(crate) fn new(me: NodeName) -> Self {
        let changes = watch::Sender::new(0);
        Self { me, changes }
    }
}

impl ClusterView for Alone {
    fn me(&self) -> &NodeName {
        &self.me
    }

    fn place(&self, _: ShardId) -> Place {
        Place::Local(Epoch::default())
    }

    fn owner(&self, _: ShardId) -> (Option<Owner>, Epoch) {
        (None, Epoch::default())
    }

    fn learn(&self, _: ShardId, _: Option<Owner>, _: Epoch) {}

    fn changed(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }

    fn refresh(&self) {}

    fn reaches(&self, _: &NodeName) -> bool {
        false
    }

    fn peers(&self) -> Vec<Peer> {
        Vec::new()
    }

    fn call<'a>(
        &'a self,
        node: &'a NodeName,
        _: &'a envelope::Request,
    ) -> BoxFuture<'a, Result<Reply, CallError>> {
        let error = CallError::NotConnected(node.clone());
        Box::pin(std::future::ready(Err(error)))
    }
}
