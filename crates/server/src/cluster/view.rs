//! Implements the router's trait `ClusterView` for this node's `Cluster`, so that the router can find and call the
//! owner of a shard. A shard's *place* says whether this node, another node or no node owns it. A *life* is one
//! incarnation of a node, which begins when the node starts.

use crane_cluster::Owner;
use crane_cluster::gateway::CallError;
use crane_cluster::gateway::envelope::{self, Reply};
use crane_cluster::ownership::protocol::{Liveness, Phase};
use crane_core::{Epoch, NodeName, ShardId};
use crane_router::{ClusterView, NodeLife, Peer, Place};
use futures_util::future::BoxFuture;
use tokio::sync::watch;

use super::Cluster;

impl ClusterView for Cluster {
    fn me(&self) -> &NodeName {
        Cluster::me(self)
    }

    fn place(&self, shard: ShardId) -> Place {
        Cluster::place(self, shard)
    }

    fn owner(&self, shard: ShardId) -> (Option<Owner>, Epoch) {
        match self.row(shard) {
            Some(row) => (row.owner, row.epoch),
            None => (None, Epoch::default()),
        }
    }

    fn learn(&self, shard: ShardId, owner: Option<Owner>, epoch: Epoch) {
        Cluster::learn(self, shard, owner, epoch);
    }

    fn changed(&self) -> watch::Receiver<u64> {
        Cluster::changed(self)
    }

    fn refresh(&self) {
        Cluster::refresh(self);
    }

    fn reaches(&self, node: &NodeName) -> bool {
        self.peers().reaches(node)
    }

    fn peers(&self) -> Vec<Peer> {
        let members = self.members();
        let members = members.borrow();
        let present = members.members.iter();
        let present =
            present.filter(|m| m.liveness != Liveness::Down && m.info.phase != Phase::Left);
        present
            .map(|member| Peer {
                node: member.node.clone(),
                accepts: member.liveness == Liveness::Alive && member.info.phase == Phase::Up,
                has_store: member.info.store_ok,
            })
            .collect()
    }

    fn lives(&self) -> Vec<NodeLife> {
        let members = self.members();
        let members = members.borrow();
        let listed = members.members.iter();
        listed
            .filter(|member| member.liveness != Liveness::Down || member.has_left())
            .map(|member| NodeLife {
                node: member.node.clone(),
                generation: member.generation,
                has_left: member.has_left(),
            })
            .collect()
    }

    fn call<'a>(
        &'a self,
        node: &'a NodeName,
        message: &'a envelope::Request,
    ) -> BoxFuture<'a, Result<Reply, CallError>> {
        Box::pin(self.peers().call(node, message))
    }
}
