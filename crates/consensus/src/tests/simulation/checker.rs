//! The invariants, checked against all that any member applies, acknowledges or sends.
//!
//! The checker keeps its own epochs, so it does not depend on the model's fence.

use std::collections::{BTreeMap, BTreeSet};

use raft::eraftpb::{Message, MessageType};

use crate::tests::model::{Action, Applied, Observation, Outcome, RECOVERY_EPOCHS, SHARDS};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Violation {
    /// An acknowledged command is missing from a member's sequence.
    Lost,
    /// Members differ in commands that nobody has acknowledged, or in a snapshot.
    Diverged,
    AppliedTwice,
    FencedWriteCounted,
    /// A read lacks a command that was applied before it began.
    StaleRead,
    TwoLeaders,
    VotedTwice,
    NoProgress,
    /// A replica has returned an error that no fault explains.
    Error,
    Panic,
}

pub(super) type Failure = (Violation, String);

impl Violation {
    pub(super) fn because<T>(self, detail: impl Into<String>) -> Result<T, Failure> {
        Err((self, detail.into()))
    }
}

#[derive(Debug, Default)]
pub(super) struct Checker {
    /// For each index, what the first member that reached it has applied.
    history: BTreeMap<u64, Applied>,
    /// The ids of the accepted commands in the history.
    accepted: BTreeSet<u64>,
    epochs: [u64; SHARDS],
    /// The ids of acknowledged commands, each with its index.
    acknowledged: BTreeMap<u64, u64>,
    leaders: BTreeMap<u64, u64>,
    /// By term and voter.
    votes: BTreeMap<(u64, u64), u64>,
}

impl Checker {
    pub(super) fn observe(&mut self, observation: Observation) -> Result<(), Failure> {
        match observation {
            Observation::Applied(index, applied) => match self.history.get(&index) {
                Some(first) if *first == applied => Ok(()),
                None if self.history.range(index..).next().is_none() => self.extend(index, applied),
                first => self.differs(index, &format!("{applied:?} instead of {first:?}")),
            },
            Observation::Restored { index, digest } if digest == self.digest_at(index) => Ok(()),
            Observation::Restored { index, .. } => {
                Violation::Diverged.because(format!("the snapshot at {index} is wrong"))
            }
        }
    }

    fn differs(&self, index: u64, detail: &str) -> Result<(), Failure> {
        let is_lost = self.acknowledged.values().any(|at| *at >= index);
        let violation = if is_lost {
            Violation::Lost
        } else {
            Violation::Diverged
        };
        violation.because(format!("at {index}: {detail}"))
    }

    fn extend(&mut self, index: u64, applied: Applied) -> Result<(), Failure> {
        self.history.insert(index, applied);
        let command = applied.command;
        if applied.outcome != Outcome::Accepted {
            return Ok(());
        }
        if command.action == Action::RaiseEpochs {
            self.epochs = self.epochs.map(|epoch| epoch + RECOVERY_EPOCHS);
        } else if !self.accepted.insert(command.id) {
            return Violation::AppliedTwice.because(format!("at {index}: {command:?}"));
        } else if command.epoch != self.epochs[command.shard] {
            return Violation::FencedWriteCounted.because(format!("at {index}: {command:?}"));
        } else if command.action == Action::Acquire {
            self.epochs[command.shard] += 1;
        }
        Ok(())
    }

    fn digest_at(&self, index: u64) -> u64 {
        let last = self.history.range(..=index).next_back();
        last.map_or(0, |(_, applied)| applied.digest)
    }

    /// Checks that a member's state is that of the history up to `index`.
    pub(super) fn check_state(&self, index: u64, digest: u64) -> Result<(), Failure> {
        if digest == self.digest_at(index) {
            return Ok(());
        }
        self.differs(index, "a member has another state")
    }

    /// The index of the last command that any member has applied.
    pub(super) fn last_index(&self) -> u64 {
        self.history.last_key_value().map_or(0, |(index, _)| *index)
    }

    pub(super) fn acknowledge(&mut self, id: u64, index: u64) {
        self.acknowledged.insert(id, index);
    }

    /// Checks a message as it leaves its sender.
    pub(super) fn check_sent(&mut self, message: &Message) -> Result<(), Failure> {
        let (term, from) = (message.term, message.from);
        let candidate = match message.msg_type {
            MessageType::MsgAppend | MessageType::MsgHeartbeat | MessageType::MsgSnapshot => {
                return self.check_leader(term, from);
            }
            MessageType::MsgRequestVote => from,
            MessageType::MsgRequestVoteResponse if !message.reject => message.to,
            _ => return Ok(()),
        };
        if *self.votes.entry((term, from)).or_insert(candidate) != candidate {
            return Violation::VotedTwice.because(format!("{from:x} in term {term}"));
        }
        Ok(())
    }

    pub(super) fn check_leader(&mut self, term: u64, leader: u64) -> Result<(), Failure> {
        if *self.leaders.entry(term).or_insert(leader) != leader {
            return Violation::TwoLeaders.because(format!("in term {term}"));
        }
        Ok(())
    }

    /// The checker for a cluster that is recovered from a member that has applied up to `index`.
    /// All that comes later may be lost.
    pub(super) fn recovered_at(&self, index: u64) -> Result<Self, Failure> {
        let mut checker = Self::default();
        for (index, applied) in self.history.range(..=index) {
            checker.extend(*index, *applied)?;
        }
        checker.acknowledged.clone_from(&self.acknowledged);
        checker.acknowledged.retain(|_, at| *at <= index);
        Ok(checker)
    }

    /// Checks that all acknowledged commands are in a log that ends at `index`.
    pub(super) fn finish(&self, index: u64) -> Result<(), Failure> {
        let log = self.history.range(..=index);
        let ids: BTreeSet<u64> = log.map(|(_, applied)| applied.command.id).collect();
        match self.acknowledged.keys().find(|id| !ids.contains(id)) {
            Some(id) => Violation::Lost.because(format!("command {id} is not in the log")),
            None => Ok(()),
        }
    }

    pub(super) fn terms_with_leader(&self) -> u64 {
        self.leaders.len() as u64
    }
}
