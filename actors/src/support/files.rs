//! Files on a node: storing and reading them a chunk at a time, and their retention.
//!
//! Every node reaches every file through its own store, so nothing here is routed. [`crane_store::files`] has the rules.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use crane_core::RunId;
use crane_core::file::{FileId, FileRef};
use crane_core::tenant::Tenant;
use crane_store::files::{self, CHUNK_BYTES};
use crane_store::{Error, RunStore};
use futures_util::{Stream, StreamExt as _, stream};
use tokio::sync::watch;

use crate::support::background::background;
use crate::support::clock::Clock;
use crate::support::services::Services;
pub use crane_store::files::{FileRecord, NewFile};

/// The files of a node's store. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Files {
    store: Arc<dyn RunStore>,
    clock: Clock,
    limit: usize,
    uploads: watch::Sender<()>,
}

/// Why a file was not stored or read.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    /// No file has this id.
    #[error(
        "file not found: {0}; a file is removed after a day in which no run names it, so upload it again"
    )]
    Unknown(FileId),
    /// The content has more bytes than this.
    #[error("the file is larger than {0} bytes; send a smaller one, or raise limits.payload_bytes")]
    TooLarge(usize),
    /// The store failed.
    #[error(transparent)]
    Store(#[from] Error),
}

impl Services {
    /// The files of the node's store.
    pub(crate) fn files(&self) -> Files {
        Files {
            store: self.store.clone(),
            clock: self.clock.clone(),
            limit: self.limits.payload_bytes,
            uploads: self.uploads.clone(),
        }
    }
}

impl Files {
    /// Most bytes of a file.
    pub fn limit(&self) -> usize {
        self.limit
    }

    /// Begins a file, whose content follows.
    ///
    /// # Errors
    /// When the store fails, or its disk is nearly full.
    pub async fn begin(&self, new: NewFile) -> Result<Upload, FileError> {
        self.uploads.send_replace(());
        let open = files::Upload::begin(self.store.clone(), new, self.clock.now()).await?;
        Ok(Upload {
            open: Some(open),
            files: self.clone(),
            bytes: 0,
        })
    }

    /// What the store knows of a file. Unlike a value that names the file, nobody can make that up.
    ///
    /// # Errors
    /// [`FileError::Unknown`], or the store fails.
    pub async fn record(&self, file: FileId) -> Result<FileRecord, FileError> {
        let record = files::record(self.store.as_ref(), file).await?;
        record.ok_or(FileError::Unknown(file))
    }

    /// What the store knows of a file, for a run of `tenant`. The files of other tenants count as unknown.
    ///
    /// # Errors
    /// As [`Files::record`].
    pub async fn record_for(&self, file: FileId, tenant: &Tenant) -> Result<FileRecord, FileError> {
        let record = self.record(file).await?;
        match record.tenant.as_deref() == tenant.name() {
            true => Ok(record),
            false => Err(FileError::Unknown(file)),
        }
    }

    /// These bytes of a file, and fewer where it ends before. A part is read when it is asked for.
    pub fn stream(
        &self,
        record: FileRecord,
        range: Range<u64>,
    ) -> impl Stream<Item = Result<Bytes, FileError>> + Send + use<> {
        const CHUNK: u64 = CHUNK_BYTES as u64;
        let (store, end) = (self.store.clone(), range.end.min(record.size()));
        let record = Arc::new(record);
        stream::try_unfold(range.start, move |at| {
            let (store, record) = (store.clone(), record.clone());
            async move {
                if at >= end {
                    return Ok::<_, FileError>(None);
                }
                let number = u32::try_from(at / CHUNK).unwrap_or(u32::MAX);
                let chunk = files::read_chunk(store.as_ref(), &record, number).await?;
                let from = (at % CHUNK) as usize;
                let length = (end - at).min(CHUNK - at % CHUNK);
                let part = Bytes::from(chunk).slice(from..from + length as usize);
                Ok(Some((part, at + length)))
            }
        })
    }

    /// The whole content of a file, for a caller that has looked at its size.
    ///
    /// # Errors
    /// When the store fails, or the content is damaged.
    pub async fn read(&self, record: &FileRecord) -> Result<Vec<u8>, FileError> {
        let mut content = Vec::with_capacity(usize::try_from(record.size()).unwrap_or(0));
        let mut parts = Box::pin(self.stream(record.clone(), 0..u64::MAX));
        while let Some(part) = parts.next().await {
            content.extend_from_slice(&part?);
        }
        Ok(content)
    }

    /// Removes files that were stored for a request which was then refused. Those that a run names stay.
    ///
    /// # Errors
    /// When the store fails; a sweep removes them then.
    pub async fn discard(&self, unwanted: &[FileId]) -> Result<(), FileError> {
        files::remove_unnamed(self.store.as_ref(), unwanted, &Default::default()).await?;
        Ok(())
    }

    /// Whether a run has named a file, or the file was made for it.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn is_named_by(&self, file: FileId, run: RunId) -> Result<bool, FileError> {
        Ok(files::is_named_by(self.store.as_ref(), file, run).await?)
    }
}

/// A file that is being stored. Dropping it before its end removes what it has written.
#[derive(Debug)]
pub struct Upload {
    /// `None` once it has finished.
    open: Option<files::Upload>,
    files: Files,
    bytes: usize,
}

impl Upload {
    /// Adds bytes to the content.
    ///
    /// # Errors
    /// [`FileError::TooLarge`], or the store fails. The upload cannot continue then.
    pub async fn write(&mut self, bytes: &[u8]) -> Result<(), FileError> {
        self.bytes += bytes.len();
        if self.bytes > self.files.limit {
            return Err(FileError::TooLarge(self.files.limit));
        }
        let now = self.files.clock.now();
        Ok(self.open()?.write(bytes, now).await?)
    }

    /// Ends the content. When this returns, the file is durable and every node can read it.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn finish(mut self) -> Result<FileRef, FileError> {
        let now = self.files.clock.now();
        let record = self.open()?.finish(now).await?;
        self.open = None;
        Ok(record.reference())
    }

    fn open(&mut self) -> Result<&mut files::Upload, Error> {
        let ended = || Error::Unavailable("the upload has ended".into());
        self.open.as_mut().ok_or_else(ended)
    }
}

impl Drop for Upload {
    fn drop(&mut self) {
        if let Some(open) = self.open.take()
            && tokio::runtime::Handle::try_current().is_ok()
        {
            background(async move {
                if let Err(error) = open.abandon().await {
                    tracing::debug!(%error, "an abandoned upload stays until a sweep");
                }
            });
        }
    }
}
