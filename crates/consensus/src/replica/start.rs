//! The four ways to get a replica: create a cluster, join one, open a log, recover a lost majority.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use raft::RawNode;
use raft::eraftpb::HardState;

use super::Replica;
use super::flush::state_of;
use super::read::Reads;
use crate::codec::{self, Snapshot};
use crate::log::{Batch, Checkpoint, Log};
use crate::random::Random;
use crate::{ClusterId, Disk, Error, Identity, Members, Options, StateMachine};

impl<D: Disk, M: StateMachine> Replica<D, M> {
    /// Creates the log of a first voter of a new cluster, on an empty disk. The cluster starts with
    /// the state of `machine`. All first voters must pass the same members and the same state.
    pub fn create(
        mut disk: D,
        mut machine: M,
        options: Options,
        identity: Identity,
        members: Members,
    ) -> Result<Self, Error> {
        options.raft_config(identity.member)?;
        if !members.is_voter(identity.member) {
            let problem = format!("member {} is not one of the voters", identity.member);
            return Err(Error::Invalid(problem));
        }
        // No log ever has entry 1, so each later member starts from a snapshot, which lists the members.
        let snapshot = Snapshot {
            index: 1,
            term: 1,
            members,
            state: state_of(&mut machine)?,
        };
        Log::create(&mut disk, &options, identity, snapshot)?;
        Self::open(disk, machine, options)
    }

    /// Creates the log of a new member of an existing cluster, on an empty disk. The member waits
    /// until the leader adds it as a learner. Its id must never have been used.
    pub fn join(
        mut disk: D,
        machine: M,
        options: Options,
        identity: Identity,
    ) -> Result<Self, Error> {
        options.raft_config(identity.member)?;
        Log::create(&mut disk, &options, identity, Snapshot::default())?;
        Self::open(disk, machine, options)
    }

    /// Opens an existing log and restores its snapshot. The first flush applies the entries after it
    /// that are known to be committed. Returns [`Error::Missing`] for an empty disk.
    pub fn open(disk: D, machine: M, options: Options) -> Result<Self, Error> {
        Self::with_log(Log::open(disk, &options)?, machine, options)
    }

    /// Makes a stopped member the only one of a new cluster, after a majority is lost for good.
    /// **Commands that this member has not received are lost**, even acknowledged ones.
    ///
    /// All of its entries count, since the lost members may have committed them. Then `fence` is
    /// applied: a command that outdates all that the old cluster may have granted. The disk changes
    /// atomically. The other members cannot reach the new cluster, and join it with empty disks.
    pub fn recover(
        disk: D,
        mut machine: M,
        options: Options,
        cluster: ClusterId,
        address: String,
        fence: &Bytes,
    ) -> Result<Self, Error> {
        let mut log = Log::open(disk, &options)?;
        let (old, start) = (log.identity(), log.last_snapshot());
        options.raft_config(old.member)?;
        if cluster == old.cluster {
            let problem = format!("cluster id {cluster} is the old one; use a new one");
            return Err(Error::Invalid(problem));
        }
        if start.index == 0 {
            let problem = format!("member {} has no data; recover another one", old.member);
            return Err(Error::Invalid(problem));
        }
        let members = Members::of_voters([(old.member, address)])
            .map_err(|refusal| Error::Invalid(refusal.to_string()))?;
        let restored = machine.restore(start.index, &start.state);
        restored.map_err(Error::Snapshot)?;
        for index in start.index + 1..=log.last() {
            let entry = log.entry(index)?;
            if !codec::is_change(&entry) && !entry.data.is_empty() {
                machine.apply(index, entry.term, &entry.data);
            }
        }
        let hard_state = HardState {
            term: log.hard_state().term + 1,
            commit: log.last() + 1,
            ..HardState::default()
        };
        machine.apply(hard_state.commit, hard_state.term, fence);
        let checkpoint = Checkpoint {
            identity: Identity { cluster, ..old },
            snapshot: Snapshot {
                index: hard_state.commit,
                term: hard_state.term,
                members,
                state: state_of(&mut machine)?,
            },
            replaces_entries: true,
        };
        log.append(Batch {
            hard_state: &hard_state,
            checkpoint: Some(&checkpoint),
            entries: &[],
        })?;
        Self::with_log(log, machine, options)
    }

    pub(super) fn with_log(log: Log<D>, mut machine: M, options: Options) -> Result<Self, Error> {
        let snapshot = log.last_snapshot();
        let config = raft::Config {
            applied: snapshot.index,
            ..options.raft_config(log.identity().member)?
        };
        if snapshot.index > 0 {
            let restored = machine.restore(snapshot.index, &snapshot.state);
            restored.map_err(Error::Snapshot)?;
        }
        let members = snapshot.members.clone();
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let node = RawNode::new(&config, log, &logger)
            .map_err(|error| Error::Invalid(error.to_string()))?;
        Ok(Self {
            node,
            machine,
            members,
            random: Random(options.seed),
            election_timeout: options.election_ticks,
            reads: Reads::new(options.seed),
            options,
            pending: VecDeque::new(),
            pending_bytes: 0,
            applied_bytes: 0,
            snapshots_sent: BTreeMap::new(),
            has_failed: false,
        })
    }
}
