//! Uploads a file into a store as a stream, with at most one chunk in memory.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::BytesMut;
use crane_core::file::FileId;
use crane_core::{Json, RunId, Timestamp, limits};

use super::naming::naming;
use super::record::{FileRecord, mark_key, record_key, table, to_row};
use super::{CHUNK_BYTES, Chunk};
use crate::{Error, RowWrite, RunStore, Write, commit};

/// What is known of a file before its content.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NewFile {
    /// Its name for people.
    pub name: String,
    /// Its media type.
    pub media_type: String,
    /// The tenant that owns it.
    pub tenant: Option<String>,
    /// The run for which the file is made. Finishing the upload records that this run refers to the file.
    pub run: Option<RunId>,
}

/// An upload in progress. If it is dropped without `finish` or `abandon`, the periodic garbage collection of files (the
/// *sweep*) removes what was stored.
#[derive(Debug)]
pub struct Upload {
    store: Arc<dyn RunStore>,
    /// The file's record, as it is currently stored.
    record: FileRecord,
    run: Option<RunId>,
    /// The beginning of the next chunk.
    unsent: BytesMut,
    chunks: u32,
}

impl Upload {
    /// Begins a file with a new id.
    ///
    /// # Errors
    /// When the store fails, or refuses new runs.
    pub async fn begin(
        store: Arc<dyn RunStore>,
        new: NewFile,
        now: Timestamp,
    ) -> Result<Self, Error> {
        store.refusing().map_or(Ok(()), Err)?;
        let mut id = [0; 16];
        getrandom::fill(&mut id)
            .map_err(|error| Error::Unavailable(format!("no random bytes: {error}").into()))?;
        let record = FileRecord {
            id: FileId(u128::from_be_bytes(id)),
            name: new.name,
            media_type: new.media_type,
            bytes: None,
            stored_at: now,
            tenant: new.tenant,
        };
        let rows = BTreeMap::from([(record_key(record.id), Some(to_row(&record)))]);
        commit(&*store, Write::Rows(RowWrite::new(table(record.id), rows))).await?;
        Ok(Self {
            store,
            record,
            run: new.run,
            unsent: BytesMut::new(),
            chunks: 0,
        })
    }

    /// The id that the file will have.
    pub fn id(&self) -> FileId {
        self.record.id
    }

    /// Adds bytes to the content.
    ///
    /// # Errors
    /// When the store fails; [`Error::RowChanged`] if a sweep has removed the upload because it was inactive for too
    /// long. The upload cannot continue after any error.
    pub async fn write(&mut self, mut bytes: &[u8], now: Timestamp) -> Result<(), Error> {
        if now.since(self.record.stored_at) >= limits::UPLOAD_RENEWAL {
            self.update(None, now).await?;
        }
        while !bytes.is_empty() {
            let (some, rest) = bytes.split_at(bytes.len().min(CHUNK_BYTES - self.unsent.len()));
            self.unsent.extend_from_slice(some);
            bytes = rest;
            if self.unsent.len() == CHUNK_BYTES {
                self.send().await?;
                self.unsent.reserve(CHUNK_BYTES);
            }
        }
        Ok(())
    }

    /// Ends the content. When this returns, the file is durable and every node can read it.
    ///
    /// # Errors
    /// As [`Upload::write`].
    pub async fn finish(&mut self, now: Timestamp) -> Result<FileRecord, Error> {
        let bytes = u64::from(self.chunks) * CHUNK_BYTES as u64 + self.unsent.len() as u64;
        if !self.unsent.is_empty() {
            self.send().await?;
        }
        self.update(Some(bytes), now).await?;
        if let Some(run) = self.run {
            commit(&*self.store, Write::Rows(naming(self.id(), run))).await?;
        }
        Ok(self.record.clone())
    }

    /// Removes the file, whose id nobody has been given.
    ///
    /// # Errors
    /// When the store fails; a sweep removes the file then.
    pub async fn abandon(self) -> Result<(), Error> {
        let id = self.id();
        let rows = BTreeMap::from([(record_key(id), None), (mark_key(id), None)]);
        commit(&*self.store, Write::Rows(RowWrite::new(table(id), rows))).await?;
        self.store.files().release_chunks(Some(id)).await
    }

    async fn send(&mut self) -> Result<(), Error> {
        let chunk = Chunk {
            file: self.id(),
            number: self.chunks,
            bytes: std::mem::take(&mut self.unsent).freeze(),
        };
        self.store.files().put_chunk(chunk).await?;
        self.chunks += 1;
        Ok(())
    }

    /// Replaces the file's record, unless a sweep removed it. Setting the size ends the upload, and the file counts as
    /// unused from then on.
    async fn update(&mut self, bytes: Option<u64>, now: Timestamp) -> Result<(), Error> {
        let id = self.id();
        let record = FileRecord {
            bytes,
            stored_at: now,
            ..self.record.clone()
        };
        let mark: Option<Json> = bytes.map(|_| to_row(&now));
        let rows = [
            (record_key(id), Some(to_row(&record))),
            (mark_key(id), mark),
        ];
        let write = RowWrite {
            expected: BTreeMap::from([(record_key(id), Some(to_row(&self.record)))]),
            ..RowWrite::new(table(id), rows.into())
        };
        commit(&*self.store, Write::Rows(write)).await?;
        self.record = record;
        Ok(())
    }
}
