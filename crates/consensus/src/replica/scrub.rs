//! Rewrites the log of a stopped member, so that its files no longer contain the bytes of commands that were applied.

use super::Replica;
use super::flush::state_of;
use crate::codec::Snapshot;
use crate::log::Log;
use crate::{Disk, Error, Options, StateMachine};

impl<D: Disk, M: StateMachine> Replica<D, M> {
    /// Applies all committed entries of a stopped member, and rewrites its log so that no file has their bytes. The
    /// caller passes the highest index that it knows to be `committed`, because the log records a commit only with a
    /// later write.
    ///
    /// Returns the machine, and the number of entries that stay. A crash leaves the log as it was, or rewritten.
    pub fn scrub(disk: D, machine: M, options: Options, committed: u64) -> Result<(M, u64), Error> {
        let mut log = Log::open(disk, &options)?;
        log.commit(committed.min(log.last()), None)?;
        let mut replica = Self::with_log(log, machine, options)?;
        replica.flush(|_, _| {})?;
        let (index, log) = (replica.node.raft.raft_log.applied, replica.node.store());
        let snapshot = match index > log.last_snapshot().index {
            true => Snapshot {
                index,
                term: log.entry(index)?.term,
                members: replica.members.clone(),
                state: state_of(&mut replica.machine)?,
            },
            false => log.last_snapshot().clone(),
        };
        let undecided = log.last() - snapshot.index;
        replica.node.mut_store().rewrite(snapshot)?;
        Ok((replica.machine, undecided))
    }
}
