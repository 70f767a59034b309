//! Implements the `Storage` trait of raft-rs, through which it reads the log.

use raft::eraftpb::{self, Entry};
use raft::{GetEntriesContext, RaftState, Storage, StorageError};

use super::Log;
use crate::{Disk, MemberId, codec};

impl<D: Disk> Storage for Log<D> {
    fn initial_state(&self) -> raft::Result<RaftState> {
        let members = self.last_snapshot().members.to_raft();
        Ok(RaftState::new(self.hard_state().clone(), members))
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        _: GetEntriesContext,
    ) -> raft::Result<Vec<Entry>> {
        if low < self.contents.entries.first_index() {
            return Err(StorageError::Compacted.into());
        }
        let max_size = max_size.into().unwrap_or(u64::MAX);
        let (mut entries, mut size) = (Vec::new(), 0);
        for index in low..high {
            let entry = self.entry(index).map_err(|error| {
                self.read_error.replace(Some(error));
                StorageError::LogTemporarilyUnavailable
            })?;
            size += (codec::ENTRY_HEADER + codec::payload(&entry).len()) as u64;
            if size > max_size && !entries.is_empty() {
                break;
            }
            entries.push(entry);
        }
        Ok(entries)
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        match self.contents.entries.term(index) {
            Some(term) => Ok(term),
            None if index > self.last() => Err(StorageError::Unavailable.into()),
            None => Err(StorageError::Compacted.into()),
        }
    }

    fn first_index(&self) -> raft::Result<u64> {
        Ok(self.contents.entries.first_index())
    }

    fn last_index(&self) -> raft::Result<u64> {
        Ok(self.last())
    }

    fn snapshot(&self, _: u64, to: u64) -> raft::Result<eraftpb::Snapshot> {
        let snapshot = self.last_snapshot();
        // raft-rs ignores a snapshot that does not list its recipient.
        if MemberId::new(to).is_some_and(|to| snapshot.members.get(to).is_some()) {
            return Ok(snapshot.to_raft());
        }
        self.needs_snapshot.set(true);
        Err(StorageError::SnapshotTemporarilyUnavailable.into())
    }
}
