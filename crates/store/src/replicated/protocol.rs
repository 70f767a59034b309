//! The wire protocol between the members of a replicated store. A *hello* is a greeting, and a *note* is a request to
//! the leader or its response. A *copy* transfers a member's files in *rounds*, of which the later ones send only the
//! files that changed.
//!
//! ```text
//!   frame:   length u32 | kind u8 | body
//!
//!   ── hello ──>  <── hello ──      then, between members of one cluster, in one direction:
//!   ── raft, note ... ──>           or    ── copy ──>  <── chunk ... end ──    once for each round
//! ```
//!
//! Hellos and notes are JSON, whose fields may grow. A frame or note of an unknown kind is dropped.

use std::io;

use bytes::Bytes;
use crane_consensus::limits::MESSAGE_BYTES;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

use crate::codec::u32_of;

pub(super) const HELLO: u8 = 1;
pub(super) const RAFT: u8 = 2;
pub(super) const NOTE: u8 = 3;
/// Asks for the next round of a copy.
pub(super) const COPY: u8 = 4;
pub(super) const CHUNK: u8 = 5;
/// Ends a round of a copy; a body is the reason why it has failed.
pub(super) const END: u8 = 6;

/// How a node introduces itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Hello {
    pub(super) node: String,
    pub(super) address: String,
    pub(super) member: u64,
    /// The id of its cluster; `None` while it looks for one.
    pub(super) cluster: Option<u128>,
    /// The address of its leader, while it is in touch with one.
    pub(super) leader: Option<String>,
    /// The last entry that it has applied, and the members as of that entry.
    pub(super) applied: u64,
    pub(super) members: Vec<u64>,
    /// While it looks for a cluster: whether its store has runs, and rows.
    pub(super) has_runs: bool,
    pub(super) has_rows: bool,
    /// While it looks for a cluster: the ids of its seeds and itself, sorted, once all have responded.
    pub(super) founders: Vec<u64>,
    /// Its machine's clock when it sent this, in microseconds since 1970.
    pub(super) now: Option<i64>,
    /// The store's time then, if it knows that.
    pub(super) store_now: Option<i64>,
    /// Whether its version can apply the log entries that hold the contents of files.
    pub(super) keeps_files: bool,
    /// Whether its version applies the erasure of runs.
    pub(super) erases_runs: bool,
    /// Whether its version supports the *large table*, which holds the rows of threads.
    pub(super) keeps_large_tables: bool,
    /// Whether its version understands the events that were added after the released ones (*additions*).
    pub(super) keeps_additions: bool,
    /// The [level](crate::features::FEATURE_LEVEL) of the cluster features that its version knows.
    pub(super) feature_level: u16,
    /// A level that it has found all members to have.
    pub(super) common_level: u16,
}

/// A request to the leader or its response, with an id that the asking node has chosen.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Note {
    Request(u64, Request),
    Response(u64, Response),
}

/// What only the leader can do or know. Each may be repeated.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Request {
    /// Reports all leases, after renewing the lease with the number (*generation*) `renew` unless it has expired.
    Leases { renew: Option<u64> },
    /// Makes the sender a member.
    Admit,
    /// Removes the member with this name.
    Remove { node: String },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Response {
    Leases(Report),
    /// The members are as requested.
    Done,
    /// The request is in progress, or this node is not the leader.
    Again,
    Refused(String),
}

/// The leader's in-memory view of leases and members. It is valid only once a read has confirmed that `term` has not
/// ended.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Report {
    pub(super) term: u64,
    /// The generation of each lease that the leader knows, and the milliseconds that the lease has left.
    pub(super) leases: Vec<(u64, u64)>,
    /// Each member, the entries that it lacks, and whether it is reachable.
    pub(super) members: Vec<(u64, u64, bool)>,
}

impl Report {
    /// The milliseconds that a lease has left; `None` if the leader has not yet applied its start, or has already
    /// applied its end.
    pub(super) fn left(&self, generation: u64) -> Option<u64> {
        self.leases
            .iter()
            .find(|(known, _)| *known == generation)
            .map(|(_, left)| *left)
    }
}

/// The body of a hello or a note.
pub(super) fn encode(value: &impl Serialize) -> Bytes {
    // They hold only numbers and strings.
    serde_json::to_vec(value).unwrap_or_default().into()
}

pub(super) fn decode<T: DeserializeOwned>(body: &[u8]) -> io::Result<T> {
    Ok(serde_json::from_slice(body)?)
}

/// Writes a frame, without a flush.
pub(super) async fn write(
    out: &mut (impl AsyncWrite + Unpin),
    kind: u8,
    body: &[u8],
) -> io::Result<()> {
    let [a, b, c, d] = u32_of(body.len()).to_le_bytes();
    out.write_all(&[a, b, c, d, kind]).await?;
    out.write_all(body).await
}

/// Writes a frame and flushes it.
pub(super) async fn send(
    out: &mut (impl AsyncWrite + Unpin),
    kind: u8,
    body: &[u8],
) -> io::Result<()> {
    write(out, kind, body).await?;
    out.flush().await
}

pub(super) async fn read(from: &mut (impl AsyncRead + Unpin)) -> io::Result<(u8, Bytes)> {
    let mut head = [0; 5];
    from.read_exact(&mut head).await?;
    let [a, b, c, d, kind] = head;
    let length = u32::from_le_bytes([a, b, c, d]) as usize;
    if length > MESSAGE_BYTES {
        return Err(io::Error::other(format!(
            "a frame of {length} bytes is too long"
        )));
    }
    let mut body = vec![0; length];
    from.read_exact(&mut body).await?;
    Ok((kind, body.into()))
}
