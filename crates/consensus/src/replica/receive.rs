//! Messages from other members, and the checks that keep raft-rs from panicking on them.

use bytes::Bytes;
use raft::eraftpb::{Message, MessageType};
use raft::{ProgressState, SnapshotStatus};

use super::Replica;
use crate::codec::Snapshot;
use crate::{Disk, MessageError, StateMachine, wire};

impl<D: Disk, M: StateMachine> Replica<D, M> {
    /// Accepts a message from another member. Messages may be lost, repeated or reordered.
    ///
    /// An error concerns only this message: the caller reports it and continues.
    pub fn receive(&mut self, bytes: &Bytes) -> Result<(), MessageError> {
        let (recipient, message) = wire::decode(bytes).map_err(MessageError::Invalid)?;
        let identity = self.identity();
        if recipient.cluster != identity.cluster {
            return Err(MessageError::OtherCluster(recipient.cluster));
        }
        if recipient.member != identity.member {
            return Err(MessageError::OtherMember(recipient.member));
        }
        if self.has_failed {
            return Ok(());
        }
        self.check_message(&message)?;
        if message.msg_type == MessageType::MsgReadIndex {
            self.receive_read(&message);
        } else if self.is_useful(&message) {
            let from = message.from;
            // raft-rs refuses responses of removed members and proposals that it has no room for.
            // Both are the same as a lost message.
            let _ = self.node.step(message);
            self.resume_after_snapshot(from);
        }
        Ok(())
    }

    /// A member may restore an earlier snapshot than the last one that it was sent. raft-rs would
    /// wait for the last one, even if the log continues the earlier one.
    fn resume_after_snapshot(&mut self, member: u64) {
        let raft = &self.node.raft;
        if let Some(progress) = raft.prs().get(member)
            && progress.state == ProgressState::Snapshot
            && progress.matched + 1 >= raft.raft_log.first_index()
        {
            self.node.report_snapshot(member, SnapshotStatus::Failure);
        }
    }

    fn check_message(&self, message: &Message) -> Result<(), MessageError> {
        let raft = &self.node.raft;
        let last_index = raft.raft_log.last_index();
        match message.msg_type {
            // A heartbeat commits only entries that its recipient has confirmed.
            MessageType::MsgHeartbeat if message.commit > last_index => {
                Err(MessageError::LostEntry(message.commit))
            }
            MessageType::MsgAppendResponse
                if self.is_leader() && message.term == raft.term && message.index > last_index =>
            {
                Err(MessageError::Invalid("response to an unknown entry"))
            }
            MessageType::MsgSnapshot => {
                let snapshot = Snapshot::from_raft(message.get_snapshot());
                let snapshot = snapshot.map_err(MessageError::Invalid)?;
                // raft-rs does not restore these, so the caller need not copy a state.
                let is_needless = message.term < raft.term
                    || snapshot.index < raft.raft_log.committed
                    || raft.raft_log.match_term(snapshot.index, snapshot.term);
                let is_usable = is_needless || self.machine.can_restore(&snapshot.state);
                is_usable.then_some(()).ok_or(MessageError::StateMissing)
            }
            _ => Ok(()),
        }
    }

    fn is_useful(&self, message: &Message) -> bool {
        match message.msg_type {
            // Members that take each other for the leader would pass a proposal back and forth.
            MessageType::MsgPropose => self.is_leader(),
            MessageType::MsgTimeoutNow => !self.must_flush_before_election(),
            _ => true,
        }
    }
}
