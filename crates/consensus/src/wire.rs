//! The bytes of messages between members.
//!
//! ```text
//!   crc32c u32 | version u8 | kind u8 | cluster u128 | from u64 | to u64 | flag u8
//!   term | log term | index | commit | commit term | reject hint       u64 each
//!   count u32 | entries | [snapshot] | [start u64 | request u64 | round u64]
//! ```
//!
//! The checksum covers all bytes after it. The flag marks a rejection in a response, and a transfer
//! of leadership in a request for a vote. Entries are numbered from `index + 1`. The last three numbers
//! are a [`ReadContext`]: a read and its response have one, a heartbeat and its response may.
//!
//! [`decode`] refuses what no replica sends, since raft-rs trusts its input and panics on some of
//! it. The checks that need the receiver's state are in `replica/receive.rs`.

use bytes::{BufMut as _, Bytes};
use raft::eraftpb::{Message, MessageType};

use crate::codec::{self, Decoded, Reader, Snapshot};
use crate::{ClusterId, Identity, limits};

const VERSION: u8 = 1;
/// Bytes of a message without entries and snapshot.
const HEADER: usize = 91;
/// The context by which raft-rs recognizes an election that the leader has asked for.
const TRANSFER: &[u8] = raft::CAMPAIGN_TRANSFER;

/// The kinds of messages; the position is the number in the format. All others stay in their process.
pub(crate) const KINDS: [MessageType; 13] = [
    MessageType::MsgPropose,
    MessageType::MsgAppend,
    MessageType::MsgAppendResponse,
    MessageType::MsgRequestPreVote,
    MessageType::MsgRequestPreVoteResponse,
    MessageType::MsgRequestVote,
    MessageType::MsgRequestVoteResponse,
    MessageType::MsgSnapshot,
    MessageType::MsgHeartbeat,
    MessageType::MsgHeartbeatResponse,
    MessageType::MsgTimeoutNow,
    MessageType::MsgReadIndex,
    MessageType::MsgReadIndexResp,
];

/// What identifies a request for a read index, and the heartbeats that confirm it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ReadContext {
    /// A random number that the member draws each time it starts.
    pub(crate) start: u64,
    /// The number of the request since that start.
    pub(crate) request: u64,
    /// The leader's number for one arrival of the request; zero before that.
    pub(crate) round: u64,
}

impl ReadContext {
    /// The context of a message, from where raft-rs keeps it.
    pub(crate) fn of(message: &Message) -> Option<Self> {
        match message.msg_type {
            kind if is_read(kind) => Self::parse(&message.entries.first()?.data),
            kind if is_heartbeat(kind) => Self::parse(&message.context),
            _ => None,
        }
    }

    pub(crate) fn parse(bytes: &[u8]) -> Option<Self> {
        let (&[start, request, round], []) = bytes.as_chunks() else {
            return None;
        };
        Some(Self {
            start: u64::from_le_bytes(start),
            request: u64::from_le_bytes(request),
            round: u64::from_le_bytes(round),
        })
    }

    pub(crate) fn to_bytes(self) -> Bytes {
        let numbers = [self.start, self.request, self.round];
        Bytes::copy_from_slice(numbers.map(u64::to_le_bytes).as_flattened())
    }
}

fn is_read(kind: MessageType) -> bool {
    kind == MessageType::MsgReadIndex || kind == MessageType::MsgReadIndexResp
}

fn is_heartbeat(kind: MessageType) -> bool {
    kind == MessageType::MsgHeartbeat || kind == MessageType::MsgHeartbeatResponse
}

/// The bytes of a message, unless its kind is never sent.
pub(crate) fn encode(cluster: ClusterId, message: &Message) -> Option<Bytes> {
    let kind = KINDS.iter().position(|kind| *kind == message.msg_type)?;
    let payloads = message.entries.iter().map(codec::payload);
    let entries: usize = payloads.map(|p| codec::ENTRY_HEADER + p.len()).sum();
    let mut out = Vec::with_capacity(HEADER + entries);
    out.put_slice(&[0, 0, 0, 0, VERSION, kind as u8]);
    out.put_u128_le(cluster.0);
    out.put_u64_le(message.from);
    out.put_u64_le(message.to);
    out.put_u8((message.reject || message.context == TRANSFER).into());
    out.put_u64_le(message.term);
    out.put_u64_le(message.log_term);
    out.put_u64_le(message.index);
    out.put_u64_le(message.commit);
    out.put_u64_le(message.commit_term);
    out.put_u64_le(message.reject_hint);
    // The only entry of a read is its context.
    let is_read = is_read(message.msg_type);
    let entries = if is_read { &[] } else { message.get_entries() };
    out.put_u32_le(entries.len() as u32);
    for entry in entries {
        codec::put_entry(&mut out, entry);
    }
    if let Some(context) = ReadContext::of(message) {
        out.put_slice(&context.to_bytes());
    }
    if message.msg_type == MessageType::MsgSnapshot {
        out.put_slice(&message.get_snapshot().data);
    }
    seal(&mut out);
    Some(out.into())
}

/// Fills in the checksum.
pub(crate) fn seal(bytes: &mut [u8]) {
    if let Some((checksum, rest)) = bytes.split_first_chunk_mut() {
        *checksum = crc32c::crc32c(rest).to_le_bytes();
    }
}

/// The recipient and the message.
pub(crate) fn decode(bytes: &Bytes) -> Decoded<(Identity, Message)> {
    if bytes.len() > limits::MESSAGE_BYTES {
        return Err("too many bytes");
    }
    let mut reader = Reader::new(bytes);
    if reader.u32()? != crc32c::crc32c(&bytes[4..]) {
        return Err("wrong checksum");
    }
    if reader.u8()? != VERSION {
        return Err("unknown version");
    }
    let kind = *KINDS.get(usize::from(reader.u8()?)).ok_or("unknown kind")?;
    let cluster = ClusterId(reader.u128()?);
    let (from, member, flag) = (reader.member()?, reader.member()?, reader.flag()?);
    let mut message = Message {
        msg_type: kind,
        from: from.get(),
        to: member.get(),
        term: counter(&mut reader)?,
        log_term: counter(&mut reader)?,
        index: counter(&mut reader)?,
        commit: counter(&mut reader)?,
        commit_term: counter(&mut reader)?,
        reject_hint: counter(&mut reader)?,
        ..Message::default()
    };
    if kind != MessageType::MsgRequestVote {
        message.reject = flag;
    } else if flag {
        message.context = Bytes::from_static(TRANSFER);
    }
    let count = reader.u32()?;
    if count as usize > limits::MESSAGE_ENTRIES {
        return Err("too many entries");
    }
    for index in message.index + 1..=message.index + u64::from(count) {
        message.entries.push(codec::read_entry(&mut reader, index)?);
    }
    if kind == MessageType::MsgSnapshot {
        let snapshot = Snapshot::read(&mut reader)?;
        check_snapshot(&snapshot, message.term)?;
        message.set_snapshot(snapshot.to_raft());
    }
    check(&message)?;
    if is_read(kind) || (is_heartbeat(kind) && reader.position() < bytes.len()) {
        let context = ReadContext {
            start: reader.u64()?,
            request: reader.u64()?,
            round: reader.u64()?,
        };
        if is_read(kind) {
            let entry = codec::entry(0, 0, false, context.to_bytes());
            message.entries.push(entry);
        } else {
            message.context = context.to_bytes();
        }
    }
    reader.finish()?;
    Ok((Identity { cluster, member }, message))
}

fn counter(reader: &mut Reader<'_>) -> Decoded<u64> {
    let number = reader.u64()?;
    require(number <= limits::COUNTER, "a term or index is too large")?;
    Ok(number)
}

fn require(holds: bool, problem: &'static str) -> Decoded<()> {
    holds.then_some(()).ok_or(problem)
}

fn check_snapshot(snapshot: &Snapshot, term: u64) -> Decoded<()> {
    let is_valid = (1..=limits::COUNTER).contains(&snapshot.index)
        && (1..=term).contains(&snapshot.term)
        && snapshot.members.voters().next().is_some();
    require(is_valid, "invalid snapshot")
}

fn check(message: &Message) -> Decoded<()> {
    require(message.from != message.to, "the sender is the recipient")?;
    // raft-rs takes a message without a term for a local one, and skips its checks.
    let is_proposal = message.msg_type == MessageType::MsgPropose;
    let has_no_term = is_proposal || message.msg_type == MessageType::MsgReadIndex;
    require((message.term == 0) == has_no_term, "invalid term")?;
    let entries = &message.entries;
    if is_proposal {
        // An entry of a change has no data, so only the leader itself can propose one.
        let are_commands = entries.iter().all(|entry| !entry.data.is_empty());
        require(are_commands && !entries.is_empty(), "invalid proposal")
    } else if message.msg_type == MessageType::MsgAppend {
        // For raft-rs, term zero matches every index outside of the log.
        let terms = [1, message.log_term].into_iter();
        let terms = terms.chain(entries.iter().map(|entry| entry.term));
        require(terms.chain([message.term]).is_sorted(), "invalid terms")
    } else {
        require(entries.is_empty(), "unexpected entries")
    }
}
