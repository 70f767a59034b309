//! Observes the cluster whenever it changes, and reports its [`Outages`], such as shards without an owner, unreachable
//! nodes and lost leases, to the health checks and the metrics. A shard's *place* says which node owns it, and the
//! node's *standing* is its ownership status, including its lease.

use std::sync::{MutexGuard, PoisonError};

use crane_cluster::gossip::members::Member;
use crane_cluster::ownership::protocol::{Liveness, Phase};
use crane_core::ids::SHARD_COUNT;
use crane_core::{ShardId, limits};
use crane_router::Place;

use super::Cluster;
use super::outages::{Observation, Outages};

impl Cluster {
    /// Keeps the outages up to date, from when the node has first joined.
    pub(super) async fn watch_outages(self) {
        let (mut changes, mut sessions) = (self.changed(), self.peers().changes());
        while !self.has_joined() && changes.changed().await.is_ok() {}
        loop {
            let seen = self.observe();
            self.outages().note(seen);
            tokio::time::sleep(limits::CLUSTER_CHECK_PAUSE).await;
            // Neither channel can close, since `self` keeps both senders.
            tokio::select! {
                _ = changes.changed() => {}
                _ = sessions.changed() => {}
            }
        }
    }

    fn observe(&self) -> Observation {
        let owner = self.standing().and_then(|standing| standing.owner);
        let generation = owner.map(|owner| owner.generation);
        // A node that leaves stops reading the table of shards.
        if self.0.link.is_draining() {
            return Observation {
                generation,
                ..Observation::default()
            };
        }
        let is_unreachable = |member: &Member| {
            matches!(member.info.phase, Phase::Joining | Phase::Up)
                && (member.liveness == Liveness::Down || !self.peers().reaches(&member.node))
        };
        let known = self.members().borrow().clone();
        let members = known.members.iter();
        let is_unowned = |place: &Place| match place {
            Place::Local(_) => false,
            // A node that started during a partition has never heard of the others, so their shards count as unowned.
            // That does not apply to a standby, which shares the database without `cluster.listen` and never hears of
            // others.
            Place::Remote { node, .. } => {
                self.0.options.config.listen.is_some()
                    && known.members.iter().all(|member| member.node != *node)
            }
            Place::Unowned => true,
        };
        let places = (0..SHARD_COUNT).map(|shard| self.place(ShardId(shard)));
        Observation {
            generation,
            unowned: places.filter(is_unowned).count(),
            unreachable: members
                .map(|member| (member.node.clone(), is_unreachable(member)))
                .collect(),
        }
    }

    fn outages(&self) -> MutexGuard<'_, Outages> {
        self.0
            .outages
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Why this node should get no requests although it has joined, if it should not.
    pub(crate) fn obstacle(&self) -> Option<String> {
        self.outages().obstacle(self.lease())
    }

    /// The warning for the health check about unowned shards and lost leases, if there is one.
    pub(crate) fn warning(&self) -> Option<String> {
        self.outages().warning(self.lease())
    }

    /// Brings the gauges of outages up to date.
    pub(crate) fn show_metrics(&self) {
        self.outages().show(self.me());
    }
}
