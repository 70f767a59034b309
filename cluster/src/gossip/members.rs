//! Turns the failure detector's observations into the list of cluster members. A *life* is one start of a node,
//! identified by its generation. The rules are:
//!
//! * A node is its name; of several lives that are listed, the latest counts.
//! * A node that was down and comes back in the same life is under suspicion for a while: a link
//!   that flaps must not make shards flap.
//! * A node that loses sight of all others at once is lonely: it is probably itself that is cut off.
//!   Those that come back then are not under suspicion.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use crane_core::{Generation, NodeName};

use super::info::NodeInfo;
use crate::ownership::protocol::{Elapsed, Liveness, Peer, Phase};

/// How long a node that came back is under suspicion.
const SUSPICION: Duration = Duration::from_secs(5);

/// Another node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// Its name.
    pub node: NodeName,
    /// The generation, which identifies one start of the node.
    pub generation: Generation,
    /// Where it gossips.
    pub address: SocketAddr,
    /// How the failure detector sees it.
    pub liveness: Liveness,
    /// What it publishes about itself.
    pub info: Arc<NodeInfo>,
}

impl Member {
    /// The member as the ownership machine knows it.
    pub fn peer(&self) -> Peer {
        Peer {
            node: self.node.clone(),
            generation: self.info.lease,
            liveness: self.liveness,
            phase: self.info.phase,
        }
    }

    /// Whether it has left the cluster.
    pub fn has_left(&self) -> bool {
        self.info.phase == Phase::Left
    }
}

/// Whether this node sees other nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Company {
    /// It has never seen another node.
    #[default]
    Alone,
    /// It sees others.
    Together,
    /// It has lost sight of all others at once.
    Lonely,
}

/// One life of a node, as gossip lists it at the moment.
#[derive(Clone, Debug)]
pub(crate) struct Observation {
    pub(crate) node: NodeName,
    pub(crate) generation: Generation,
    pub(crate) address: SocketAddr,
    /// Whether the failure detector finds it alive.
    pub(crate) alive: bool,
    /// A number that grows while the node lives.
    pub(crate) heartbeat: u64,
    pub(crate) info: Arc<NodeInfo>,
}

#[derive(Clone, Debug)]
struct Known {
    generation: Generation,
    liveness: Liveness,
    heartbeat: u64,
    seen_at: Elapsed,
    suspect_until: Elapsed,
    /// Whether this life was ever seen alive. Only then can it count as having come back.
    was_alive: bool,
}

/// Tracks the liveness of each node across rounds.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tracker {
    known: BTreeMap<NodeName, Known>,
    company: Company,
}

/// The result of processing one round's observations.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Look {
    /// By name.
    pub(crate) members: Vec<Member>,
    /// For each node that was just found to be down, the time since its last heartbeat.
    pub(crate) detections: Vec<Duration>,
}

impl Tracker {
    pub(crate) fn company(&self) -> Company {
        self.company
    }

    /// Updates the members from all lives that gossip lists, without this node's.
    pub(crate) fn look(&mut self, now: Elapsed, observations: Vec<Observation>) -> Look {
        let mut latest: BTreeMap<NodeName, Observation> = BTreeMap::new();
        for observation in observations {
            let listed = latest.get(&observation.node);
            // Incarnations of one life have the same generation, and are listed oldest first.
            if listed.is_none_or(|listed| listed.generation <= observation.generation) {
                latest.insert(observation.node.clone(), observation);
            }
        }
        let mut look = Look::default();
        self.known.retain(|node, _| latest.contains_key(node));
        for (node, observation) in latest {
            if let Some(liveness) = self.see(now, &observation, &mut look.detections) {
                look.members.push(Member {
                    node,
                    generation: observation.generation,
                    address: observation.address,
                    liveness,
                    info: observation.info,
                });
            }
        }
        self.reconsider_company(&look.members);
        look
    }

    /// The liveness of the node now; `None` before its heartbeat has moved once.
    fn see(
        &mut self,
        now: Elapsed,
        observation: &Observation,
        detections: &mut Vec<Duration>,
    ) -> Option<Liveness> {
        let alive = observation.alive && observation.info.phase != Phase::Left;
        let known = match self.known.get_mut(&observation.node) {
            Some(known) if known.generation == observation.generation => known,
            before => {
                if !alive && before.is_none() {
                    return None;
                }
                let known = Known {
                    generation: observation.generation,
                    liveness: if alive {
                        Liveness::Alive
                    } else {
                        Liveness::Down
                    },
                    heartbeat: observation.heartbeat,
                    seen_at: now,
                    suspect_until: now,
                    was_alive: alive,
                };
                let liveness = known.liveness;
                self.known.insert(observation.node.clone(), known);
                return Some(liveness);
            }
        };
        if known.heartbeat != observation.heartbeat {
            known.heartbeat = observation.heartbeat;
            known.seen_at = now;
        }
        let was_down = known.liveness == Liveness::Down;
        if alive && was_down && known.was_alive && self.company != Company::Lonely {
            known.suspect_until = now.after(SUSPICION);
        }
        known.was_alive |= alive;
        if !alive && !was_down && observation.info.phase != Phase::Left {
            detections.push(now.since(known.seen_at));
        }
        known.liveness = match alive {
            false => Liveness::Down,
            true if now < known.suspect_until => Liveness::Suspect,
            true => Liveness::Alive,
        };
        Some(known.liveness)
    }

    fn reconsider_company(&mut self, members: &[Member]) {
        let sees = members
            .iter()
            .any(|member| member.liveness != Liveness::Down);
        let left = members.iter().all(Member::has_left);
        self.company = match self.company {
            _ if sees => Company::Together,
            Company::Together if !left => Company::Lonely,
            Company::Together => Company::Alone,
            company => company,
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Elapsed {
        Elapsed(Duration::from_secs(seconds))
    }

    fn observation(node: &str, generation: u64, alive: bool, heartbeat: u64) -> Observation {
        Observation {
            node: NodeName::new(node),
            generation: Generation(generation),
            address: ([127, 0, 0, 1], 1).into(),
            alive,
            heartbeat,
            info: Arc::default(),
        }
    }

    fn states(look: &Look) -> Vec<(&str, Liveness)> {
        let members = look.members.iter();
        members
            .map(|member| (member.node.as_str(), member.liveness))
            .collect()
    }

    #[test]
    fn of_several_lives_the_latest_counts() {
        let mut tracker = Tracker::default();
        let lives = vec![
            observation("a", 2, true, 1),
            observation("a", 3, true, 1),
            observation("a", 1, true, 1),
        ];
        let look = tracker.look(at(0), lives);
        assert_eq!(look.members.len(), 1);
        assert_eq!(look.members[0].generation, Generation(3));
    }

    #[test]
    fn of_several_incarnations_the_latest_counts() {
        let lives = vec![observation("a", 1, false, 9), observation("a", 1, true, 2)];
        let look = Tracker::default().look(at(0), lives);
        assert_eq!(states(&look), [("a", Liveness::Alive)]);
    }

    #[test]
    fn one_that_was_never_alive_is_not_listed() {
        let mut tracker = Tracker::default();
        let look = tracker.look(at(0), vec![observation("a", 1, false, 1)]);
        assert_eq!(look.members, []);
        assert_eq!(tracker.company(), Company::Alone);
    }

    #[test]
    fn one_that_comes_back_is_under_suspicion_and_a_new_life_is_not() {
        let mut tracker = Tracker::default();
        let b = || observation("b", 1, true, 1);
        tracker.look(at(0), vec![observation("a", 1, true, 1), b()]);
        let look = tracker.look(at(3), vec![observation("a", 1, false, 1), b()]);
        assert_eq!(
            states(&look),
            [("a", Liveness::Down), ("b", Liveness::Alive)]
        );
        assert_eq!(look.detections, [Duration::from_secs(3)]);
        let back = || vec![observation("a", 1, true, 2), b()];
        let look = tracker.look(at(4), back());
        assert_eq!(states(&look)[0], ("a", Liveness::Suspect));
        assert_eq!(states(&tracker.look(at(8), back()))[0].1, Liveness::Suspect);
        assert_eq!(states(&tracker.look(at(9), back()))[0].1, Liveness::Alive);
        tracker.look(at(10), vec![observation("a", 1, false, 2), b()]);
        // A life that is listed before its heartbeat has moved was never lost.
        let look = tracker.look(at(11), vec![observation("a", 2, false, 1), b()]);
        assert_eq!(states(&look)[0], ("a", Liveness::Down));
        let look = tracker.look(at(12), vec![observation("a", 2, true, 2), b()]);
        assert_eq!(states(&look)[0], ("a", Liveness::Alive));
        let look = tracker.look(at(13), vec![observation("a", 3, true, 1), b()]);
        assert_eq!(states(&look)[0], ("a", Liveness::Alive));
    }

    #[test]
    fn suspects_nobody_when_all_others_are_lost_at_once() {
        let mut tracker = Tracker::default();
        let all = |alive| vec![observation("a", 1, alive, 1), observation("b", 1, alive, 1)];
        tracker.look(at(0), all(true));
        assert_eq!(tracker.company(), Company::Together);
        tracker.look(at(2), all(false));
        assert_eq!(tracker.company(), Company::Lonely);
        let look = tracker.look(at(3), all(true));
        assert_eq!(
            states(&look),
            [("a", Liveness::Alive), ("b", Liveness::Alive)]
        );
        assert_eq!(tracker.company(), Company::Together);
    }

    #[test]
    fn one_that_said_goodbye_is_down_at_once_and_was_not_detected() {
        let mut tracker = Tracker::default();
        tracker.look(at(0), vec![observation("a", 1, true, 1)]);
        let mut leaving = observation("a", 1, true, 2);
        Arc::make_mut(&mut leaving.info).phase = Phase::Left;
        let look = tracker.look(at(1), vec![leaving]);
        assert_eq!(states(&look), [("a", Liveness::Down)]);
        assert!(look.detections.is_empty());
        assert!(look.members[0].has_left());
        assert_eq!(tracker.company(), Company::Alone);
    }
}
