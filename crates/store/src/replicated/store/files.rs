//! Stores the contents of files in a replicated store. Each piece (*chunk*) is an entry of the Raft log, and every
//! member keeps all of them.

use std::sync::Arc;

use crane_core::RunId;
use crane_core::file::FileId;
use futures_core::future::BoxFuture;
use tokio::sync::oneshot;

use super::ReplicatedStore;
use crate::Error;
use crate::embedded::lock;
use crate::files::{Chunk, FileStore};
use crate::replicated::inbox::Input;
use crate::replicated::links;
use crate::replicated::session::Job;
use crate::replicated::shared::Shared;
use crate::waiter::Waiter;

impl FileStore for ReplicatedStore {
    fn put_chunk(&self, chunk: Chunk) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            let lost = || Err(self.shared.unavailable());
            if chunk.number == 0 {
                let asked = require_upgrade(Arc::clone(&self.shared));
                let asked = self.shared.engine.spawn(asked);
                asked.await.unwrap_or_else(|_| lost())?;
            }
            let (answer, outcome) = oneshot::channel();
            // The caller may have gone away.
            let waiter = Waiter::new(Box::new(move |result| drop(answer.send(result))));
            let job = Input::Job(Job::Chunk(chunk, waiter));
            if self.shared.inbox.push(job).is_some() {
                return lost();
            }
            outcome.await.unwrap_or_else(|_| lost())
        })
    }

    fn chunk(&self, file: FileId, number: u32) -> BoxFuture<'_, Result<Option<Vec<u8>>, Error>> {
        Box::pin(async move {
            // A chunk never changes, so only its absence can be outdated.
            if let Ok(Some(bytes)) = self.shared.local()?.chunk(file, number).await {
                return Ok(Some(bytes));
            }
            let local = self.current(None).await?;
            self.unless_replaced(&local, local.chunk(file, number).await)
        })
    }

    fn named(&self, files: Vec<FileId>) -> BoxFuture<'_, Result<Vec<FileId>, Error>> {
        Box::pin(async move { self.current(None).await?.named(files).await })
    }

    fn named_by(&self, runs: Vec<RunId>) -> BoxFuture<'_, Result<Vec<FileId>, Error>> {
        Box::pin(async move { self.current(None).await?.named_by(runs).await })
    }

    /// Removes chunks only from the local copy. The other members remove theirs when they apply the removal of the
    /// file's row.
    fn release_chunks(&self, file: Option<FileId>) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move { self.shared.local()?.release_chunks(file).await })
    }
}

/// Fails if a member within reach has a version without files, which would stop at the first chunk in its log.
async fn require_upgrade(shared: Arc<Shared>) -> Result<(), Error> {
    let members = lock(&shared.status).members.clone();
    for member in members {
        let is_known = lock(&shared.with_files).contains(&member.node);
        if is_known || !member.is_reachable || member.node == shared.options.node {
            continue;
        }
        let Ok((_, hello)) = links::dial(&shared, &member.address).await else {
            continue;
        };
        if !hello.keeps_files {
            let problem = format!(
                "node {} has a version of crane without files; upgrade all nodes first",
                member.node
            );
            return Err(Error::Unsuitable(problem.into()));
        }
        lock(&shared.with_files).insert(member.node);
    }
    Ok(())
}
