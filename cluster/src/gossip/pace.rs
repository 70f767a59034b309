//! When rounds of gossip go out, and to which nodes. Pure, so that it is tested without a network.
//!
//! Each message lists all nodes, so a large cluster has longer rounds. A small one *rests* while nothing happens, since
//! rounds are most of the work of an idle node. A change, a lost connection or a missed heartbeat ends the rest.

use std::net::SocketAddr;
use std::time::Duration;

use super::members::Observation;
use crate::ownership::protocol::{Elapsed, Phase};

/// The shortest interval of rounds.
pub(crate) const ROUND: Duration = Duration::from_millis(200);
/// Their interval at rest.
const REST: Duration = Duration::from_secs(1);
/// The rest begins this long after the last reason to hurry.
const CALM: Duration = Duration::from_secs(5);
/// Clusters of up to this many nodes use the shortest interval.
const FAST_NODES: usize = 30;
/// In clusters of up to this many nodes, each round goes to all nodes, so a missed heartbeat is significant.
const DIRECT_NODES: usize = 5;
/// The number of nodes to which a round goes in a larger cluster.
const FAN_OUT: usize = 3;

/// The pace of one node.
#[derive(Debug, Default)]
pub(super) struct Pace {
    hurried_at: Elapsed,
    alerted_at: Option<Elapsed>,
}

impl Pace {
    /// Ends or postpones the rest.
    pub(super) fn hurry(&mut self, now: Elapsed) {
        self.hurried_at = now;
    }

    /// Ends or postpones the rest because a node may have failed. Returns whether the other nodes must be woken, too:
    /// if only the link to that node is cut, they pass its heartbeats on.
    pub(super) fn alert(&mut self, now: Elapsed, nodes: usize) -> bool {
        self.hurry(now);
        let is_due =
            nodes <= DIRECT_NODES && self.alerted_at.is_none_or(|at| now.since(at) >= CALM / 2);
        if is_due {
            self.alerted_at = Some(now);
        }
        is_due
    }

    /// The time between two rounds in a cluster of `nodes` that are not down.
    pub(super) fn interval(&self, now: Elapsed, nodes: usize) -> Duration {
        if nodes <= DIRECT_NODES && now.since(self.hurried_at) >= CALM {
            return REST;
        }
        ROUND.mul_f64(nodes.max(FAST_NODES) as f64 / FAST_NODES as f64)
    }
}

/// The number of rounds without a new heartbeat after which a node is down. It grows with the cluster, since heartbeats
/// then need several hops.
pub(super) fn patience(nodes: usize) -> u32 {
    3 + nodes.max(2).ilog2()
}

/// Where the next round goes: to nodes that are alive, and to one that is not. `draw(n)` is a random number below `n`.
pub(super) fn targets(
    others: &[Observation],
    mut draw: impl FnMut(usize) -> usize,
) -> Vec<SocketAddr> {
    let addresses = |alive: bool| -> Vec<SocketAddr> {
        let staying = others.iter().filter(|node| node.info.phase != Phase::Left);
        let chosen = staying.filter(|node| node.alive == alive);
        chosen.map(|node| node.address).collect()
    };
    let (mut alive, mut silent) = (addresses(true), addresses(false));
    // An earlier incarnation of a node has the same address as its current one.
    silent.retain(|address| !alive.contains(address));
    let mut targets = match alive.len() < DIRECT_NODES {
        true => alive,
        false => (0..FAN_OUT)
            .map(|_| alive.swap_remove(draw(alive.len())))
            .collect(),
    };
    // A node that has just started or was cut off sees nobody alive.
    for _ in 0..FAN_OUT.saturating_sub(targets.len()).max(1) {
        if !silent.is_empty() {
            targets.push(silent.swap_remove(draw(silent.len())));
        }
    }
    targets
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Elapsed {
        Elapsed(Duration::from_secs(seconds))
    }

    #[test]
    fn the_interval_grows_with_the_number_of_nodes() {
        let millis = |nodes| Pace::default().interval(at(0), nodes).as_millis();
        assert_eq!([1, 30, 100].map(millis), [200, 200, 666]);
    }

    #[test]
    fn only_a_small_cluster_rests() {
        let mut pace = Pace::default();
        assert_eq!(pace.interval(at(5), 5), REST);
        assert_eq!(pace.interval(at(5), 6), ROUND);
        assert!(pace.alert(at(9), 5));
        assert!(!pace.alert(at(10), 5));
        assert_eq!(pace.interval(at(14), 5), ROUND);
        assert_eq!(pace.interval(at(15), 5), REST);
    }
}
