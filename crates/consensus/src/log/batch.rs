//! Encodes a batch, which is the body of one frame of the log, and rebuilds the log's contents by applying batches in
//! order.
//!
//! ```text
//!   version u8 | term u64 | vote u64 | commit u64 | previous index u64
//!   has snapshot u8 | [replaces entries u8 | cluster u128 | member u64 | snapshot]
//!   count u32 | entries
//! ```
//!
//! Entries are numbered from `previous index + 1`, and replace those with the same or a higher index: nothing on disk
//! is ever cut off. Each batch has the whole hard state and each snapshot the whole identity, so a replay does not need
//! the segments that have been recycled.

use bytes::{BufMut as _, Bytes};
use raft::eraftpb::{Entry, HardState};

use super::entries::Entries;
use super::segments::Place;
use crate::codec::{self, Decoded, Reader, Snapshot};
use crate::{ClusterId, Identity};

const VERSION: u8 = 1;

/// A snapshot as it is stored.
#[derive(Clone, Debug)]
pub(crate) struct Checkpoint {
    pub(crate) identity: Identity,
    pub(crate) snapshot: Snapshot,
    /// Whether all earlier entries are void, as after a snapshot from the leader.
    pub(crate) replaces_entries: bool,
}

/// What becomes durable together, or not at all.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Batch<'a> {
    pub(crate) hard_state: &'a HardState,
    pub(crate) checkpoint: Option<&'a Checkpoint>,
    pub(crate) entries: &'a [Entry],
}

impl Batch<'_> {
    /// Appends the bytes of the batch, for a log that ends at `last_index` so far.
    pub(super) fn put(&self, out: &mut Vec<u8>, last_index: u64) {
        let first = self.entries.first();
        out.put_u8(VERSION);
        out.put_u64_le(self.hard_state.term);
        out.put_u64_le(self.hard_state.vote);
        out.put_u64_le(self.hard_state.commit);
        out.put_u64_le(first.map_or(last_index, |entry| entry.index - 1));
        out.put_u8(self.checkpoint.is_some().into());
        if let Some(checkpoint) = self.checkpoint {
            out.put_u8(checkpoint.replaces_entries.into());
            out.put_u128_le(checkpoint.identity.cluster.0);
            out.put_u64_le(checkpoint.identity.member.get());
            checkpoint.snapshot.put(out);
        }
        out.put_u32_le(self.entries.len() as u32);
        for entry in self.entries {
            codec::put_entry(out, entry);
        }
    }
}

/// The hard state and the entries after a sequence of batches.
#[derive(Debug, Default)]
pub(super) struct Contents {
    pub(super) hard_state: HardState,
    pub(super) entries: Entries,
    has_batches: bool,
}

impl Contents {
    /// Adds the batch at `place` and returns its checkpoint. Writing and opening both use this
    /// function, so the log is the same after a restart.
    pub(super) fn apply(&mut self, place: Place, body: &Bytes) -> Decoded<Option<Checkpoint>> {
        let mut reader = Reader::new(body);
        if reader.u8()? != VERSION {
            return Err("unknown version");
        }
        self.hard_state.term = reader.u64()?;
        self.hard_state.vote = reader.u64()?;
        self.hard_state.commit = reader.u64()?;
        let previous = reader.u64()?;
        if !std::mem::replace(&mut self.has_batches, true) {
            self.entries = Entries::after(previous, None);
        }
        let checkpoint = reader.flag()?.then(|| read_checkpoint(&mut reader));
        let checkpoint = checkpoint.transpose()?;
        if let Some(checkpoint) = checkpoint.as_ref().filter(|c| c.replaces_entries) {
            let Snapshot { index, term, .. } = checkpoint.snapshot;
            self.entries = Entries::after(index, Some(term));
        }
        for index in (previous + 1..).take(reader.u32()? as usize) {
            let place = place.plus(reader.position() + codec::ENTRY_HEADER);
            let entry = codec::read_entry(&mut reader, index)?;
            self.entries.push(&entry, place)?;
        }
        reader.finish()?;
        Ok(checkpoint)
    }
}

fn read_checkpoint(reader: &mut Reader<'_>) -> Decoded<Checkpoint> {
    Ok(Checkpoint {
        replaces_entries: reader.flag()?,
        identity: Identity {
            cluster: ClusterId(reader.u128()?),
            member: reader.member()?,
        },
        snapshot: Snapshot::read(reader)?,
    })
}
