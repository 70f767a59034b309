//! The replicated record of which nodes hold leases and which node owns each shard. A *life* is one lease of a node,
//! from joining until it leaves or is declared dead, and is identified by its *generation* number. This state is pure,
//! and is stored as JSON.

use std::collections::{BTreeMap, BTreeSet};

use crane_core::ids::SHARD_COUNT;
use crane_core::{Epoch, Generation, NodeName, ShardId};
use serde::{Deserialize, Serialize};

use super::command::{Change, fence};
use crate::Fence;
use crate::leases::{Owner, ShardRow};

/// By how much a new cluster raises the epochs of an old one, whose last changes it may lack.
const EPOCH_LEAP: u64 = 1 << 32;

/// What a change has done.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Outcome {
    /// The life that has begun.
    pub(crate) joined: Option<Generation>,
    /// The shards that have a new owner, in their new epochs.
    pub(crate) moved: Vec<Fence>,
}

/// One life of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Life {
    node: String,
    member: u64,
    /// How long its lease lives.
    pub(crate) ttl_ms: u64,
    is_dead: bool,
}

/// All lives that are alive or still own shards, and the owner and epoch of each shard.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Ownership {
    last_generation: u64,
    lives: BTreeMap<u64, Life>,
    /// The generation of each shard's owner, and its epoch. Empty before the first reset.
    shards: Vec<(Option<u64>, u64)>,
}

impl Ownership {
    /// Applies a change that `member` proposed, and whose log entry has the Raft term `term`.
    pub(crate) fn apply(&mut self, change: &Change, member: u64, term: u64) -> Outcome {
        let mut outcome = Outcome::default();
        match *change {
            Change::Join { ref node, ttl_ms } => {
                outcome.joined = Some(self.join(node, member, ttl_ms))
            }
            Change::Acquire { by, ref shards } if self.is_alive(by) => {
                for shard in BTreeSet::from_iter(shards) {
                    let is_free = |(owner, _): &(Option<u64>, u64)| {
                        owner.is_none_or(|owner| owner == by || !self.is_alive(owner))
                    };
                    if self.shards.get(usize::from(*shard)).is_some_and(is_free) {
                        outcome.moved.push(self.give(*shard, Some(by)));
                    }
                }
            }
            Change::Hand {
                by,
                ref shards,
                heir,
            } if heir.is_none_or(|heir| self.is_alive(heir)) => {
                for (shard, epoch) in BTreeSet::from_iter(shards) {
                    if self.shards.get(usize::from(*shard)) == Some(&(Some(by), *epoch)) {
                        outcome.moved.push(self.give(*shard, heir));
                    }
                }
            }
            Change::DeclareDead {
                generation,
                term: seen,
            } if seen.is_none_or(|seen| seen == term) => self.end(generation),
            Change::Leave { by } => {
                self.end(by);
                for (owner, epoch) in self
                    .shards
                    .iter_mut()
                    .filter(|(owner, _)| *owner == Some(by))
                {
                    (*owner, *epoch) = (None, *epoch + 1);
                }
            }
            Change::Reset { epoch } => {
                self.lives.clear();
                self.shards
                    .iter_mut()
                    .for_each(|row| *row = (None, (row.1 + EPOCH_LEAP).max(epoch)));
                self.shards.resize(usize::from(SHARD_COUNT), (None, epoch));
            }
            Change::Acquire { .. }
            | Change::Hand { .. }
            | Change::DeclareDead { .. }
            | Change::Retire { .. }
            | Change::RetireSparing { .. }
            | Change::BeginChunks
            | Change::Erase { .. } => {}
        }
        outcome
    }

    pub(crate) fn join(&mut self, node: &str, member: u64, ttl_ms: u64) -> Generation {
        let owners: BTreeSet<u64> = self.shards.iter().filter_map(|(owner, _)| *owner).collect();
        self.lives.retain(|generation, life| {
            // Only one process at a time holds a member's directory, so the member's earlier lives are over.
            life.is_dead |= life.member == member;
            !life.is_dead || owners.contains(generation)
        });
        self.last_generation += 1;
        let life = Life {
            node: node.to_owned(),
            member,
            ttl_ms,
            is_dead: false,
        };
        self.lives.insert(self.last_generation, life);
        Generation(self.last_generation)
    }

    fn end(&mut self, generation: u64) {
        if let Some(life) = self.lives.get_mut(&generation) {
            life.is_dead = true;
        }
    }

    fn give(&mut self, shard: u16, to: Option<u64>) -> Fence {
        let row = &mut self.shards[usize::from(shard)];
        *row = (to, row.1 + 1);
        fence((shard, row.1))
    }

    /// Whether a life has begun and is not declared dead.
    pub(crate) fn is_alive(&self, generation: u64) -> bool {
        self.lives
            .get(&generation)
            .is_some_and(|life| !life.is_dead)
    }

    /// The lives that are not declared dead.
    pub(crate) fn living(&self) -> impl Iterator<Item = (u64, &Life)> {
        let lives = self.lives.iter().filter(|(_, life)| !life.is_dead);
        lives.map(|(generation, life)| (*generation, life))
    }

    /// A life with the name of its node.
    pub(crate) fn owner(&self, generation: u64) -> Owner {
        let node = self
            .lives
            .get(&generation)
            .map_or("removed", |life| &life.node);
        Owner {
            node: NodeName::new(node),
            generation: Generation(generation),
        }
    }

    /// The epoch in which a shard takes writes.
    pub(crate) fn epoch(&self, shard: ShardId) -> Epoch {
        Epoch(
            self.shards
                .get(usize::from(shard.0))
                .map_or(0, |(_, epoch)| *epoch),
        )
    }

    /// Whether a life owns a shard.
    pub(crate) fn owns(&self, generation: Generation, shard: ShardId) -> bool {
        self.shards
            .get(usize::from(shard.0))
            .is_some_and(|(owner, _)| *owner == Some(generation.0))
    }

    /// The rows of all shards.
    pub(crate) fn rows(&self) -> Vec<ShardRow> {
        let row = |(owner, epoch): &(Option<u64>, u64)| ShardRow {
            owner: owner.map(|generation| self.owner(generation)),
            epoch: Epoch(*epoch),
        };
        self.shards.iter().map(row).collect()
    }
}
