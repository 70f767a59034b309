//! The chunks of files in memory.

use crane_core::RunId;
use crane_core::file::FileId;
use futures_core::future::BoxFuture;
use futures_util::{FutureExt, future};

use super::{Data, MemoryStore};
use crate::files::{self, Chunk, FileStore};
use crate::{Error, RowQuery};

impl FileStore for MemoryStore {
    fn put_chunk(&self, chunk: Chunk) -> BoxFuture<'_, Result<(), Error>> {
        let place = (chunk.file, chunk.number);
        self.lock().chunks.insert(place, chunk.bytes);
        future::ready(Ok(())).boxed()
    }

    fn chunk(&self, file: FileId, number: u32) -> BoxFuture<'_, Result<Option<Vec<u8>>, Error>> {
        let bytes = self.lock().chunks.get(&(file, number)).cloned();
        future::ready(Ok(bytes.map(Vec::from))).boxed()
    }

    fn named(&self, mut ids: Vec<FileId>) -> BoxFuture<'_, Result<Vec<FileId>, Error>> {
        let data = self.lock();
        ids.retain(|id| {
            files::named_in(&data.rows, &data.catalog, *id)
                || !data.rows.rows(&RowQuery::keeping(*id)).is_empty()
        });
        future::ready(Ok(ids)).boxed()
    }

    fn named_by(&self, runs: Vec<RunId>) -> BoxFuture<'_, Result<Vec<FileId>, Error>> {
        future::ready(Ok(files::named_by(&self.lock().rows, &runs))).boxed()
    }

    fn release_chunks(&self, only: Option<FileId>) -> BoxFuture<'_, Result<(), Error>> {
        let Data { chunks, rows, .. } = &mut *self.lock();
        chunks.retain(|(file, _), _| {
            only.is_some_and(|only| only != *file) || files::has_record(rows, *file)
        });
        future::ready(Ok(())).boxed()
    }
}
