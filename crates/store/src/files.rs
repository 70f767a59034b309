//! Uploaded files. A run only refers to (*names*) a file by its id, and the content is written and read one chunk at a
//! time. A periodic *sweep* removes the files that nothing names. A *receipt* is a small keyed record in a table that
//! is deleted together with its run.
//!
//! ```text
//!   row       file/ID     name, type and size; without a size while the upload lasts
//!   row       unused/ID   since when nothing names the file
//!   receipt   ID/RUN      the run names the file; like any receipt, it goes with its run
//!   chunks    ID, 0..     the content
//!
//!   begin ──> uploading ── finish ──> unused <── sweep ── named
//!                 │                    │  └─── an append ───^
//!                 └─ abandoned ─> removed <─ a day later
//! ```
//!
//! All rules are here, on top of rows and receipts, and are the same for every store. A store adds only the chunks
//! ([`FileStore`]). Rows and receipts are spread over [`TABLES`] shared tables, by the first byte of the id.
//!
//! Architecture Invariant: a file's row is durable before its first chunk, and gets its size after the last one. So a
//! chunk without a row is garbage at any time, and removing a file is one write of rows.

mod erasure;
mod naming;
mod record;
mod sweep;
mod upload;

use std::fmt;
use std::future::ready;

use bytes::Bytes;
use crane_core::RunId;
use crane_core::file::FileId;
use crane_core::payload::PayloadHash;
use futures_core::future::BoxFuture;

use crate::Error;
use crate::blocks::BLOCK_BYTES;
pub use erasure::{condemn, condemned, remove_of_tenant, remove_unnamed};
pub(crate) use naming::{file_of_receipt, is_naming, named_by, named_in};
pub use naming::{is_named_by, name_files};
pub use record::{FileRecord, TABLES, read_chunk, record};
pub(crate) use record::{changed_records, has_record, records_in};
pub use sweep::{Survey, SweepTimes};
pub use upload::{NewFile, Upload};

/// Bytes of each chunk but the last; part of the stored form. One fits into a command of the replicated log.
pub const CHUNK_BYTES: usize = 3 * BLOCK_BYTES;

/// A part of the content of a file.
#[derive(Clone, PartialEq, Eq)]
pub struct Chunk {
    /// The file.
    pub file: FileId,
    /// The chunk's index in the file, from 0.
    pub number: u32,
    /// At least one byte, and at most [`CHUNK_BYTES`].
    pub bytes: Bytes,
}

impl fmt::Debug for Chunk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "chunk {} of file {}", self.number, self.file)
    }
}

/// What a store does for files, beside keeping their rows and receipts.
pub trait FileStore: Send + Sync {
    /// Makes a chunk durable. The chunks of a file come in order, after its row.
    fn put_chunk(&self, chunk: Chunk) -> BoxFuture<'_, Result<(), Error>>;

    /// A chunk, checked against damage; `None` if there is no such chunk (any more).
    fn chunk(&self, file: FileId, number: u32) -> BoxFuture<'_, Result<Option<Vec<u8>>, Error>>;

    /// The files among `files` that an existing run or a [row](crate::tables::FILE_PREFIX) names, in the same order.
    fn named(&self, files: Vec<FileId>) -> BoxFuture<'_, Result<Vec<FileId>, Error>>;

    /// The files that these runs name, in no order and perhaps several times.
    fn named_by(&self, _runs: Vec<RunId>) -> BoxFuture<'_, Result<Vec<FileId>, Error>> {
        Box::pin(ready(Ok(Vec::new())))
    }

    /// Removes the chunks of this file, or with `None` of all files, unless the file has a row.
    fn release_chunks(&self, file: Option<FileId>) -> BoxFuture<'_, Result<(), Error>>;
}

/// The `FileStore` of a store that cannot keep chunks.
pub(crate) struct NoChunks;

impl FileStore for NoChunks {
    fn put_chunk(&self, _: Chunk) -> BoxFuture<'_, Result<(), Error>> {
        let problem = "this store does not keep files; implement RunStore::files for it";
        Box::pin(ready(Err(Error::Unsuitable(problem.into()))))
    }

    fn chunk(&self, _: FileId, _: u32) -> BoxFuture<'_, Result<Option<Vec<u8>>, Error>> {
        Box::pin(ready(Ok(None)))
    }

    /// Reports all files as named. Only empty files can exist here, and this store cannot tell which may be removed.
    fn named(&self, files: Vec<FileId>) -> BoxFuture<'_, Result<Vec<FileId>, Error>> {
        Box::pin(ready(Ok(files)))
    }

    fn release_chunks(&self, _: Option<FileId>) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(ready(Ok(())))
    }
}

/// A hash of the chunk's file and index, which its checksums also cover, so that a valid chunk in the wrong place
/// counts as damage.
pub(crate) fn place_of(file: FileId, number: u32) -> PayloadHash {
    let mut place = [0; 32];
    place[..16].copy_from_slice(&file.0.to_be_bytes());
    place[28..].copy_from_slice(&number.to_be_bytes());
    PayloadHash(place)
}
