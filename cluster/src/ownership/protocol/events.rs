//! The inputs (`Event`) and outputs (`Action`) of the shard ownership state machine. A *life* of a node is one
//! generation of its lease, and the *table* is the store's record of who owns each shard.

use std::collections::BTreeMap;
use std::sync::Arc;

use crane_core::{Epoch, Generation, RunId, ShardId};

use super::{Call, Death, Elapsed, Handover, How, Owner, Peer, Phase, Reason, ShardTable};

/// An input of the ownership machine.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Event {
    /// Time has passed. At least every sixteenth of a TTL.
    Tick,
    /// The store granted this node a new lease; the request was sent at `sent`.
    Registered {
        /// The generation of the new lease.
        generation: Generation,
        /// As in the action.
        sent: Elapsed,
    },
    /// The store renewed the lease; the request was sent at `sent`.
    Renewed {
        /// As in the action.
        by: Generation,
        /// As in the action.
        sent: Elapsed,
    },
    /// The store did not prolong the lease: it was over, or declared so.
    LeaseLost {
        /// As in the action.
        by: Generation,
    },
    /// A call did not succeed, or nobody knows whether it did.
    StoreFailed {
        /// The call that failed.
        call: Call,
    },
    /// The store's table.
    TableRead(Arc<ShardTable>),
    /// Whether the store declared `owner` dead (or found it to be so already).
    DeclaredDead {
        /// The node in question.
        owner: Owner,
        /// Whether it is dead.
        dead: bool,
    },
    /// These of the shards that were asked for are now this node's.
    Taken {
        /// As in the action.
        by: Generation,
        /// With their new epochs.
        rows: Vec<(ShardId, Epoch)>,
    },
    /// These of the shards were handed over; those that are missing had already gone.
    Handed {
        /// As in the action.
        by: Generation,
        /// With their new epochs.
        rows: Vec<Handover>,
    },
    /// The store has forgotten this node.
    LeftStore,
    /// A shard that is being handed over has stopped all its work.
    Closed {
        /// The shard.
        shard: ShardId,
        /// In which epoch it was open.
        epoch: Epoch,
        /// Runs that were in progress, to be resumed first.
        hot: Vec<RunId>,
    },
    /// A write in this epoch was refused.
    Fenced {
        /// The shard.
        shard: ShardId,
        /// The epoch that is over.
        epoch: Epoch,
    },
    /// Whether this node can write to its store and carry out a step.
    SelfTested {
        /// Whether the test passed.
        ok: bool,
    },
    /// The journal wrote something, or failed to.
    JournalWrite {
        /// Whether the write succeeded.
        ok: bool,
    },
    /// Runs in progress, by shard.
    Loads(BTreeMap<ShardId, u32>),
    /// All other nodes that gossip knows.
    Peers(Vec<Peer>),
    /// This life of a node is gone: its address refuses connections, or it has announced that it
    /// leaves.
    Gone {
        /// The node that is gone.
        owner: Owner,
    },
    /// Some node has seen this version of the table.
    TableVersion(u64),
    /// Another node should own these shards by now, and asks for some of them.
    Asked {
        /// The node that asks.
        by: Owner,
        /// The shards that it wants.
        shards: Vec<ShardId>,
        /// How many at most, the quietest first.
        at_most: usize,
    },
    /// Another node has handed a shard to `owner`, a life of this node.
    Assigned {
        /// The new owner.
        owner: Owner,
        /// The shard.
        shard: ShardId,
        /// Its new epoch.
        epoch: Epoch,
        /// The runs to load first.
        hot: Vec<RunId>,
    },
    /// This node is to hand over its shards and leave.
    Drain,
}

/// An output of the ownership machine, which the driver carries out.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Action {
    /// Ask the store for a new life of this node, with a lease.
    Register {
        /// When the request was made; to be returned in the event.
        sent: Elapsed,
    },
    /// Ask the store to prolong the lease, if it still lasts.
    Renew {
        /// The generation of the lease.
        by: Generation,
        /// When the request was made; to be returned in the event.
        sent: Elapsed,
    },
    /// Read the table.
    ReadTable,
    /// Have the store declare a node dead.
    DeclareDead {
        /// The node in question.
        owner: Owner,
        /// The reason.
        ground: Death,
    },
    /// Take shards that are in this epoch, and whose owner is dead or nobody.
    Take {
        /// The generation of this node's lease.
        by: Generation,
        /// With the epochs seen.
        rows: Vec<(ShardId, Epoch)>,
    },
    /// Hand shards that this node owns in this epoch to another life, or to nobody.
    Hand {
        /// The generation of this node's lease.
        by: Generation,
        /// With their epochs.
        rows: Vec<Handover>,
    },
    /// Have the store forget this node.
    Leave {
        /// The generation of this node's lease.
        by: Generation,
    },
    /// Steps may start until then, and never later.
    LeaseUntil(Elapsed),
    /// Restore the runs of a shard and resume them.
    OpenShard {
        /// The shard.
        shard: ShardId,
        /// In which epoch.
        epoch: Epoch,
        /// The runs to load first.
        hot: Vec<RunId>,
        /// Why it comes here.
        reason: Reason,
    },
    /// Stop the runs of a shard.
    CloseShard {
        /// The shard.
        shard: ShardId,
        /// In which epoch it was opened.
        epoch: Epoch,
        /// Whether to stop at once or to hand the shard over.
        how: How,
    },
    /// Test the store and the executor; the outcome comes as [`Event::SelfTested`].
    SelfTest,
    /// Ask another node for shards; no answer is expected.
    Ask {
        /// The owner that is asked.
        from: Owner,
        /// This node, which asks.
        by: Owner,
        /// The shards that it wants.
        shards: Vec<ShardId>,
        /// How many at most.
        at_most: usize,
    },
    /// Notify a node that a shard is its own now; no answer is expected.
    Assign {
        /// The new owner.
        to: Owner,
        /// The shard.
        shard: ShardId,
        /// Its new epoch.
        epoch: Epoch,
        /// The runs to load first.
        hot: Vec<RunId>,
    },
    /// Publish this node's state through gossip.
    Publish {
        /// This node's lifecycle phase.
        phase: Phase,
        /// Its lease's generation.
        generation: Option<Generation>,
        /// The newest version of the table it has seen.
        table_version: u64,
    },
}
