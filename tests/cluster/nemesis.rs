//! Disturbances of a cluster, and which repeated effects each explains (docs/adr/004 has the reasons).
//!
//! | what | whose effects may be done twice |
//! |---|---|
//! | kill, pause, loss of the database for longer than a lease | of the node it happens to |
//! | outage of the database for longer than a lease, loss of packets | of every node |
//! | loss of the replicated store's leader or majority for longer than a lease | of the node it happens to |
//! | kill, pause or isolation of the leader, a wiped disk | of that node: the others keep their leases |
//! | kill or power loss of all nodes, pause of a majority | of every node |
//! | what lasts a quarter of a lease or is between nodes alone, restarts in order, strangers | nobody's |

use std::net::Ipv4Addr;
use std::thread;
use std::time::{Duration, Instant};

use crate::checker::Disturbance;
use crate::database::PORT;
use crate::disk::Disk;
use crate::fleet::Fleet;
use crate::node::Node;
use crate::strangers::Strangers;
use crate::system::{PATIENCE, Random, until};

/// Something that happens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Act {
    /// kill -9, and a start some time later.
    Kill,
    /// SIGSTOP for less than a lease.
    ShortPause,
    /// SIGSTOP for longer than a lease.
    LongPause,
    /// Two nodes and the others hear nothing of each other; all reach the database.
    Partition,
    /// Two nodes hear nothing of the others, and do not reach the database either.
    Minority,
    /// Packets from one node to another are lost, those in the other direction arrive.
    OneWay,
    /// Packets from the database to a node are lost, those to the database arrive.
    Unanswered,
    /// Every fifth packet is lost.
    Loss,
    /// The database stands still for less than a lease.
    ShortOutage,
    /// The database crashes and is back after more than a lease.
    LongOutage,
    /// Two nodes, one after the other, are stopped in order and started again.
    Restart,
    /// A node of another cluster and one with the wrong secret come, knock, and are killed.
    Strangers,
    /// `Kill` for the leader of the replicated store.
    KillLeader,
    /// `LongPause` for the leader.
    PauseLeader,
    /// The leader and the other nodes receive nothing from each other.
    CutLeader,
    /// Packets from the leader to one follower are lost; both reach the third node.
    CutFollower,
    /// `LongPause` for all nodes but one, which then has no majority.
    PauseMajority,
    /// kill -9, and a start with an empty disk.
    Wipe,
    /// kill -9 for all nodes at once.
    KillAll,
    /// kill -9 for all nodes at once, and their disks lose what was not synced.
    PowerLoss,
}

impl Act {
    /// A round for nodes on PostgreSQL.
    pub(crate) const POSTGRES: [Self; 12] = [
        Self::Kill,
        Self::ShortPause,
        Self::LongPause,
        Self::Partition,
        Self::Minority,
        Self::OneWay,
        Self::Unanswered,
        Self::Loss,
        Self::ShortOutage,
        Self::LongOutage,
        Self::Restart,
        Self::Strangers,
    ];
    /// A round for three nodes on the replicated store. After the wipe, commits depend on the new copy.
    pub(crate) const REPLICATED: [Self; 9] = [
        Self::KillLeader,
        Self::ShortPause,
        Self::CutLeader,
        Self::Loss,
        Self::Wipe,
        Self::PauseLeader,
        Self::CutFollower,
        Self::PauseMajority,
        Self::Restart,
    ];
}

/// Chooses disturbances and carries them out.
pub(crate) struct Nemesis {
    pub(crate) random: Random,
    pub(crate) disturbances: Vec<Disturbance>,
}

impl Nemesis {
    pub(crate) fn new(random: Random) -> Self {
        Self {
            random,
            disturbances: Vec::new(),
        }
    }

    /// Does it, and puts everything right again.
    pub(crate) fn act(&mut self, act: Act, fleet: &mut Fleet) {
        let lease = fleet.shape.lease;
        // The last renewal may be a quarter of a lease old, so this leaves half a lease for stalls of the machine.
        let (short, long) = (lease / 4, lease * 5 / 3);
        let victim = self.victim(act, fleet);
        let name = &fleet.nodes[victim].name;
        fleet.logs.note(&format!("{act:?}, with {name} as victim"));
        let from = Instant::now();
        let disturbed: Vec<usize> = match act {
            Act::Kill | Act::KillLeader | Act::Wipe => return self.kill(act, victim, fleet),
            Act::KillAll | Act::PowerLoss => return self.kill_all(act, fleet),
            Act::ShortPause | Act::LongPause | Act::PauseLeader => {
                let length = if act == Act::ShortPause { short } else { long };
                fleet.nodes[victim].pause();
                wait(length);
                fleet.nodes[victim].resume();
                vec![victim]
            }
            Act::Partition
            | Act::Minority
            | Act::OneWay
            | Act::Unanswered
            | Act::Loss
            | Act::CutLeader
            | Act::CutFollower => {
                let disturbed = self.drop_packets(act, victim, fleet);
                wait(long);
                disturbed
            }
            Act::PauseMajority => {
                let others = || {
                    fleet
                        .nodes
                        .iter()
                        .cycle()
                        .skip(victim + 1)
                        .take(fleet.nodes.len() - 1)
                };
                others().for_each(Node::pause);
                wait(long);
                others().for_each(Node::resume);
                (0..fleet.nodes.len()).collect()
            }
            Act::ShortOutage => {
                fleet.database().pause();
                wait(short);
                fleet.database().resume();
                Vec::new()
            }
            Act::LongOutage => {
                fleet.database_mut().crash();
                wait(long);
                fleet.database_mut().run();
                (0..fleet.nodes.len()).collect()
            }
            Act::Restart => {
                let order = self.random.shuffled(fleet.nodes.len());
                restart(fleet, &order[..2]);
                Vec::new()
            }
            Act::Strangers => {
                let strangers = Strangers::start(fleet);
                strangers.knock(fleet);
                // They would have joined by then.
                wait(long);
                strangers.are_alone(fleet);
                Vec::new()
            }
        };
        for node in 0..fleet.nodes.len() {
            fleet.network.heal(node);
        }
        self.disturb(act, &disturbed, from, fleet);
    }

    /// Begins what is an act of the network's, if it is one; whose effects may be done twice.
    fn drop_packets(&mut self, act: Act, victim: usize, fleet: &Fleet) -> Vec<usize> {
        let nodes = fleet.nodes.len();
        match act {
            Act::Partition => {
                self.split(fleet, false);
                Vec::new()
            }
            Act::Minority => self.split(fleet, true),
            Act::OneWay => {
                let other = (victim + 1 + self.random.below(nodes - 1)) % nodes;
                fleet.network.deafen(victim, other);
                Vec::new()
            }
            Act::CutLeader => {
                for other in (0..nodes).filter(|other| *other != victim) {
                    fleet.network.part(victim, other);
                }
                vec![victim]
            }
            Act::CutFollower => {
                let follower = (victim + 1 + self.random.below(nodes - 1)) % nodes;
                fleet.network.deafen(follower, victim);
                vec![follower]
            }
            Act::Unanswered => {
                fleet.network.deafen_to_port(victim, PORT);
                vec![victim]
            }
            Act::Loss => {
                for node in 0..nodes {
                    fleet.network.lose(node, 20);
                }
                (0..nodes).collect()
            }
            Act::Kill
            | Act::ShortPause
            | Act::LongPause
            | Act::ShortOutage
            | Act::LongOutage
            | Act::Restart
            | Act::Strangers
            | Act::KillLeader
            | Act::PauseLeader
            | Act::PauseMajority
            | Act::Wipe
            | Act::KillAll
            | Act::PowerLoss => Vec::new(),
        }
    }

    fn kill(&mut self, act: Act, victim: usize, fleet: &mut Fleet) {
        let from = Instant::now();
        fleet.nodes[victim].kill();
        self.disturb(act, &[victim], from, fleet);
        if act == Act::Wipe {
            std::fs::remove_dir_all(fleet.nodes[victim].data()).unwrap();
        }
        // Others take over before it is back, or it is back before.
        let tenths = u32::try_from(self.random.below(50)).unwrap_or(0);
        wait(Duration::from_millis(200) + Duration::from_millis(100) * tenths);
        fleet.nodes[victim].start();
    }

    fn kill_all(&mut self, act: Act, fleet: &mut Fleet) {
        let from = Instant::now();
        // No node may see the end of another.
        fleet.nodes.iter().for_each(Node::pause);
        self.disturb(act, &Vec::from_iter(0..fleet.nodes.len()), from, fleet);
        if act == Act::PowerLoss {
            assert!(fleet.shape.has_disks);
            until("all nodes are paused", PATIENCE, || {
                fleet.nodes.iter().all(Node::is_paused)
            });
            fleet.disks.iter().for_each(Disk::cut_power);
        }
        fleet.nodes.iter_mut().for_each(Node::kill);
        if act == Act::PowerLoss {
            fleet.disks.iter().for_each(Disk::restore_power);
        }
        // Any majority must have all that was acknowledged: the last node starts when the others work.
        let order = self.random.shuffled(fleet.nodes.len());
        for node in &order[1..] {
            fleet.nodes[*node].start();
        }
        until("a majority works", PATIENCE, || {
            fleet.nodes[order[1]].is_ready()
        });
        fleet.nodes[order[0]].start();
    }

    /// The leader if the act is about it, or else a node that has something to lose.
    fn victim(&mut self, act: Act, fleet: &Fleet) -> usize {
        if matches!(
            act,
            Act::KillLeader | Act::PauseLeader | Act::CutLeader | Act::CutFollower
        ) {
            return fleet.leader();
        }
        let shards = fleet.shards();
        let least = 512 / fleet.nodes.len() / 2;
        let order = self.random.shuffled(fleet.nodes.len());
        let busy = order.iter().find(|node| shards[**node] >= least);
        *busy.unwrap_or(&order[0])
    }

    fn disturb(&mut self, act: Act, nodes: &[usize], from: Instant, fleet: &Fleet) {
        let nodes: Vec<Ipv4Addr> = nodes
            .iter()
            .map(|node| fleet.nodes[*node].address)
            .collect();
        if !nodes.is_empty() {
            self.disturbances.push(Disturbance {
                what: format!("{act:?}"),
                nodes,
                from,
                to: Instant::now(),
            });
        }
    }

    /// Parts two nodes from the others, and from the database if that is asked for; which they are.
    fn split(&mut self, fleet: &Fleet, from_database: bool) -> Vec<usize> {
        let order = self.random.shuffled(fleet.nodes.len());
        let (few, many) = order.split_at(2);
        for one in few {
            for other in many {
                fleet.network.part(*one, *other);
            }
            if from_database {
                fleet.network.part_from_port(*one, PORT);
            }
        }
        few.to_vec()
    }
}

/// One node after the other, each once the one before works again.
pub(crate) fn restart(fleet: &mut Fleet, nodes: &[usize]) {
    for node in nodes {
        let (name, program) = (
            &fleet.nodes[*node].name,
            fleet.nodes[*node].program.display(),
        );
        fleet
            .logs
            .note(&format!("{name} stops, and starts again as {program}"));
        let stopped = fleet.nodes[*node].stop();
        fleet.nodes[*node].start();
        let calm = fleet.calm();
        println!("         {stopped:.1?} to stop, {calm:.1?} to be back");
    }
}

/// How long something lasts; nothing is waited for.
fn wait(length: Duration) {
    thread::sleep(length);
}
