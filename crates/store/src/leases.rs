//! Who owns which shard, as a shared store knows it.
//!
//! ```text
//!   node row (incarnation, lease)        one a start of a node; renewed as a whole
//!      ^
//!   shard row (incarnation, epoch)       who owns it; the epoch grows with every change
//!      ^
//!   every append names (shard, epoch)    refused unless both still hold
//! ```
//!
//! Until its lease ends, a holder counts as alive, by the clock of the store alone; an epoch decides
//! who may write. Losing a lease by mistake costs time, never data: the journal checks epochs only. The holder stops starting steps at nine tenths of its lease by its own clock, which
//! leaves the rest for differences in the rate of clocks.
//!
//! What never lives here: placement (who should own what is the cluster's business).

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

    /// Hands shards over to a living node, so that they are never without an owner. The fences are
    /// the heir's, in new epochs; what is missing in the answer was not this node's any more, or
    /// the heir is not alive. Stop what runs in these shards first: from now on it cannot write.
    fn transfer(
        &self,
        held: Vec<Fence>,
        heir: Generation,
    ) -> BoxFuture<'_, Result<Vec<Fence>, Error>>;

    /// Declares a life of a node dead on this ground, so that it cannot renew any more; returns whether
    /// it is dead now. Its journal is safe in any case, but one that lives would carry out steps beside
    /// its heirs.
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

/// On what ground a node is declared dead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Death {
    /// Its lease is over by the store's clock. The store decides that, under the lock that a renewal
    /// takes: one that comes first counts.
    Expired,
    /// It is known to be gone, even if its lease has time left: gossip has lost it and its address
    /// refuses connections, it has left the cluster, or it was an earlier life of this very process.
    Gone,
}
