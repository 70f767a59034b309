//! The operator of a simulation: replaces lost members, and grows or shrinks the cluster.
//!
//! It talks to any node that takes itself for the leader, and goes by that node's list of members.

use super::world::World;
use crate::tests::model::Defect;
use crate::{MemberChange, MemberId, Members, Refusal};

impl World {
    /// Takes at most one step toward the wanted voters, with all other nodes as learners.
    pub(super) fn operate(&mut self) {
        let at = self.random.below(self.nodes.len());
        let is_member = self.is_member(&self.nodes[at]);
        self.nodes[at].was_added |= is_member;
        let node = &self.nodes[at];
        if node.identity.cluster != self.cluster {
            if self.random.one_in(8) {
                self.wipe(at);
            }
        } else if node.was_added && !is_member && self.do_members_agree() && self.random.one_in(4) {
            self.wipe(at);
        } else if node.leads() {
            self.change_members(at);
        }
    }

    fn change_members(&mut self, at: usize) {
        let members = self.nodes[at].replica.as_ref().unwrap().members();
        let changes = self.useful_changes(members);
        if changes.is_empty() {
            return;
        }
        let change = &changes[self.random.below(changes.len())];
        let replica = self.nodes[at].replica.as_mut().unwrap();
        let proposed = replica.change_members(change);
        // A leader refuses its own removal.
        if matches!(proposed, Err(Refusal::Member(..))) {
            self.transfer_leadership(at);
        }
        // The removed member may become the leader before the change is applied.
        if let (Ok(()), MemberChange::Remove(id)) = (proposed, change)
            && self.random.one_in(3)
        {
            let _ = self.nodes[at]
                .replica
                .as_mut()
                .unwrap()
                .transfer_leadership(*id);
        }
    }

    fn useful_changes(&self, members: &Members) -> Vec<MemberChange> {
        let voters = members.voters().count();
        let are_all_there = members.iter().all(|(id, _)| self.exists(id));
        let mut changes = Vec::new();
        for (id, member) in members.iter() {
            if !self.exists(id) {
                let repairs = self.defect != Some(Defect::NoRepair);
                changes.extend(repairs.then_some(MemberChange::Remove(id)));
            } else if member.is_voter && voters > self.wanted_voters && are_all_there {
                changes.push(MemberChange::Remove(id));
            } else if !member.is_voter && voters < self.wanted_voters {
                changes.push(MemberChange::Promote(id));
            }
        }
        for node in self.nodes.iter().filter(|node| !node.was_added) {
            let id = node.identity.member;
            if self.exists(id) && members.get(id).is_none() {
                changes.push(MemberChange::AddLearner(id, id.to_string()));
            }
        }
        changes
    }

    /// Asks a node to pass its leadership to a random one.
    pub(super) fn transfer_leadership(&mut self, at: usize) {
        let to = self.nodes[self.random.below(self.nodes.len())].identity;
        let replica = self.nodes[at].replica.as_mut();
        if replica.is_some_and(|replica| replica.transfer_leadership(to.member).is_ok()) {
            self.count("transfers");
        }
    }

    /// Whether the disk of a member still exists.
    pub(super) fn exists(&self, id: MemberId) -> bool {
        let identity = self.nodes[self.addresses[&id]].identity;
        identity.member == id && identity.cluster == self.cluster
    }

    /// Whether all members have applied the last change of the members.
    pub(super) fn do_members_agree(&self) -> bool {
        let mut members = self.nodes.iter().filter(|node| self.is_member(node));
        members.all(|node| node.members == self.latest.1)
    }

    /// Whether all nodes are members, and no step is left to take.
    pub(super) fn is_repaired(&self) -> bool {
        let members = &self.latest.1;
        self.nodes.iter().all(|node| self.is_member(node))
            && members.iter().len() == self.nodes.len()
            && members.voters().count() == self.wanted_voters
    }
}
