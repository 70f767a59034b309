//! Publishes this node's state by gossip: its load, its open circuit breakers, and whether it reaches its store. Also
//! follows the breakers of the other nodes: when a tool's breaker opens there, a closed one here becomes half-open, so
//! that this node tests the tool itself.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use crane_actors::Runtime;
use crane_actors::clock::Clock;
use crane_cluster::gossip::Members;
use crane_cluster::gossip::info::{Load, PeerBreaker};
use crane_cluster::ownership::protocol::Liveness;
use crane_core::{NodeName, Timestamp};
use crane_system::processor_time;
use tokio::time::{Instant, MissedTickBehavior};

use crate::cluster::Cluster;

/// How often the state is published.
const EVERY: Duration = Duration::from_secs(1);

/// Publishes this node's state and follows the other nodes' breakers, until it is dropped.
pub(super) async fn keep_publishing(runtime: Runtime, cluster: Cluster, clock: Clock) {
    let mut ticks = tokio::time::interval(EVERY);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut members = cluster.members();
    let mut advice = Advice::default();
    let mut cpu = Cpu::new();
    loop {
        tokio::select! {
            _ = ticks.tick() => {
                let load = Load { cpu: cpu.percent(), ..load(&runtime) };
                let breakers = breakers(&runtime);
                let store_ok = reaches_store(&runtime);
                cluster.gossip().update(|info| {
                    info.load = load;
                    info.breakers = breakers;
                    info.store_ok = store_ok;
                });
            }
            Ok(()) = members.changed() => {
                let known: Arc<Members> = members.borrow_and_update().clone();
                for (tool, until) in advice.of(&known, clock.now()) {
                    runtime.advise_breaker(&tool, until);
                }
            }
        }
    }
}

fn load(runtime: &Runtime) -> Load {
    let shards = runtime.supervision().shards;
    let count = |runs: usize| u32::try_from(runs).unwrap_or(u32::MAX);
    Load {
        runs: count(shards.iter().map(|shard| shard.runs).sum()),
        queued: count(shards.iter().map(|shard| shard.waiting).sum()),
        cpu: 0,
    }
}

fn breakers(runtime: &Runtime) -> BTreeMap<String, PeerBreaker> {
    let open = runtime.breakers_open().into_iter();
    let open = open.filter_map(|(tool, breaker)| {
        let until = breaker.open_until?.0 / 1_000;
        Some((tool, PeerBreaker { until }))
    });
    open.collect()
}

/// Whether the store can be reached. A full disk does not count as a lost store.
fn reaches_store(runtime: &Runtime) -> bool {
    !matches!(
        runtime.refusing(),
        Some(crane_store::Error::Unavailable(_) | crane_store::Error::Fatal(_))
    )
}

/// The open breakers of other nodes that were already reported to the runtime, so that each opening is reported once.
#[derive(Debug, Default)]
struct Advice(BTreeMap<(NodeName, String), i64>);

impl Advice {
    /// The breakers that other nodes opened since the last call, each as the tool and the time until which it is open.
    fn of(&mut self, members: &Members, now: Timestamp) -> Vec<(String, Timestamp)> {
        let mut known = BTreeMap::new();
        let mut news = Vec::new();
        let others = members
            .members
            .iter()
            .filter(|m| m.liveness != Liveness::Down);
        for member in others {
            for (tool, breaker) in &member.info.breakers {
                let until = Timestamp(breaker.until.saturating_mul(1_000));
                if until <= now {
                    continue;
                }
                let key = (member.node.clone(), tool.clone());
                if self.0.get(&key) != Some(&breaker.until) {
                    news.push((tool.clone(), until));
                }
                known.insert(key, breaker.until);
            }
        }
        self.0 = known;
        news
    }
}

/// Measures the process's CPU usage.
struct Cpu {
    at: Instant,
    used: Duration,
    cores: u32,
}

impl Cpu {
    fn new() -> Self {
        let cores = thread::available_parallelism().map_or(1, usize::from);
        Self {
            at: Instant::now(),
            used: processor_time(),
            cores: u32::try_from(cores).unwrap_or(1),
        }
    }

    /// The CPU usage since the last call, in percent of all processors.
    fn percent(&mut self) -> u32 {
        let (at, used) = (Instant::now(), processor_time());
        let possible = (at - self.at).as_millis() * u128::from(self.cores);
        let percent = (used.saturating_sub(self.used).as_millis() * 100)
            .checked_div(possible)
            .unwrap_or(0);
        (self.at, self.used) = (at, used);
        u32::try_from(percent).unwrap_or(100).min(100)
    }
}

#[cfg(test)]
mod tests {
    use crane_cluster::gossip::info::NodeInfo;
    use crane_cluster::gossip::members::Member;
    use crane_core::Generation;

    use super::*;

    fn member(node: &str, liveness: Liveness, until: i64) -> Member {
        let breaker = PeerBreaker { until };
        Member {
            node: NodeName::new(node),
            generation: Generation(1),
            address: ([127, 0, 0, 1], 1).into(),
            liveness,
            info: Arc::new(NodeInfo {
                breakers: [("http".to_owned(), breaker)].into(),
                ..NodeInfo::default()
            }),
        }
    }

    #[test]
    fn advises_once_each_time_a_breaker_of_a_peer_opens() {
        let mut advice = Advice::default();
        let members = |until| Members {
            members: vec![
                member("a", Liveness::Alive, until),
                member("b", Liveness::Down, until),
            ],
        };
        let now = Timestamp(5_000_000);
        let expected = [("http".to_owned(), Timestamp(9_000_000))];
        assert_eq!(advice.of(&members(9_000), now), expected);
        assert_eq!(advice.of(&members(9_000), now), []);
        assert_eq!(advice.of(&members(4_000), now), []);
        assert_eq!(advice.of(&members(9_000), now), expected);
    }
}
