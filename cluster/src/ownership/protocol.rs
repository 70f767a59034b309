//! The types of the shard ownership protocol: owners, phases, leases, the shard table, and the state machine's events
//! and actions.

mod events;

use std::time::Duration;

use crane_core::{Epoch, Generation, NodeName, ShardId};

pub use crane_store::leases::{Death, NodeLease, Owner, ShardRow, ShardTable};
pub use events::{Action, Event};

/// A node's own elapsed time, from an arbitrary start. It must advance while the machine is suspended
/// (`CLOCK_BOOTTIME`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Elapsed(pub Duration);

impl Elapsed {
    /// `duration` after this time.
    #[must_use]
    pub fn after(self, duration: Duration) -> Self {
        Self(self.0.saturating_add(duration))
    }

    /// The time since `earlier`; zero if that is in the future.
    pub fn since(self, earlier: Self) -> Duration {
        self.0.saturating_sub(earlier.0)
    }
}

/// A node's lifecycle phase, as it publishes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Phase {
    /// The node has no shards yet. It tests itself, and observes the cluster.
    Joining,
    /// It owns shards.
    Up,
    /// It hands its shards over.
    Draining,
    /// The node has left the cluster.
    Left,
}

impl Phase {
    /// The phase as gossip carries it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Joining => "joining",
            Self::Up => "up",
            Self::Draining => "draining",
            Self::Left => "left",
        }
    }

    /// The phase that gossip calls `text`.
    pub fn parse(text: &str) -> Option<Self> {
        [Self::Joining, Self::Up, Self::Draining, Self::Left]
            .into_iter()
            .find(|phase| phase.as_str() == text)
    }
}

/// How a member looks to the failure detector.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Liveness {
    /// Its heartbeat moves.
    Alive,
    /// It was down and came back a short while ago.
    Suspect,
    /// Its heartbeat has stopped.
    Down,
}

impl Liveness {
    /// The state as a label.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Alive => "alive",
            Self::Suspect => "suspect",
            Self::Down => "down",
        }
    }
}

/// Another node, as gossip knows it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Peer {
    /// Its name.
    pub node: NodeName,
    /// The generation of its lease, once it has one.
    pub generation: Option<Generation>,
    /// The failure detector's verdict on the node.
    pub liveness: Liveness,
    /// The node's lifecycle phase, as it publishes it.
    pub phase: Phase,
}

/// A shard that goes from one node to another.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Handover {
    /// The shard.
    pub shard: ShardId,
    /// The shard's epoch: the old one in the action, and the new one in the answer.
    pub epoch: Epoch,
    /// The next owner; `None` when there is no other node.
    pub to: Option<Owner>,
}

/// A kind of call to the store; at most one of a kind is in progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Call {
    /// [`Action::Register`].
    Register,
    /// [`Action::Renew`].
    Renew,
    /// [`Action::ReadTable`].
    Read,
    /// [`Action::DeclareDead`].
    Declare,
    /// [`Action::Take`].
    Take,
    /// [`Action::Hand`].
    Hand,
    /// [`Action::Leave`].
    Leave,
}

impl Call {
    /// Which call an action is; `None` if it is not for the store.
    pub fn of(action: &Action) -> Option<Self> {
        match action {
            Action::Register { .. } => Some(Self::Register),
            Action::Renew { .. } => Some(Self::Renew),
            Action::ReadTable => Some(Self::Read),
            Action::DeclareDead { .. } => Some(Self::Declare),
            Action::Take { .. } => Some(Self::Take),
            Action::Hand { .. } => Some(Self::Hand),
            Action::Leave { .. } => Some(Self::Leave),
            Action::LeaseUntil(_)
            | Action::OpenShard { .. }
            | Action::CloseShard { .. }
            | Action::SelfTest
            | Action::Ask { .. }
            | Action::Assign { .. }
            | Action::Publish { .. } => None,
        }
    }
}

/// Why a shard comes to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Reason {
    /// Nobody owned it.
    Unowned,
    /// Its owner is dead.
    Takeover,
    /// Its owner handed it over.
    Handover,
}

impl Reason {
    /// All of them, in order.
    pub const ALL: [Self; 3] = [Self::Unowned, Self::Takeover, Self::Handover];

    /// The reason as a label.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Unowned => "unowned",
            Self::Takeover => "takeover",
            Self::Handover => "handover",
        }
    }
}

/// How a shard is closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum How {
    /// At once: it is no longer this node's. No answer is expected.
    Stop,
    /// No step starts; running ones may end, up to the drain timeout; snapshots are written. Then
    /// [`Event::Closed`].
    HandOver,
}
