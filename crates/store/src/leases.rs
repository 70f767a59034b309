//! Leases and the ownership of shards in a store that several nodes share. Each start of a node is a new *life* (also
//! called an incarnation or `Generation`), with its own lease. A node that receives shards is their *heir*.
//!
//! ```text
//!   node row (incarnation, lease)        one for each start of a node; renewed as a whole
//!      ^
//!   shard row (incarnation, epoch)       who owns it; the epoch grows with every change
//!      ^
//!   every append names (shard, epoch)    refused unless both still hold
//! ```
//!
//! A node counts as alive until its lease ends by the store's clock, but only the epoch decides who may write. So
//! losing a lease by mistake costs time, never data. The holder stops starting steps at nine tenths of its lease by its
//! own clock, which leaves the rest for differences in the rate of clocks.
//!
//! Deciding which node should own which shard is the cluster's job, and is not done here.

mod clock;
mod lease;

use std::fmt;
use std::time::Duration;

use crane_core::{Epoch, Generation, NodeName};
use futures_core::future::BoxFuture;

use crate::{Error, Fence, RunStore};
pub use clock::StoreClock;
pub(crate) use lease::Lease;

/// How long a lease lives by default.
pub const LEASE_TTL: Duration = Duration::from_secs(3);

/// The operations of a store that several nodes share. Acquiring, renewing and releasing are part of [`RunStore`].
///
/// Each fails with [`Error::Unavailable`] when the store does not respond for as long as a lease lives.
pub trait Leases: RunStore {
    /// Takes out a lease unless this node holds one, and returns its holder. [`RunStore::acquire`] does
    /// it too; a node that wants to be known before it owns anything calls this first.
    fn join(&self) -> BoxFuture<'_, Result<Owner, Error>>;

    /// A string that identifies this store, the same for every node that shares it.
    fn identity(&self) -> BoxFuture<'_, Result<String, Error>>;

    /// The holder of this node's lease; `None` before it joined and once the lease is lost.
    fn owner(&self) -> Option<Owner>;

    /// The table of shards and leases.
    fn table(&self) -> BoxFuture<'_, Result<ShardTable, Error>>;

    /// Hands shards directly to a living node, so that they are never without an owner. Returns the heir's fences, in
    /// new epochs. A shard is missing from the result if this node no longer owned it, or the heir is not alive. Stop
    /// the work in these shards first, since it can no longer write.
    fn transfer(
        &self,
        held: Vec<Fence>,
        heir: Generation,
    ) -> BoxFuture<'_, Result<Vec<Fence>, Error>>;

    /// Declares one life of a node dead for this reason, so that it cannot renew its lease. Returns whether it is dead
    /// now. The journal is safe in any case, but a node that is in fact alive would run steps at the same time as its
    /// heirs.
    fn declare_dead(&self, which: Generation, ground: Death) -> BoxFuture<'_, Result<bool, Error>>;
}

/// One life of a node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Owner {
    /// The node.
    pub node: NodeName,
    /// Which life of it.
    pub generation: Generation,
}

impl fmt::Display for Owner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}#{}", self.node, self.generation)
    }
}

/// A shard in the store's table.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct ShardRow {
    /// Who owns it; an owner without a lease is dead.
    pub owner: Option<Owner>,
    /// The epoch, which each change of the owner raises by one.
    pub epoch: Epoch,
}

/// The lease of a node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct NodeLease {
    /// Its holder.
    pub owner: Owner,
    /// How long it still lasts by the store's clock; zero when it is over.
    pub remaining: Duration,
}

/// All shards and all leases, as of one instant.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct ShardTable {
    /// By shard.
    pub shards: Vec<ShardRow>,
    /// All leases whose holders are not declared dead.
    pub leases: Vec<NodeLease>,
}

/// The reason for which a node is declared dead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Death {
    /// Its lease has expired by the store's clock. The store checks that under the lock that a renewal takes, so a
    /// renewal that comes first wins.
    Expired,
    /// It is known to be gone, even if its lease has time left: gossip has lost it and its address
    /// refuses connections, it has left the cluster, or it was an earlier life of this very process.
    Gone,
}
