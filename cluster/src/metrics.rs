//! Every metric of this crate, named once. Labels come from small fixed sets.

use std::time::Duration;

use crane_core::NodeName;
use metrics::{
    Counter, Gauge, Histogram, Unit, counter, describe_counter, describe_gauge, describe_histogram,
    gauge, histogram,
};

use crate::gossip::seal::Dropped;
use crate::ownership::protocol::{Liveness, Reason};

/// The metric handles of gossip.
#[derive(Debug)]
pub(crate) struct GossipMetrics {
    pub(crate) sent: Counter,
    pub(crate) received: Counter,
    dropped: [Counter; Dropped::COUNTED.len()],
    members: [Gauge; 3],
    pub(crate) detection: Histogram,
}

impl GossipMetrics {
    pub(crate) fn new() -> Self {
        let dropped = Dropped::COUNTED
            .map(|reason| counter!("crane_gossip_dropped_total", "reason" => reason.as_str()));
        let members =
            STATES.map(|liveness| gauge!("crane_cluster_members", "state" => liveness.as_str()));
        Self {
            sent: counter!("crane_gossip_bytes_total", "direction" => "sent"),
            received: counter!("crane_gossip_bytes_total", "direction" => "received"),
            dropped,
            members,
            detection: histogram!("crane_failure_detection_seconds"),
        }
    }

    /// Counts a datagram that was dropped.
    pub(crate) fn dropped(&self, reason: Dropped) {
        if let Some(counter) = self.dropped.get(reason as usize) {
            counter.increment(1);
        }
    }

    pub(crate) fn members(&self, states: impl Iterator<Item = Liveness>) {
        let mut counts = [0_u32; STATES.len()];
        for liveness in states {
            counts[liveness as usize] += 1;
        }
        for (gauge, count) in self.members.iter().zip(counts) {
            gauge.set(f64::from(count));
        }
    }
}

const STATES: [Liveness; 3] = [Liveness::Alive, Liveness::Suspect, Liveness::Down];

/// The metric handles of shard ownership. All are registered at the start, so that rates have an initial value.
#[derive(Debug)]
pub(crate) struct OwnershipMetrics {
    placed: [Counter; Reason::ALL.len()],
    owned: Gauge,
    takeover: Histogram,
    pub(crate) leases_lost: Counter,
}

impl OwnershipMetrics {
    pub(crate) fn new() -> Self {
        let placed = Reason::ALL
            .map(|reason| counter!("crane_placements_total", "reason" => reason.as_str()));
        Self {
            placed,
            owned: gauge!("crane_shards_owned"),
            takeover: histogram!("crane_takeover_seconds"),
            leases_lost: counter!("crane_leases_lost_total"),
        }
    }

    /// A shard came to this node.
    pub(crate) fn placed(&self, reason: Reason) {
        self.placed[reason as usize].increment(1);
    }

    /// Records the takeover of a shard, `after` this much time since its owner was found to be down.
    pub(crate) fn taken_over(&self, after: Duration) {
        self.takeover.record(after);
    }

    /// Shards that this node owns.
    pub(crate) fn owned(&self, shards: usize) {
        self.owned
            .set(f64::from(u32::try_from(shards).unwrap_or(u32::MAX)));
    }
}

/// Shows for how long some shards have had no owner that this node can reach.
pub fn show_unowned(time: Duration) {
    gauge!("crane_shards_unowned_seconds").set(time);
}

/// Shows for how long this node has not reached another. Both use the same label, so that a rule can match them.
pub fn show_link(me: &NodeName, other: &NodeName, down: Duration) {
    let link = format!("{}/{}", me.min(other), me.max(other));
    gauge!("crane_cluster_link_down_seconds", "link" => link).set(down);
}

/// Describes the metrics of this crate to the exporter.
pub fn describe() {
    describe_counter!(
        "crane_gossip_bytes_total",
        Unit::Bytes,
        "Gossip traffic. Labels: direction (sent, received)."
    );
    describe_counter!(
        "crane_gossip_dropped_total",
        "Datagrams refused. Labels: reason (forged, replayed, malformed, truncated, foreign)."
    );
    describe_gauge!(
        "crane_cluster_members",
        "Nodes as this one sees them, including itself, without drained nodes. Labels: state \
         (alive, suspect, down)."
    );
    describe_histogram!(
        "crane_failure_detection_seconds",
        Unit::Seconds,
        "Time from a node's last heartbeat until it was considered down."
    );
    describe_histogram!(
        "crane_takeover_seconds",
        Unit::Seconds,
        "Time from considering a node down until this node owned one of its shards."
    );
    describe_counter!(
        "crane_placements_total",
        "Shards that this node has taken. Labels: reason (unowned, takeover, handover)."
    );
    describe_gauge!(
        "crane_shards_owned",
        "Shards that this node owns, out of 512."
    );
    describe_gauge!(
        "crane_shards_unowned_seconds",
        "For how long some shards have had no owner that this node can reach, or 0."
    );
    describe_gauge!(
        "crane_cluster_link_down_seconds",
        "For how long this node has not reached another that has not left, or 0. Labels: link \
         (the names of both)."
    );
    describe_counter!(
        "crane_leases_lost_total",
        "Leases that this node has lost, each with all of its shards."
    );
}
