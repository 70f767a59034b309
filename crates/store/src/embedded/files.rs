//! Stores the content of uploaded files, in chunks. Each chunk is stored like a payload (a large value of a run) and in
//! the payload directory, so that backups and copies include it. A file's metadata is a row of a table. A file is
//! *named* while a run or a thread refers to it, and to *release* its chunks is to delete them once the row is gone.
//!
//! ```text
//!   payloads/files/5f/5f0c../0       a chunk; it has this name only when it is complete
//!   payloads/files/5f/5f0c../1.new   a chunk that is being written
//! ```
//!
//! Only the checkpointer removes chunks, so none disappears while it makes a copy. Removals are not synced. If a crash
//! undoes one, the next search for chunks without a row repeats it.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crane_core::RunId;
use crane_core::file::FileId;
use futures_core::future::BoxFuture;
use tokio::sync::oneshot;

use super::layout::{At, create_private, is_no_space, remove_all, sync_dir};
use super::payloads::{PayloadDir, file};
use super::readers::Request;
use super::{EmbeddedStore, Shared, lock, read};
use crate::files::{self, Chunk, FileStore};
use crate::{Error, RowQuery};

/// A request to the checkpointer: see [`FileStore::release_chunks`].
#[derive(Debug)]
pub(crate) struct Release {
    pub(crate) file: Option<FileId>,
    pub(crate) answer: Option<oneshot::Sender<Result<(), Error>>>,
}

impl PayloadDir {
    fn files(&self) -> PathBuf {
        self.0.join("files")
    }

    /// The directory with the chunks of a file.
    pub(crate) fn chunks(&self, file: FileId) -> PathBuf {
        let id = file.to_string();
        self.files().join(&id[..2]).join(id)
    }

    /// A chunk, checked; `None` if there is none.
    pub(crate) fn read_chunk(&self, id: FileId, number: u32) -> Result<Option<Vec<u8>>, Error> {
        let path = self.chunks(id).join(number.to_string());
        file::read(&path, files::place_of(id, number), &(0..usize::MAX))
    }

    /// Writes a chunk without a sync. Returns its file, and then the directories that it may have changed.
    pub(crate) fn write_chunk(&self, chunk: &Chunk) -> Result<Vec<PathBuf>, Error> {
        let dir = self.chunks(chunk.file);
        create_private(&dir)?;
        let path = dir.join(chunk.number.to_string());
        let unfinished = path.with_extension("new");
        let place = files::place_of(chunk.file, chunk.number);
        file::write_bytes(&unfinished, &place, &chunk.bytes).at("cannot write", &unfinished)?;
        fs::rename(&unfinished, &path).at("cannot rename", &unfinished)?;
        let count = if chunk.number == 0 { usize::MAX } else { 2 };
        let changed = path
            .ancestors()
            .take_while(|above| above.starts_with(&self.0));
        Ok(changed.take(count).map(Path::to_owned).collect())
    }
}

impl FileStore for EmbeddedStore {
    fn put_chunk(&self, chunk: Chunk) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            let shared = Arc::clone(&self.shared);
            let saved = tokio::task::spawn_blocking(move || save(&shared, &chunk));
            saved.await.unwrap_or_else(|_| Err(self.shared.stopped()))
        })
    }

    fn chunk(&self, file: FileId, number: u32) -> BoxFuture<'_, Result<Option<Vec<u8>>, Error>> {
        let (answer, bytes) = oneshot::channel();
        self.shared
            .readers
            .push(Request::Chunk(file, number, answer));
        Box::pin(async move { bytes.await.unwrap_or_else(|_| Err(self.shared.stopped())) })
    }

    fn named(&self, ids: Vec<FileId>) -> BoxFuture<'_, Result<Vec<FileId>, Error>> {
        // Check the runs before the threads, since a thread refers to a file before the run that brought it is removed.
        let by_run = |id| {
            let catalog = read(&self.shared.catalog);
            (
                id,
                files::named_in(&lock(&self.shared.rows).data, &catalog, id),
            )
        };
        let ids: Vec<(FileId, bool)> = ids.into_iter().map(by_run).collect();
        self.read_large(move |table, reach| {
            let mut named = Vec::new();
            for (id, by_run) in &ids {
                if *by_run || !table.rows(&RowQuery::keeping(*id), reach)?.is_empty() {
                    named.push(*id);
                }
            }
            Ok(named)
        })
    }

    fn named_by(&self, runs: Vec<RunId>) -> BoxFuture<'_, Result<Vec<FileId>, Error>> {
        let named = files::named_by(&lock(&self.shared.rows).data, &runs);
        Box::pin(std::future::ready(Ok(named)))
    }

    fn release_chunks(&self, file: Option<FileId>) -> BoxFuture<'_, Result<(), Error>> {
        let (answer, outcome) = oneshot::channel();
        let answer = Some(answer);
        self.shared
            .work
            .add(|backlog| backlog.files.push(Release { file, answer }));
        Box::pin(async move { outcome.await.unwrap_or_else(|_| Err(self.shared.stopped())) })
    }
}

/// Makes a chunk durable. An error fails only this upload, since no run relies on the file yet.
fn save(shared: &Shared, chunk: &Chunk) -> Result<(), Error> {
    if !shared.lifecycle.is_open() {
        return Err(shared.stopped());
    }
    shared.disk.refusing().map_or(Ok(()), Err)?;
    let written = shared.payloads.dir.write_chunk(chunk);
    let synced = written.and_then(|changed| changed.iter().try_for_each(|path| sync(path)));
    shared.disk.look_again();
    synced.map_err(|error| match is_no_space(&error) {
        true => shared.disk.refusing().unwrap_or(error),
        false => error,
    })
}

fn sync(path: &Path) -> Result<(), Error> {
    match path.is_dir() {
        true => sync_dir(path),
        false => fs::File::open(path)
            .and_then(|file| file.sync_data())
            .at("cannot sync", path),
    }
}

impl Release {
    /// Removes the chunks, on the checkpointer's thread. After an error they stay, which harms no run.
    pub(crate) fn carry_out(self, shared: &Shared) {
        let outcome = match self.file {
            Some(file) => release(shared, file),
            None => release_all(shared),
        };
        match (self.answer, outcome) {
            // The caller may have gone away.
            (Some(answer), outcome) => drop(answer.send(outcome)),
            (None, Err(error)) => tracing::warn!(%error, "the content of a removed file stays"),
            (None, Ok(())) => {}
        }
    }
}

fn release_all(shared: &Shared) -> Result<(), Error> {
    for folder in entries(&shared.payloads.dir.files())? {
        for dir in entries(&folder)? {
            let name = dir.file_name().and_then(|name| name.to_str());
            if let Some(Ok(file)) = name.map(str::parse) {
                release(shared, file)?;
            }
        }
    }
    Ok(())
}

fn release(shared: &Shared, file: FileId) -> Result<(), Error> {
    // After a crash, a replica may have chunks whose row is yet to be applied again. Removing them is safe, since they
    // are then applied again after the row, under this lock.
    let _applying = shared.behind.as_ref().map(|behind| lock(&behind.pending));
    if files::has_record(&lock(&shared.rows).data, file) {
        return Ok(());
    }
    remove_all(&shared.payloads.dir.chunks(file))?;
    shared.disk.look_again();
    Ok(())
}

/// What a directory holds; nothing if it is missing, or is not a directory.
fn entries(dir: &Path) -> Result<Vec<PathBuf>, Error> {
    match fs::read_dir(dir) {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            Ok(Vec::new())
        }
        listed => listed
            .and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect())
            .at("cannot list", dir),
    }
}
