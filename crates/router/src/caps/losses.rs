//! Tracks which other nodes are alive, and when one last failed. The owner of the caps (cluster-wide limits) needs
//! this, because a failed node's calls may still be running, and only an earlier owner knew of them.

use std::collections::BTreeSet;
use std::time::Duration;

use crane_core::NodeName;
use tokio::time::Instant;

use crate::cluster_view::NodeLife;

/// What this node has seen of the others.
#[derive(Debug, Default)]
pub(super) struct Losses {
    /// `None` before the first look.
    living: Option<Vec<NodeLife>>,
    lost_at: Option<Instant>,
}

impl Losses {
    /// Updates the list of living nodes. Returns whether it changed.
    pub(super) fn observe(&mut self, mut lives: Vec<NodeLife>) -> bool {
        let is_listed = |old: &NodeLife| {
            (lives.iter()).any(|life| life.node == old.node && life.generation == old.generation)
        };
        if !self.living.iter().flatten().all(is_listed) {
            self.lost_at = Some(Instant::now());
        }
        lives.retain(|life| !life.has_left);
        let has_changed = self.living.as_ref() != Some(&lives);
        self.living = Some(lives);
        has_changed
    }

    pub(super) fn living(&self) -> BTreeSet<NodeName> {
        let living = self.living.iter().flatten();
        living.map(|life| life.node.clone()).collect()
    }

    pub(super) fn lost_ago(&self) -> Option<Duration> {
        self.lost_at.map(|at| at.elapsed())
    }
}

#[cfg(test)]
mod tests {
    use crane_core::Generation;

    use super::*;

    fn life(generation: u64, has_left: bool) -> Vec<NodeLife> {
        vec![NodeLife {
            node: NodeName::new("b"),
            generation: Generation(generation),
            has_left,
        }]
    }

    #[tokio::test]
    async fn a_crash_and_a_quick_restart_are_losses_and_a_drain_is_none() {
        let cases = [
            (vec![], true),
            (life(2, false), true),
            (life(1, true), false),
        ];
        for (next, is_loss) in cases {
            let mut losses = Losses::default();
            assert!(losses.observe(life(1, false)) && !losses.observe(life(1, false)));
            assert!(losses.observe(next));
            assert_eq!(losses.lost_ago().is_some(), is_loss);
        }
    }
}
