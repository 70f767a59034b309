//! Which node counts the tasks of each shard. Workers keep their tasks when a node ends, so the places in use are
//! unknown while a shard has no such node.

use std::collections::BTreeMap;

use crate::ids::SHARD_COUNT;
use crate::{ShardId, Timestamp};

/// A time in which the tasks of some shard are not counted.
#[derive(Clone, Copy, Debug)]
pub(super) struct Gap {
    pub(super) since: Timestamp,
    /// Whether all those tasks are older than the owner, and so have no place under a newer cap.
    pub(super) is_inherited: bool,
}

/// The shards whose tasks are counted.
#[derive(Debug, Default)]
pub(super) struct Coverage {
    /// The latest epoch in which each was named, and the session that has named it.
    counted: BTreeMap<ShardId, (u64, u64)>,
    pub(super) gap: Option<Gap>,
}

impl Coverage {
    /// The coverage of an owner whose epoch begins `now`. No shard is counted yet.
    pub(super) fn new(now: Timestamp) -> Self {
        let gap = Gap {
            since: now,
            is_inherited: true,
        };
        Self {
            counted: BTreeMap::new(),
            gap: Some(gap),
        }
    }

    /// Replaces the shards that a session counts. One that it leaves to nobody opens a gap.
    pub(super) fn set(&mut self, session: u64, shards: &[(ShardId, u64)], now: Timestamp) {
        let own = self.counted.iter().filter(|(_, (_, by))| *by == session);
        let before: Vec<ShardId> = own.map(|(shard, _)| *shard).collect();
        self.counted.retain(|_, (_, by)| *by != session);
        for &(shard, epoch) in shards {
            let latest = self.counted.entry(shard).or_insert((epoch, session));
            *latest = (epoch, session).max(*latest);
        }
        if before.iter().any(|shard| !self.counted.contains_key(shard)) {
            self.gap = Some(Gap {
                since: now,
                is_inherited: false,
            });
        }
    }

    pub(super) fn is_whole(&self) -> bool {
        self.counted.len() >= usize::from(SHARD_COUNT)
    }
}
