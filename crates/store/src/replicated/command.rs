//! Encodes and decodes *commands*, the entries of the replicated log. They are stored, so their formats may only be
//! extended. In the layout below, a *fence* is a shard and its ownership epoch, the *large table* holds the rows of
//! threads, and a *chunk* is a piece of a file.
//!
//! ```text
//!   command:  kind u8 | member u64 | session u64 | number u64 | body
//!   writes:   (kind u8 | block)*
//!   append:   shard u16 | epoch u64 | payloads u32 | (hash 32 | block)* | run 16 | image, as in the journal
//!   rows:     a block with fence and expected rows | the write of rows, as in the journal
//!   large:    the same for the large table, which older versions stop at
//!   chunk:    file 16 | number u32 | bytes
//!   change:   JSON
//! ```
//!
//! Writes above [`FRAGMENT_BYTES`] are cut into fragments, each a command of its own.

use std::collections::BTreeSet;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use crane_core::file::FileId;
use crane_core::payload::{Payload, PayloadHash};
use crane_core::{Epoch, Json, RunId, ShardId};
use serde::{Deserialize, Serialize};

use crate::codec::{self, u32_of};
use crate::embedded::frame::{Fields, put_block};
use crate::embedded::record;
use crate::files::Chunk;
use crate::tables::THREADS;
use crate::{Append, Encoded, Error, Fence, RowWrite, Table, Write};

/// Most bytes of the body of a command.
pub(super) const FRAGMENT_BYTES: usize = 1 << 20;

const APPEND: u8 = 1;
const ROWS: u8 = 2;
const CHUNK: u8 = 3;
const LARGE: u8 = 4;

/// One of the writes of a command.
pub(super) enum Entry {
    Write(Write),
    Chunk(Chunk),
}

/// What the body of a command is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// A batch of writes. If fragments precede it, this is the last piece of their batch.
    Writes = 1,
    /// A piece of a batch of writes that is too large for one command.
    Fragment = 2,
    /// A [`Change`].
    Change = 3,
}

/// Identifies a command by its proposer and its sequence number. A command that is out of sequence is skipped.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Origin {
    /// The member that proposed it; 0 for the command of a recovery.
    pub(super) member: u64,
    /// Grows with each start of that member, and whenever it gives up on its commands.
    pub(super) session: u64,
    /// Counts the commands of a session, from 1.
    pub(super) number: u64,
}

/// A command that is not a write. A *life* is one lease of a node, and is identified by its *generation* number. The
/// *horizon* is the retention cutoff: runs that ended before it are deleted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Change {
    /// Begins a new life of a node, and ends the earlier ones of its member.
    Join { node: String, ttl_ms: u64 },
    /// Takes those of the shards that have no other living owner.
    Acquire { by: u64, shards: Vec<u16> },
    /// Gives shards to another lease holder (the `heir`), or to nobody.
    Hand {
        by: u64,
        shards: Vec<(u16, u64)>,
        heir: Option<u64>,
    },
    /// Ends a life. If `term` is set, it takes effect only in a log entry of that term, whose leader saw the lease
    /// expire.
    DeclareDead { generation: u64, term: Option<u64> },
    /// Ends a life, and gives its shards to nobody.
    Leave { by: u64 },
    /// Moves the horizon of retention, in microseconds since the Unix epoch.
    Retire { before: i64 },
    /// Moves the horizon of retention, as `Retire` does, but keeps the runs in `spared`.
    RetireSparing {
        before: i64,
        spared: BTreeSet<RunId>,
    },
    /// Begins a new cluster: ends all lives and sessions, and raises all epochs to this one at least.
    Reset { epoch: u64 },
    /// Erases those of the runs that have ended, at this time in microseconds since the Unix epoch.
    Erase { runs: Vec<RunId>, at: i64 },
    /// Lets the members deduplicate values, by storing them as pieces that similar values share, and locks older
    /// versions out.
    BeginChunks,
}

/// The bytes of a command.
pub(super) fn encode(kind: Kind, origin: Origin, body: &[u8]) -> Bytes {
    let mut out = Vec::with_capacity(25 + body.len());
    out.push(kind as u8);
    for number in [origin.member, origin.session, origin.number] {
        out.extend(number.to_le_bytes());
    }
    out.extend_from_slice(body);
    out.into()
}

/// The parts of a command.
pub(super) fn decode(bytes: &[u8]) -> Result<(Kind, Origin, &[u8]), Error> {
    let mut fields = Fields(bytes);
    let mut head = || {
        let number = fields.u8()?;
        let kind = [Kind::Writes, Kind::Fragment, Kind::Change]
            .into_iter()
            .find(|kind| *kind as u8 == number)?;
        Some((
            kind,
            Origin {
                member: fields.u64()?,
                session: fields.u64()?,
                number: fields.u64()?,
            },
        ))
    };
    let (kind, origin) = head().ok_or_else(unknown)?;
    Ok((kind, origin, fields.0))
}

impl Change {
    pub(super) fn encode(&self) -> Vec<u8> {
        // It holds only numbers and strings.
        serde_json::to_vec(self).unwrap_or_default()
    }

    pub(super) fn decode(body: &[u8]) -> Result<Self, Error> {
        serde_json::from_slice(body).map_err(|_| unknown())
    }
}

/// The fields of a write of rows that the journal does not have.
#[derive(Serialize, Deserialize)]
struct Conditions {
    fence: Option<(u16, u64)>,
    expected: BTreeMap<String, Option<Json>>,
}

/// Appends a write to the body of a command.
pub(super) fn put_write(out: &mut Vec<u8>, write: Write) {
    match write {
        Write::Append(append) => {
            out.push(APPEND);
            put_block(out, |out| put_append(out, &append));
        }
        Write::Rows(mut write) => {
            let conditions = Conditions {
                fence: write.fence.map(|fence| (fence.shard.0, fence.epoch.0)),
                expected: std::mem::take(&mut write.expected),
            };
            let is_large = write.table.is_large();
            out.push(if is_large { LARGE } else { ROWS });
            put_block(out, |out| {
                put_block(out, |out| codec::put(&conditions, out));
                match is_large {
                    true => record::put_large_rows(out, &write),
                    false => codec::encode_row_write(&write, out),
                }
            });
        }
    }
}

/// Appends a chunk of a file to the body of a command.
pub(super) fn put_chunk(out: &mut Vec<u8>, chunk: &Chunk) {
    out.push(CHUNK);
    put_block(out, |out| {
        out.extend(chunk.file.0.to_le_bytes());
        out.extend(chunk.number.to_le_bytes());
        out.extend_from_slice(&chunk.bytes);
    });
}

fn put_append(out: &mut Vec<u8>, append: &Append) {
    out.extend(append.fence.shard.0.to_le_bytes());
    out.extend(append.fence.epoch.0.to_le_bytes());
    out.extend(u32_of(append.payloads.len()).to_le_bytes());
    for payload in &append.payloads {
        out.extend(payload.hash.0);
        put_block(out, |out| {
            out.extend_from_slice(payload.value.as_str().as_bytes())
        });
    }
    out.extend(append.run.to_bytes());
    let (events, labels) = (&append.events, append.labels.as_deref());
    record::put_image(
        out,
        append.expected,
        events.count,
        &append.summary,
        labels,
        [events.bytes.as_slice()],
    );
}

/// The writes in the body of a command.
pub(super) fn writes(body: &[u8]) -> impl Iterator<Item = Result<Entry, Error>> {
    let mut fields = Fields(body);
    std::iter::from_fn(move || {
        let write = match (fields.u8()?, fields.block()) {
            (APPEND, Some(block)) => append(Fields(block)).map(Write::Append).map(Entry::Write),
            (kind @ (ROWS | LARGE), Some(block)) => {
                rows(Fields(block), kind).map(Write::Rows).map(Entry::Write)
            }
            (CHUNK, Some(block)) => chunk(Fields(block)).map(Entry::Chunk),
            _ => None,
        };
        Some(write.ok_or_else(unknown))
    })
}

fn append(mut fields: Fields<'_>) -> Option<Append> {
    let fence = fence((u16::from_le_bytes(fields.array()?), fields.u64()?));
    let mut payloads = Vec::new();
    for _ in 0..fields.u32()? {
        let hash = PayloadHash(fields.array()?);
        let value = Json::from_trusted(str::from_utf8(fields.block()?).ok()?);
        payloads.push(Payload { hash, value });
    }
    let run = RunId::from_bytes(fields.array()?);
    let image = record::image(fields.0)?;
    Some(Append {
        fence,
        run,
        expected: image.expected,
        summary: image.summary().ok()?,
        labels: image.labels().ok()?.map(Arc::new),
        events: Encoded {
            count: image.count,
            bytes: image.events.to_vec(),
        },
        payloads,
    })
}

fn rows(mut fields: Fields<'_>, kind: u8) -> Option<RowWrite> {
    let conditions: Conditions = codec::get("conditions of a write", fields.block()?).ok()?;
    let write = match kind {
        LARGE => {
            let rows = record::large_rows(fields.0)?.into_iter();
            let rows = rows.map(|(key, text)| (key.to_owned(), text.map(Json::from_trusted)));
            RowWrite::new(Table::shared(THREADS), rows.collect())
        }
        _ => codec::decode_row_write(fields.0).ok()?,
    };
    Some(RowWrite {
        fence: conditions.fence.map(fence),
        expected: conditions.expected,
        ..write
    })
}

fn chunk(mut fields: Fields<'_>) -> Option<Chunk> {
    Some(Chunk {
        file: FileId(u128::from_le_bytes(fields.array()?)),
        number: fields.u32()?,
        bytes: Bytes::copy_from_slice(fields.0),
    })
}

/// The fence with these numbers.
pub(super) fn fence((shard, epoch): (u16, u64)) -> Fence {
    Fence {
        shard: ShardId(shard),
        epoch: Epoch(epoch),
    }
}

/// The error for an unreadable command. The log has checksums, so a newer version must have written it. Skipping it
/// would make this copy differ from the others.
fn unknown() -> Error {
    Error::Schema(
        "the replicated log has a command that this version of crane does not know".to_owned(),
    )
}
