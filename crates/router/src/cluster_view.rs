//! The cluster as the router sees it: a small trait, so that routing is tested without sockets and
//! time.

use std::fmt;

use crane_cluster::Owner;
use crane_cluster::gateway::CallError;
use crane_cluster::gateway::envelope::{self, Reply};
use crane_core::{Epoch, Generation, NodeName, ShardId};
use futures_util::future::BoxFuture;
use tokio::sync::watch;

/// Where a shard is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Place {
    /// This node owns it, in this epoch.
    Local(Epoch),
    /// Another node owns it, as far as is known.
    Remote {
        /// Which.
        node: NodeName,
        /// In which epoch.
        epoch: Epoch,
    },
    /// No node that could be asked, as far as is known: it is moving, or its owner has died.
    Unowned,
}

/// Another node that gossip lists.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peer {
    /// Its name.
    pub node: NodeName,
    /// Whether new runs may be sent there: it is alive, has joined and does not drain.
    pub accepts: bool,
    /// Whether it reports that it reaches its store.
    pub has_store: bool,
}

/// One life of another node, which has not failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeLife {
    /// Its name.
    pub node: NodeName,
    /// Higher at each start.
    pub generation: Generation,
    /// Whether it has left the cluster in order.
    pub has_left: bool,
}

/// The cluster as the router sees it.
pub trait ClusterView: fmt::Debug + Send + Sync + 'static {
    /// This node.
    fn me(&self) -> &NodeName;

    /// Who owns a shard, as far as this node knows. Cheap.
    fn place(&self, shard: ShardId) -> Place;

    /// The owner and epoch of a shard, as they are sent to other nodes.
    fn owner(&self, shard: ShardId) -> (Option<Owner>, Epoch);

    /// Updates the owner of a shard as another node has reported it; only a higher epoch counts.
    fn learn(&self, shard: ShardId, owner: Option<Owner>, epoch: Epoch);

    /// Changes whenever a place or the members change.
    fn changed(&self) -> watch::Receiver<u64>;

    /// Asks for a new reading of the places, soon; asking more often changes nothing.
    fn refresh(&self);

    /// Whether `node` can be called now.
    fn reaches(&self, node: &NodeName) -> bool;

    /// The others that are not down.
    fn peers(&self) -> Vec<Peer>;

    /// The others that are alive or have left in order. One that has failed is missing.
    fn lives(&self) -> Vec<NodeLife> {
        let life = |peer: Peer| NodeLife {
            node: peer.node,
            generation: Generation(0),
            has_left: false,
        };
        self.peers().into_iter().map(life).collect()
    }

    /// Sends a request to another node.
    fn call<'a>(
        &'a self,
        node: &'a NodeName,
        message: &'a envelope::Request,
    ) -> BoxFuture<'a, Result<Reply, CallError>>;
}
