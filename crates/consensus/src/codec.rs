//! The bytes of entries, members and snapshots, which are the same in messages and on disk.
//!
//! ```text
//!   bytes      length u32 | the bytes
//!   entry      term u64 | kind u8 | bytes            a command, a change, or empty
//!   change     kind u8 | member u64 | [address]
//!   snapshot   index u64 | term u64 | count u8 | (member u64 | is voter u8 | address)... | state
//! ```
//!
//! Integers are little endian. Nothing is recursive, and no length is trusted before its bytes are
//! there.
//!
//! raft-rs passes the `data` of a proposed change to its protobuf parser. So a change is kept in the
//! entry's `context`, which raft-rs never reads, and `data` stays empty.

use bytes::{BufMut as _, Bytes};
use raft::eraftpb::{self, Entry, EntryType};

use crate::{MemberChange, MemberId, Members, limits};

/// Bytes of an entry before its payload.
pub(crate) const ENTRY_HEADER: usize = 13;

/// A value, or what is wrong with its bytes.
pub(crate) type Decoded<T> = Result<T, &'static str>;

/// Reads values from the front of a buffer.
#[derive(Debug)]
pub(crate) struct Reader<'a> {
    bytes: &'a Bytes,
    position: usize,
}

impl<'a> Reader<'a> {
    pub(crate) fn new(bytes: &'a Bytes) -> Self {
        Self { bytes, position: 0 }
    }

    /// The number of bytes that have been read.
    pub(crate) fn position(&self) -> usize {
        self.position
    }

    fn array<const N: usize>(&mut self) -> Decoded<[u8; N]> {
        let array = self.bytes[self.position..].first_chunk();
        let array = *array.ok_or("the bytes end too early")?;
        self.position += N;
        Ok(array)
    }

    pub(crate) fn u8(&mut self) -> Decoded<u8> {
        self.array().map(u8::from_le_bytes)
    }

    pub(crate) fn u32(&mut self) -> Decoded<u32> {
        self.array().map(u32::from_le_bytes)
    }

    pub(crate) fn u64(&mut self) -> Decoded<u64> {
        self.array().map(u64::from_le_bytes)
    }

    pub(crate) fn u128(&mut self) -> Decoded<u128> {
        self.array().map(u128::from_le_bytes)
    }

    pub(crate) fn flag(&mut self) -> Decoded<bool> {
        match self.u8()? {
            0 => Ok(false),
            1 => Ok(true),
            _ => Err("invalid flag"),
        }
    }

    pub(crate) fn member(&mut self) -> Decoded<MemberId> {
        MemberId::new(self.u64()?).ok_or("invalid member id")
    }

    /// A length of at most `limit` and that many bytes, which are not copied.
    pub(crate) fn bytes(&mut self, limit: usize) -> Decoded<Bytes> {
        let length = self.u32()? as usize;
        if length > limit || length > self.bytes.len() - self.position {
            return Err("invalid length");
        }
        self.position += length;
        Ok(self.bytes.slice(self.position - length..self.position))
    }

    fn address(&mut self) -> Decoded<String> {
        String::from_utf8(self.bytes(limits::ADDRESS_BYTES)?.into()).map_err(|_| "invalid address")
    }

    /// Checks that all bytes have been read.
    pub(crate) fn finish(self) -> Decoded<()> {
        let is_done = self.position == self.bytes.len();
        is_done.then_some(()).ok_or("extra bytes at the end")
    }
}

/// Writes a length and the bytes, which the limits keep far below 4 GiB.
pub(crate) fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    out.put_u32_le(bytes.len() as u32);
    out.put_slice(bytes);
}

/// Whether an entry changes the members.
pub(crate) fn is_change(entry: &Entry) -> bool {
    entry.entry_type != EntryType::EntryNormal
}

/// The command or the encoded change of an entry.
pub(crate) fn payload(entry: &Entry) -> &Bytes {
    if is_change(entry) {
        &entry.context
    } else {
        &entry.data
    }
}

/// An entry as raft-rs holds it.
pub(crate) fn entry(index: u64, term: u64, is_change: bool, payload: Bytes) -> Entry {
    let mut entry = Entry {
        index,
        term,
        ..Entry::default()
    };
    if is_change {
        entry.entry_type = EntryType::EntryConfChange;
        entry.context = payload;
    } else {
        entry.data = payload;
    }
    entry
}

pub(crate) fn put_entry(out: &mut Vec<u8>, entry: &Entry) {
    out.put_u64_le(entry.term);
    out.put_u8(is_change(entry).into());
    put_bytes(out, payload(entry));
}

pub(crate) fn read_entry(reader: &mut Reader<'_>, index: u64) -> Decoded<Entry> {
    let (term, is_change) = (reader.u64()?, reader.flag()?);
    let payload = reader.bytes(limits::COMMAND_BYTES)?;
    if is_change {
        decode_change(&payload)?;
    }
    Ok(entry(index, term, is_change, payload))
}

pub(crate) fn encode_change(change: &MemberChange) -> Vec<u8> {
    let (kind, id, address) = match change {
        MemberChange::AddLearner(id, address) => (1, id, Some(address)),
        MemberChange::Promote(id) => (2, id, None),
        MemberChange::Remove(id) => (3, id, None),
    };
    let mut out = vec![kind];
    out.put_u64_le(id.get());
    if let Some(address) = address {
        put_bytes(&mut out, address.as_bytes());
    }
    out
}

pub(crate) fn decode_change(bytes: &Bytes) -> Decoded<MemberChange> {
    let mut reader = Reader::new(bytes);
    let change = match (reader.u8()?, reader.member()?) {
        (1, id) => MemberChange::AddLearner(id, reader.address()?),
        (2, id) => MemberChange::Promote(id),
        (3, id) => MemberChange::Remove(id),
        _ => return Err("unknown change of the members"),
    };
    reader.finish()?;
    Ok(change)
}

/// The members and the state after one entry. A member that has no state yet has index zero.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Snapshot {
    pub(crate) index: u64,
    pub(crate) term: u64,
    pub(crate) members: Members,
    pub(crate) state: Bytes,
}

impl Snapshot {
    pub(crate) fn put(&self, out: &mut Vec<u8>) {
        out.put_u64_le(self.index);
        out.put_u64_le(self.term);
        out.put_u8(self.members.iter().len() as u8);
        for (id, member) in self.members.iter() {
            out.put_u64_le(id.get());
            out.put_u8(member.is_voter.into());
            put_bytes(out, member.address.as_bytes());
        }
        put_bytes(out, &self.state);
    }

    pub(crate) fn read(reader: &mut Reader<'_>) -> Decoded<Self> {
        let (index, term) = (reader.u64()?, reader.u64()?);
        let mut members = Members::default();
        for _ in 0..reader.u8()? {
            let (id, is_voter) = (reader.member()?, reader.flag()?);
            let added = members.add(id, reader.address()?, is_voter);
            added.map_err(|_| "invalid list of members")?;
        }
        Ok(Self {
            index,
            term,
            members,
            state: reader.bytes(limits::SNAPSHOT_BYTES)?,
        })
    }

    /// The snapshot for raft-rs. Its `data` is the whole encoded snapshot, addresses included.
    pub(crate) fn to_raft(&self) -> eraftpb::Snapshot {
        let mut data = Vec::new();
        self.put(&mut data);
        let mut snapshot = eraftpb::Snapshot {
            data: data.into(),
            ..eraftpb::Snapshot::default()
        };
        let metadata = snapshot.mut_metadata();
        metadata.index = self.index;
        metadata.term = self.term;
        metadata.set_conf_state(self.members.to_raft());
        snapshot
    }

    /// The reverse of [`Self::to_raft`].
    pub(crate) fn from_raft(snapshot: &eraftpb::Snapshot) -> Decoded<Self> {
        Self::read(&mut Reader::new(&snapshot.data))
    }
}
