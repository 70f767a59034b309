//! What only the leader does: change the members, pass on the leadership, and report lag.

use raft::eraftpb::ConfChange;

use super::Replica;
use crate::{Disk, MemberChange, MemberId, Refusal, StateMachine, codec, limits};

impl<D: Disk, M: StateMachine> Replica<D, M> {
    /// Proposes a change of the members. It has happened when [`members`](Self::members) shows it;
    /// a change of the leader may lose it.
    pub fn change_members(&mut self, change: &MemberChange) -> Result<(), Refusal> {
        self.require_leader()?;
        let raft = &self.node.raft;
        // Until a leader has applied an entry of its own term, its list of members may be outdated.
        if raft.has_pending_conf() || !raft.apply_to_current_term() {
            return Err(Refusal::Busy);
        }
        self.members.clone().apply(change)?;
        match *change {
            MemberChange::Promote(id) if !self.has_caught_up(id) => {
                return Err(Refusal::Lagging(id));
            }
            MemberChange::Remove(id) if id == self.identity().member => {
                return Err(Refusal::Member(id, "transfer the leadership first"));
            }
            MemberChange::AddLearner(..) | MemberChange::Promote(_) | MemberChange::Remove(_) => {}
        }
        // An empty `ConfChange` has no bytes, so the protobuf parser gets none.
        let context = codec::encode_change(change);
        let proposed = self
            .node
            .propose_conf_change(context, ConfChange::default());
        proposed.map_err(|_| Refusal::Busy)
    }

    /// Asks another voter to become the leader. The attempt ends after one election timeout.
    /// Meanwhile this member keeps its own commands, and drops those that others pass to it.
    pub fn transfer_leadership(&mut self, to: MemberId) -> Result<(), Refusal> {
        self.require_leader()?;
        if !self.members.is_voter(to) {
            return Err(Refusal::Member(to, "it is not a voter"));
        }
        self.node.transfer_leader(to.get());
        Ok(())
    }

    /// How many committed entries a member has not confirmed. Only the leader knows that.
    pub fn lag(&self, member: MemberId) -> Option<u64> {
        let raft = &self.node.raft;
        let progress = raft.prs().get(member.get()).filter(|_| self.is_leader())?;
        Some(raft.raft_log.committed.saturating_sub(progress.matched))
    }

    fn has_caught_up(&self, member: MemberId) -> bool {
        let progress = self.node.raft.prs().get(member.get());
        progress.is_some_and(|progress| progress.recent_active && progress.matched > 0)
            && self.lag(member) <= Some(limits::PROMOTION_LAG)
    }

    fn require_leader(&self) -> Result<(), Refusal> {
        let leads = self.is_leader() && !self.has_failed;
        leads.then_some(()).ok_or(Refusal::NotLeader)
    }
}
