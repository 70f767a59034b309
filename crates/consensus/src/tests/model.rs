//! A model of the store: shards with epochs, and runs with sequence numbers.
//!
//! A write names the epoch of its shard and the expected sequence number of its run, as an append
//! to a `RunStore` does. Both are checked when its entry is applied.

use std::cell::RefCell;
use std::io;
use std::rc::Rc;

use bytes::{Buf as _, BufMut as _, Bytes};

use crate::StateMachine;
use crate::random::Random;

pub(super) const SHARDS: usize = 4;
/// Most nodes of a simulation. Each has one run in each shard.
pub(super) const NODES: usize = 6;
/// What a recovery adds to each epoch.
pub(super) const RECOVERY_EPOCHS: u64 = 1 << 32;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    /// Takes the shard and raises its epoch, if that is still the command's.
    Acquire,
    Write,
    /// The fence of a recovery.
    RaiseEpochs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Command {
    pub(super) id: u64,
    pub(super) action: Action,
    pub(super) node: usize,
    pub(super) shard: usize,
    pub(super) epoch: u64,
    pub(super) sequence: u64,
}

impl Command {
    pub(super) const FENCE: Self = Self {
        id: 0,
        action: Action::RaiseEpochs,
        node: 0,
        shard: 0,
        epoch: 0,
        sequence: 0,
    };

    pub(super) fn encode(self, padding: usize) -> Bytes {
        let mut out = vec![self.action as u8, self.node as u8, self.shard as u8];
        out.put_u64(self.id);
        out.put_u64(self.epoch);
        out.put_u64(self.sequence);
        out.put_bytes(self.id as u8, padding);
        out.into()
    }

    fn decode(mut bytes: &[u8]) -> Option<Self> {
        let actions = [Action::Acquire, Action::Write, Action::RaiseEpochs];
        Some(Self {
            action: *actions.get(usize::from(bytes.try_get_u8().ok()?))?,
            node: usize::from(bytes.try_get_u8().ok()?) % NODES,
            shard: usize::from(bytes.try_get_u8().ok()?) % SHARDS,
            id: bytes.try_get_u64().ok()?,
            epoch: bytes.try_get_u64().ok()?,
            sequence: bytes.try_get_u64().ok()?,
        })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Accepted,
    Fenced,
    Repeated,
}

/// A command that a model has applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Applied {
    pub(super) command: Command,
    pub(super) outcome: Outcome,
    /// A hash of this command and all before it.
    pub(super) digest: u64,
}

/// What a model reports to the checker, with the index of the entry.
#[derive(Clone, Copy, Debug)]
pub(super) enum Observation {
    Applied(u64, Applied),
    Restored { index: u64, digest: u64 },
}

/// A defect that a negative control builds into the tests' side of a port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Defect {
    AcknowledgeBeforeCommit,
    RespondBeforeSync,
    ForgetVote,
    ReuseMemberId,
    NoFence,
    NoSequenceCheck,
    StaleSnapshot,
    NoRepair,
    LeaderReadsLocally,
    ReuseSeed,
}

#[derive(Debug, Default)]
pub(super) struct Model {
    pub(super) epochs: [u64; SHARDS],
    /// The number of the owning node plus one; zero for a free shard.
    pub(super) owners: [u64; SHARDS],
    pub(super) sequences: [[u64; SHARDS]; NODES],
    pub(super) digest: u64,
    /// Whether it refuses all snapshots, as a store does until it has copied its files.
    pub(super) lacks_files: bool,
    /// The digest before the last command.
    earlier_digest: u64,
    defect: Option<Defect>,
    /// Shared, since the model is lost with a replica that crashes.
    observations: Rc<RefCell<Vec<Observation>>>,
}

impl Model {
    pub(super) fn new(defect: Option<Defect>, observations: Rc<RefCell<Vec<Observation>>>) -> Self {
        Self {
            defect,
            observations,
            ..Self::default()
        }
    }

    fn execute(&mut self, command: Command) -> Outcome {
        let is_fenced = command.epoch != self.epochs[command.shard];
        let sequence = &mut self.sequences[command.node][command.shard];
        let is_repeated = command.sequence != *sequence;
        match command.action {
            Action::Acquire if is_fenced => return Outcome::Fenced,
            Action::Acquire => {
                self.epochs[command.shard] += 1;
                self.owners[command.shard] = command.node as u64 + 1;
            }
            Action::Write if is_fenced && self.defect != Some(Defect::NoFence) => {
                return Outcome::Fenced;
            }
            Action::Write if is_repeated && self.defect != Some(Defect::NoSequenceCheck) => {
                return Outcome::Repeated;
            }
            Action::Write => *sequence += 1,
            Action::RaiseEpochs => {
                self.epochs = self.epochs.map(|epoch| epoch.wrapping_add(RECOVERY_EPOCHS));
                self.owners = [0; SHARDS];
            }
        }
        Outcome::Accepted
    }

    fn numbers(&mut self) -> impl Iterator<Item = &mut u64> {
        let shards = self.epochs.iter_mut().chain(&mut self.owners);
        let runs = self.sequences.as_flattened_mut();
        shards.chain(runs).chain([&mut self.digest])
    }
}

impl StateMachine for Model {
    fn apply(&mut self, index: u64, term: u64, bytes: &Bytes) {
        let Some(command) = Command::decode(bytes) else {
            return;
        };
        let outcome = self.execute(command);
        self.earlier_digest = self.digest;
        for part in [index, term, crc32c::crc32c(bytes).into(), outcome as u64] {
            self.digest = Random(self.digest ^ part).next();
        }
        let applied = Applied {
            command,
            outcome,
            digest: self.digest,
        };
        let mut observations = self.observations.borrow_mut();
        observations.push(Observation::Applied(index, applied));
    }

    fn snapshot(&mut self) -> io::Result<Bytes> {
        let mut out = Vec::new();
        self.numbers().for_each(|number| out.put_u64(*number));
        if self.defect == Some(Defect::StaleSnapshot) {
            out.truncate(out.len() - 8);
            out.put_u64(self.earlier_digest);
        }
        Ok(out.into())
    }

    fn can_restore(&self, snapshot: &Bytes) -> bool {
        !self.lacks_files && snapshot.len() == 8 * (SHARDS * (2 + NODES) + 1)
    }

    fn restore(&mut self, index: u64, snapshot: &Bytes) -> io::Result<()> {
        let mut bytes = &snapshot[..];
        self.numbers().for_each(|number| *number = bytes.get_u64());
        let digest = self.digest;
        let mut observations = self.observations.borrow_mut();
        observations.push(Observation::Restored { index, digest });
        Ok(())
    }
}
