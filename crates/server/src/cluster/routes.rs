//! The cached table of shard owners by which requests are routed. It is the table that ownership last read from the
//! store, plus the changes that other nodes have reported since.

use std::sync::{PoisonError, RwLock};

use crane_cluster::Owner;
use crane_cluster::ownership::protocol::ShardRow;
use crane_core::{Epoch, ShardId};

/// The owner of each shard. A row never goes back to an earlier epoch.
#[derive(Debug, Default)]
pub(super) struct Routes(RwLock<Vec<ShardRow>>);

impl Routes {
    /// The row of a shard; `None` before the table was read.
    pub(super) fn row(&self, shard: ShardId) -> Option<ShardRow> {
        let rows = self.0.read().unwrap_or_else(PoisonError::into_inner);
        rows.get(usize::from(shard.0)).cloned()
    }

    /// All rows, by shard.
    pub(super) fn rows(&self) -> Vec<ShardRow> {
        let rows = self.0.read().unwrap_or_else(PoisonError::into_inner);
        rows.clone()
    }

    /// Merges a newly read table; returns whether anything changed.
    pub(super) fn merge(&self, read: &[ShardRow]) -> bool {
        let mut rows = self.0.write().unwrap_or_else(PoisonError::into_inner);
        if rows.len() != read.len() {
            *rows = read.to_vec();
            return true;
        }
        let mut changed = false;
        for (row, read) in rows.iter_mut().zip(read) {
            // Within the same epoch, the store's table overrides what other nodes reported.
            if row.epoch <= read.epoch && row != read {
                row.clone_from(read);
                changed = true;
            }
        }
        changed
    }

    /// Updates a row as another node has reported it; returns whether anything changed.
    pub(super) fn learn(&self, shard: ShardId, owner: Option<Owner>, epoch: Epoch) -> bool {
        let mut rows = self.0.write().unwrap_or_else(PoisonError::into_inner);
        match rows.get_mut(usize::from(shard.0)) {
            Some(row) if row.epoch < epoch => {
                *row = ShardRow { owner, epoch };
                true
            }
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use crane_core::{Generation, NodeName};

    use super::*;

    fn owner(name: &str) -> Option<Owner> {
        Some(Owner {
            node: NodeName::new(name),
            generation: Generation(1),
        })
    }

    fn row(name: &str, epoch: u64) -> ShardRow {
        ShardRow {
            owner: owner(name),
            epoch: Epoch(epoch),
        }
    }

    #[test]
    fn what_is_known_of_a_shard_never_goes_back() {
        let routes = Routes::default();
        assert_eq!(routes.row(ShardId(0)), None);
        assert!(!routes.learn(ShardId(0), owner("a"), Epoch(9)));
        assert!(routes.merge(&[row("a", 2), row("b", 2)]));
        assert!(!routes.merge(&[row("a", 2), row("b", 2)]));
        assert!(!routes.learn(ShardId(0), owner("c"), Epoch(2)));
        assert!(routes.learn(ShardId(0), owner("c"), Epoch(3)));
        // A reading from before that.
        assert!(routes.merge(&[row("a", 2), row("c", 4)]));
        assert_eq!(routes.rows(), [row("c", 3), row("c", 4)]);
        assert!(routes.merge(&[row("d", 3), row("c", 4)]));
        assert_eq!(routes.row(ShardId(0)), Some(row("d", 3)));
    }
}
