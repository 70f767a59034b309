//! The ownership machine's view of the other nodes, which comes from gossip and is only a hint. It tells which nodes
//! may receive shards, and which are gone. A *life* (`Owner`) is a node together with one generation of its lease.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crane_core::placement::Assignment;
use crane_core::{Generation, NodeName, limits};

use super::Machine;
use super::protocol::{Elapsed, Liveness, Owner, Peer, Phase};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Known {
    generation: Option<Generation>,
    liveness: Liveness,
    phase: Phase,
    /// Since when it has been seen alive without a break.
    alive_since: Option<Elapsed>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Peers {
    known: BTreeMap<NodeName, Known>,
    gone: BTreeSet<Owner>,
}

impl Peers {
    pub(super) fn note_gone(&mut self, owner: Owner) {
        if self.gone.len() < limits::GONE_LIVES {
            self.gone.insert(owner);
        }
    }

    pub(super) fn forget_gone(&mut self, owner: &Owner) {
        self.gone.remove(owner);
    }

    fn update(&mut self, now: Elapsed, peers: Vec<Peer>) {
        let before = std::mem::take(&mut self.known);
        for peer in peers {
            let since = before.get(&peer.node).and_then(|known| known.alive_since);
            let alive_since = match peer.liveness {
                Liveness::Alive => Some(since.unwrap_or(now)),
                Liveness::Suspect | Liveness::Down => None,
            };
            let known = Known {
                generation: peer.generation,
                liveness: peer.liveness,
                phase: peer.phase,
                alive_since,
            };
            self.known.insert(peer.node, known);
        }
    }

    /// Whether this life is certainly gone: gossip has lost the node or knows a later life of it, and there is direct
    /// evidence, such as a refused connection.
    pub(super) fn is_gone(&self, owner: &Owner) -> bool {
        let lost = self.known.get(&owner.node).is_none_or(|known| {
            known.liveness == Liveness::Down || known.generation > Some(owner.generation)
        });
        lost && self.gone.contains(owner)
    }

    /// Whether this life of the node may be alive, as far as gossip knows.
    pub(super) fn may_live(&self, owner: &Owner) -> bool {
        self.known.get(&owner.node).is_some_and(|known| {
            known.liveness != Liveness::Down && known.generation <= Some(owner.generation)
        })
    }

    /// The nodes that are not down, as far as gossip knows.
    fn present(&self) -> BTreeSet<NodeName> {
        let present = self
            .known
            .iter()
            .filter(|(_, known)| known.liveness != Liveness::Down);
        present.map(|(node, _)| node.clone()).collect()
    }

    /// Whether this very life of the node may own shards, and has been seen alive for `settle`.
    pub(super) fn may_receive(&self, owner: &Owner, now: Elapsed, settle: Duration) -> bool {
        self.known.get(&owner.node).is_some_and(|known| {
            known.generation == Some(owner.generation)
                && known.phase == Phase::Up
                && known
                    .alive_since
                    .is_some_and(|since| now.since(since) >= settle)
        })
    }

    /// Whether all that are alive have been so for `settle`.
    pub(super) fn all_settled(&self, now: Elapsed, settle: Duration) -> bool {
        let mut since = self.known.values().filter_map(|known| known.alive_since);
        since.all(|since| now.since(since) >= settle)
    }

    /// Whether some node joins, drains or is under suspicion: then nothing moves for balance.
    pub(super) fn unsettled(&self) -> bool {
        self.known.values().any(|known| match known.liveness {
            Liveness::Alive => matches!(known.phase, Phase::Joining | Phase::Draining),
            Liveness::Suspect => true,
            Liveness::Down => false,
        })
    }

    /// The present life of `node`, if it may own shards.
    pub(super) fn life_of(&self, node: &NodeName) -> Option<Owner> {
        let known = self.known.get(node)?;
        let up = known.liveness == Liveness::Alive && known.phase == Phase::Up;
        let generation = known.generation.filter(|_| up)?;
        Some(Owner {
            node: node.clone(),
            generation,
        })
    }

    fn lives(&self) -> impl Iterator<Item = Owner> + '_ {
        self.known.keys().filter_map(|node| self.life_of(node))
    }

    /// Whether some other node is alive and not about to stop.
    pub(super) fn any_staying(&self) -> bool {
        let mut known = self.known.values();
        known.any(|known| {
            known.liveness == Liveness::Alive && matches!(known.phase, Phase::Joining | Phase::Up)
        })
    }
}

impl Machine {
    pub(super) fn peers_changed(&mut self, peers: Vec<Peer>) {
        let before = self.peers.present();
        self.peers.update(self.now, peers);
        if before != self.peers.present() {
            self.view.read_at(self.now);
        }
    }

    /// Recomputes the desired owner of each shard, among the nodes that are up, alive and hold a lease.
    pub(super) fn reconsider_wanted(&mut self) {
        let lives = self.peers.lives();
        let mut nodes: BTreeSet<NodeName> = lives
            .filter(|owner| !self.view.lease_was_over(owner))
            .map(|owner| owner.node)
            .collect();
        if self.phase == Phase::Up && self.lease.generation.is_some() {
            nodes.insert(self.me.clone());
        }
        if !nodes.iter().eq(self.wanted.nodes()) {
            self.wanted = Assignment::new(self.config.shards, nodes);
        }
    }
}
