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
        /// The owner.
        node: NodeName,
        /// The ownership epoch.
        epoch: Epoch,
    },
    /// No known node can be asked: the shard is moving, or its owner has died.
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

/// One incarnation of another node, from one of its starts on, that has not failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeLife {
    /// Its name.
    pub node: NodeName,
    /// Higher at each start.
    pub generation: Generation,
    /// Whether it left the cluster gracefully.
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

    /// A value that changes whenever a shard's owner or the cluster's members change.
    fn changed(&self) -> watch::Receiver<u64>;

    /// Asks to reread the shard owners soon. Asking more often changes nothing.
    fn refresh(&self);

    /// Whether `node` can be called now.
    fn reaches(&self, node: &NodeName) -> bool;

    /// The others that are not down.
    fn peers(&self) -> Vec<Peer>;

    /// The other nodes that are alive or left gracefully. Failed nodes are omitted.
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
