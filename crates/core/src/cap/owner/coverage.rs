//! Tracks which node reports the running worker tasks of each shard to the owner of the caps (cluster-wide limits).
//! Workers keep running their tasks when a node stops. So while no node reports for some shard (a *gap*), the owner
//! cannot know how many concurrency slots (*places*) are in use.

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
    /// For each shard, the latest epoch that a report named, and the session (node process) that sent the report.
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

    /// Replaces the shards that a session counts. A gap opens if it drops a shard that no other session counts.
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
