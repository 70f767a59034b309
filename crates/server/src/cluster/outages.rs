//! Tracks which problems this node sees in the cluster and for how long, for health, readiness and the metrics.
//!
//! A takeover leaves shards without an owner for a moment, and that must not take the other nodes out of the load
//! balancer. So a node stays ready unless it keeps losing its lease, or cannot reach most shards for a long time.

use std::collections::BTreeMap;
use std::time::Duration;

use crane_cluster::metrics;
use crane_core::ids::SHARD_COUNT;
use crane_core::{Generation, NodeName, limits};
use tokio::time::Instant;

/// The number of lease periods within which a takeover is complete, with a margin.
const TAKEOVER_LEASES: u32 = 4;
/// The number of lease periods for which a node is not ready after it repeatedly lost its lease.
const PROBATION_LEASES: u32 = 2;

/// The cluster at one moment.
#[derive(Debug, Default)]
pub(super) struct Observation {
    /// The lease of this node.
    pub(super) generation: Option<Generation>,
    /// The number of shards without an owner that this node can reach.
    pub(super) unowned: usize,
    /// For each other node, whether it is out of reach without having left.
    pub(super) unreachable: BTreeMap<NodeName, bool>,
}

/// Since when something has been wrong without interruption.
#[derive(Clone, Copy, Debug, Default)]
struct Since(Option<Instant>);

impl Since {
    fn note(&mut self, is_wrong: bool) {
        self.0 = is_wrong.then(|| self.0.unwrap_or_else(Instant::now));
    }

    fn elapsed(self) -> Duration {
        self.0.map_or(Duration::ZERO, |since| since.elapsed())
    }
}

/// The history of outages, accumulated from the observations so far.
#[derive(Debug, Default)]
pub(super) struct Outages {
    last: Observation,
    /// When the last two leases were lost, the later one first.
    losses: [Option<Instant>; 2],
    some_unowned: Since,
    most_unowned: Since,
    links_down: BTreeMap<NodeName, Since>,
}

impl Outages {
    pub(super) fn note(&mut self, seen: Observation) {
        if self.last.generation.is_some() && self.last.generation != seen.generation {
            self.losses = [Some(Instant::now()), self.losses[0]];
        }
        self.some_unowned.note(seen.unowned > 0);
        let is_most = 2 * seen.unowned > usize::from(SHARD_COUNT);
        // A node without a lease can take no shards, so the time allowed for a takeover starts with its next lease.
        self.most_unowned.note(is_most && seen.generation.is_some());
        for node in seen.unreachable.keys() {
            self.links_down.entry(node.clone()).or_default();
        }
        for (node, down) in &mut self.links_down {
            down.note(seen.unreachable.get(node) == Some(&true));
        }
        self.last = seen;
    }

    /// Why the node should get no requests, if it should not; `lease` is the length of a lease.
    pub(super) fn obstacle(&self, lease: Duration) -> Option<String> {
        if let [Some(last), Some(before)] = self.losses
            && last - before < limits::LOST_LEASE_SHOWN
            && last.elapsed() < PROBATION_LEASES * lease
        {
            return Some("it keeps losing its lease; check the store".to_owned());
        }
        (self.most_unowned.elapsed() > TAKEOVER_LEASES * lease).then(|| self.unowned())
    }

    /// Why the node's health is degraded, if it is.
    pub(super) fn warning(&self, lease: Duration) -> Option<String> {
        if self.some_unowned.elapsed() > lease {
            return Some(self.unowned());
        }
        let ago = self.losses[0]?.elapsed();
        (ago < limits::LOST_LEASE_SHOWN)
            .then(|| format!("it lost its lease {} s ago", ago.as_secs()))
    }

    fn unowned(&self) -> String {
        let count = self.last.unowned;
        format!(
            "{count} of {SHARD_COUNT} shards have no owner that it can reach; see crane cluster status"
        )
    }

    /// Brings the gauges of the node `me` up to date.
    pub(super) fn show(&self, me: &NodeName) {
        metrics::show_unowned(self.some_unowned.elapsed());
        for (node, down) in &self.links_down {
            metrics::show_link(me, node, down.elapsed());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEASE: Duration = Duration::from_secs(3);

    /// Whether the node is ready and healthy after these phases: its lease, the unowned shards, and the seconds.
    async fn after(phases: &[(Option<u64>, usize, u64)]) -> (bool, bool) {
        let mut outages = Outages::default();
        for &(lease, unowned, seconds) in phases {
            outages.note(Observation {
                generation: lease.map(Generation),
                unowned,
                ..Observation::default()
            });
            tokio::time::advance(Duration::from_secs(seconds)).await;
        }
        (
            outages.obstacle(LEASE).is_none(),
            outages.warning(LEASE).is_none(),
        )
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_is_unready_only_without_most_shards_for_longer_than_a_takeover() {
        let one = Some(1);
        assert_eq!(
            after(&[(one, 8, 2), (one, 0, 1), (one, 8, 2)]).await,
            (true, true)
        );
        assert_eq!(after(&[(one, 170, 600)]).await, (true, false));
        assert_eq!(after(&[(one, 340, 7)]).await, (true, false));
        assert_eq!(after(&[(one, 340, 7), (one, 300, 7)]).await, (false, false));
        assert_eq!(after(&[(one, 340, 60), (one, 0, 0)]).await, (true, true));
    }

    #[tokio::test(start_paused = true)]
    async fn a_lost_lease_degrades_health_and_a_repeated_loss_ends_readiness() {
        let lease = |number, seconds| (Some(number), 0, seconds);
        assert_eq!(
            after(&[lease(1, 3), (None, 512, 30), (Some(2), 512, 1)]).await,
            (true, false)
        );
        assert_eq!(after(&[lease(1, 3), lease(2, 61)]).await, (true, true));
        assert_eq!(
            after(&[lease(1, 3), lease(2, 3), lease(3, 3)]).await,
            (false, false)
        );
        assert_eq!(
            after(&[lease(1, 3), lease(2, 3), lease(3, 7)]).await,
            (true, false)
        );
        assert_eq!(
            after(&[lease(1, 3), lease(2, 90), lease(3, 1)]).await,
            (true, false)
        );
    }
}
