//! The faults of a simulation.

use super::checker::{Failure, Violation};
use super::node::Node;
use super::world::World;
use crate::tests::member;
use crate::tests::model::{Command, Defect};
use crate::{Identity, Replica};

impl World {
    /// Causes at most one fault.
    pub(super) fn cause_fault(&mut self) -> Result<(), Failure> {
        if self.random.one_in(40) {
            self.network.heal();
        }
        if !self.random.one_in(self.profile.faults) {
            return Ok(());
        }
        let leader = self.nodes.iter().position(Node::leads);
        let leader = leader.filter(|_| self.random.one_in(3));
        let at = leader.unwrap_or_else(|| self.random.below(self.nodes.len()));
        match self.random.below(20) {
            0..=2 => {
                self.count("kills");
                self.crash(at);
            }
            3..=7 => self.nodes[at].disk.drive().fails_after = Some(self.random.below(8)),
            8 => self.lose_all_power(),
            9 => self.nodes[at].wakes_at = self.now + self.random.below(30),
            10..=12 => self.partition(at),
            13..=14 => self.wipe_if_survivable(at),
            15..=16 => self.transfer_leadership(at),
            17..=18 => {
                let fewest = if self.profile.shrinks { 1 } else { 3 };
                self.wanted_voters = fewest + self.random.below(self.nodes.len() + 1 - fewest);
            }
            _ if self.profile.recovers => return self.recover(at),
            _ => {}
        }
        Ok(())
    }

    /// Ends all faults. Messages that are delayed still arrive.
    pub(super) fn end_faults(&mut self) {
        self.network.is_reliable = true;
        self.network.heal();
        self.wanted_voters = self.profile.size;
        for node in &mut self.nodes {
            node.disk.drive().fails_after = None;
            node.wakes_at = 0;
        }
    }

    /// Kills a node, with or without a power loss. Its next start may crash again.
    pub(super) fn crash(&mut self, at: usize) {
        let downtime = self.random.pick(&[1, 1, 8, 40]);
        let node = &mut self.nodes[at];
        node.kill(self.now + self.random.below(downtime));
        if self.random.one_in(2) {
            node.disk.lose_power(&mut self.random);
        }
        if self.random.one_in(4) {
            node.disk.drive().fails_after = Some(self.random.below(16));
        }
    }

    /// Restarts a node that has just voted, in time for the request of another candidate.
    pub(super) fn maybe_crash_after_vote(&mut self, at: usize) -> Result<(), Failure> {
        if !self.random.one_in(self.profile.crashes_after_vote) {
            return Ok(());
        }
        self.nodes[at].kill(0);
        self.nodes[at].disk.lose_power(&mut self.random);
        self.start(at)
    }

    fn lose_all_power(&mut self) {
        self.count("power losses of all");
        for node in &mut self.nodes {
            node.kill(self.now + self.random.below(12));
            node.disk.lose_power(&mut self.random);
        }
    }

    /// Cuts one node, or a random group with it, off from the others.
    fn partition(&mut self, at: usize) {
        let others = self.random.next();
        let group = self.random.pick(&[0, others]) | 1 << at;
        let (outward, inward) =
            self.random
                .pick(&[(true, true), (true, true), (true, false), (false, true)]);
        self.count(if outward == inward {
            "partitions"
        } else {
            "partitions, one way"
        });
        self.network.heal();
        let nodes = 0..self.nodes.len();
        for inside in nodes.clone().filter(|node| group >> node & 1 == 1) {
            for outside in nodes.clone().filter(|node| group >> node & 1 == 0) {
                self.network.is_cut[inside][outside] = outward;
                self.network.is_cut[outside][inside] = inward;
            }
        }
    }

    /// Wipes a disk if a majority remains, also after a change of the members that is in progress.
    fn wipe_if_survivable(&mut self, at: usize) {
        let members = &self.latest.1;
        let are_all_there = members.iter().all(|(id, _)| self.exists(id));
        if self.profile.shrinks || members.voters().count() < 3 || !are_all_there {
            return;
        }
        if self.defect == Some(Defect::ReuseMemberId) {
            self.nodes[at] = Node::new(self.nodes[at].identity, self.defect);
        } else if self.do_members_agree() {
            self.count("wiped disks");
            self.wipe(at);
        }
    }

    /// Gives a node an empty disk, and so a new id.
    pub(super) fn wipe(&mut self, at: usize) {
        let identity = Identity {
            cluster: self.cluster,
            member: member(self.random.next()),
        };
        self.addresses.insert(identity.member, at);
        self.nodes[at] = Node::new(identity, self.defect);
    }

    /// Takes all other nodes for lost. They are not: they run until the operator wipes them.
    fn recover(&mut self, at: usize) -> Result<(), Failure> {
        self.nodes[at].kill(0);
        self.start(at)?;
        let (options, node) = (self.options(), &mut self.nodes[at]);
        if node.highest_applied == 0 || node.identity.cluster != self.cluster {
            return Ok(());
        }
        node.kill(0);
        self.checker = self.checker.recovered_at(node.highest_applied)?;
        self.cluster.0 += 1;
        node.identity.cluster = self.cluster;
        let (disk, model) = (node.disk.clone(), node.model(self.defect));
        let fence = Command::FENCE.encode(0);
        let replica = Replica::recover(disk, model, options, self.cluster, String::new(), &fence)
            .or_else(|error| Violation::Error.because(error.to_string()))?;
        self.latest = (replica.status().applied_index, replica.members().clone());
        node.replica = Some(replica);
        self.count("recoveries");
        self.observe(at)
    }
}
