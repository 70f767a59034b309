//! One member of a cluster, as a state machine over raft-rs.
//!
//! `start.rs` creates, opens and recovers a replica. This file, `receive.rs`, `read.rs` and `lead.rs`
//! take its inputs, which only change memory. `flush.rs` has all of its writes and outputs.

mod flush;
mod lead;
mod read;
mod receive;
mod scrub;
mod start;

use std::collections::{BTreeMap, VecDeque};
use std::fmt;

use bytes::Bytes;
use raft::{RawNode, SnapshotStatus, StateRole};

use self::read::Reads;
use crate::codec::ENTRY_HEADER;
use crate::log::Log;
use crate::random::Random;
use crate::{Disk, Identity, MemberId, Members, Options, Refusal, StateMachine, limits};

/// The part that a member plays in its term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It copies the leader's log, or waits for a leader.
    Follower,
    /// It asks for votes, or asks whether it would get them.
    Candidate,
    /// It decides the sequence of entries.
    Leader,
}

/// The view of one replica, for routing and metrics. Another member may be the leader by now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplicaStatus {
    /// The part that the replica plays.
    pub role: Role,
    /// The number of the last election that it knows of.
    pub term: u64,
    /// The leader of that term, if known.
    pub leader: Option<MemberId>,
    /// The oldest entry that the log keeps.
    pub first_index: u64,
    /// The last entry that the state machine includes.
    pub applied_index: u64,
    /// The newest entry.
    pub last_index: u64,
    /// The term of the newest entry. The best member to [recover](Replica::recover) has the highest
    /// one, and among equals the highest `last_index`.
    pub last_term: u64,
}

/// One member of a cluster, with its log on `D` and its state in `M`.
pub struct Replica<D: Disk, M> {
    node: RawNode<Log<D>>,
    machine: M,
    /// The members as of the last applied entry.
    members: Members,
    options: Options,
    random: Random,
    election_timeout: usize,
    /// Commands that raft-rs has not accepted yet.
    pending: VecDeque<Bytes>,
    pending_bytes: u64,
    reads: Reads,
    /// Bytes of the entries that were applied since the last snapshot.
    applied_bytes: u64,
    /// For each member that was sent a snapshot, the ticks since then.
    snapshots_sent: BTreeMap<u64, usize>,
    has_failed: bool,
}

impl<D: Disk, M: StateMachine> Replica<D, M> {
    /// Advances the replica's time by one tick.
    pub fn tick(&mut self) {
        if self.has_failed || (!self.is_leader() && self.must_flush_before_election()) {
            return;
        }
        // raft-rs draws its timeouts from the thread's generator, but reads them only in `tick`.
        let raft = &mut self.node.raft;
        if raft.election_elapsed == 0 {
            let ticks = self.options.election_ticks;
            self.election_timeout = ticks + self.random.below(ticks);
        }
        raft.set_randomized_election_timeout(self.election_timeout);
        self.node.tick();
        // raft-rs sends nothing more to a member until it learns the outcome of its snapshot.
        self.snapshots_sent.retain(|member, ticks| {
            *ticks += 1;
            let is_overdue = *ticks >= self.options.snapshot_retry_ticks;
            if is_overdue {
                self.node.report_snapshot(*member, SnapshotStatus::Failure);
            }
            !is_overdue
        });
    }

    /// Queues a command. The next flush passes all queued commands to the leader together, or keeps
    /// them while no leader is known.
    ///
    /// The command counts when it reaches [`StateMachine::apply`]. That may happen never, or twice;
    /// the caller proposes it again after a change of the leader, or after a timeout. The timeout
    /// must grow with each attempt, or the repetitions keep a slow cluster from catching up.
    pub fn propose(&mut self, command: Bytes) -> Result<(), Refusal> {
        if !(1..=limits::COMMAND_BYTES).contains(&command.len()) {
            return Err(Refusal::Size(command.len()));
        }
        let pending_bytes = self.pending_bytes + entry_size(&command);
        if pending_bytes > self.options.pending_bytes && !self.pending.is_empty() {
            return Err(Refusal::Busy);
        }
        self.pending_bytes = pending_bytes;
        self.pending.push_back(command);
        Ok(())
    }

    /// The cluster and the member that the log belongs to.
    pub fn identity(&self) -> Identity {
        self.node.store().identity()
    }

    /// The members as of the last applied entry.
    pub fn members(&self) -> &Members {
        &self.members
    }

    /// The role, the leader and the extent of the log.
    pub fn status(&self) -> ReplicaStatus {
        let raft = &self.node.raft;
        ReplicaStatus {
            role: match raft.state {
                StateRole::Follower => Role::Follower,
                StateRole::PreCandidate | StateRole::Candidate => Role::Candidate,
                StateRole::Leader => Role::Leader,
            },
            term: raft.term,
            leader: MemberId::new(raft.leader_id),
            first_index: raft.raft_log.first_index(),
            applied_index: raft.raft_log.applied,
            last_index: raft.raft_log.last_index(),
            last_term: raft.raft_log.last_term(),
        }
    }

    /// The bytes of the log's files, including those that wait to be used again.
    pub fn log_bytes(&self) -> u64 {
        self.node.store().file_bytes()
    }

    /// Closes the log and returns the state machine. Inputs since the last flush are lost.
    pub fn into_machine(self) -> M {
        self.machine
    }

    /// The state machine.
    pub fn machine(&self) -> &M {
        &self.machine
    }

    /// The state machine, for example to take the outcomes of commands. Only commands may change
    /// its replicated state.
    pub fn machine_mut(&mut self) -> &mut M {
        &mut self.machine
    }

    fn is_leader(&self) -> bool {
        self.node.raft.state == StateRole::Leader
    }

    /// raft-rs panics if a member wins an election with entries that are not on its disk.
    fn must_flush_before_election(&self) -> bool {
        let unstable = self.node.raft.raft_log.unstable();
        unstable.snapshot.is_some() || !unstable.entries.is_empty()
    }
}

impl<D: Disk, M: StateMachine> fmt::Debug for Replica<D, M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Replica")
            .field("identity", &self.identity())
            .field("status", &self.status())
            .finish_non_exhaustive()
    }
}

/// The bytes of an entry with this payload.
fn entry_size(payload: &Bytes) -> u64 {
    (ENTRY_HEADER + payload.len()) as u64
}
