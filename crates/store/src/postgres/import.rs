//! Moves the embedded store of a data directory into an empty PostgreSQL schema, for `crane store copy`. A *gate*,
//! which is a row of the table `migrations`, keeps nodes out of the schema until the copy is complete. The column
//! "starts" below says which store a node can start on.
//!
//! ```text
//!                                      starts       after a kill, the next attempt
//!   1  the schema gets a gate          the source   empties the schema and starts over
//!   2  copy, and read everything back  the source   the same
//!   3  the source is marked as moved   neither      only does step 4
//!   4  the gate is removed             the target   finds nothing to do
//! ```
//!
//! The copy is a node that owns all shards, and writes through [`RunStore`] as any other one does.
//!
//! Architecture Invariant: at no time can both stores start, and the source loses nothing.

mod runs;
mod tables;
mod target;

use std::cell::Cell;
use std::path::Path;
use std::sync::Arc;

use crane_core::ids::SHARD_COUNT;
use crane_core::{Epoch, RunId, ShardId, limits};

use super::{Options, PostgresStore, failover_warning};
use crate::embedded::moving::{Moved, is_backup};
use crate::embedded::{self, EmbeddedStore};
use crate::engine::Engine;
use crate::figures::scan::InMemory as _;
use crate::tables::REWINDS;
use crate::{ClusterFeature, Error, Fence, RunStore, replicated};
use target::Target;
pub(super) use target::admit;

/// What [`import`] has copied and verified.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Imported {
    /// Runs, with their payloads and scores.
    pub runs: usize,
    /// The total number of runs in the source.
    pub all_runs: usize,
    /// Files.
    pub files: usize,
    /// Rows and receipts.
    pub rows: usize,
}

/// Moves the store in `from.dir` into the schema of `to`, and tells `progress` how far it is. Returns `None` if an
/// earlier call has copied everything. Blocks, so it must be called outside of a runtime.
///
/// # Errors
/// [`Error::InUse`] while a node has the directory open. [`Error::Unsuitable`] for a backup, for one of several members,
/// and for a schema that is not empty. After any error or a crash nothing is lost; call it again.
pub fn import(
    from: embedded::Options,
    to: Options,
    progress: &dyn Fn(Imported),
) -> Result<Option<Imported>, Error> {
    import_and_list(from, to, progress, &|_, _| {})
}

/// As [`import`], and tells `on_open_run` of each open run that only one group of workers serves, with that group.
///
/// # Errors
/// As [`import`].
#[doc(hidden)]
pub fn import_and_list(
    from: embedded::Options,
    to: Options,
    progress: &dyn Fn(Imported),
    on_open_run: &dyn Fn(RunId, &str),
) -> Result<Option<Imported>, Error> {
    let from = embedded::for_scrub(from);
    let engine = Engine::start("crane-copy", 1)?;
    let (dir, engine) = (&from.dir, engine.handle());
    let target = Target::new(&to, engine.clone())?;
    if let Some(moved) = Moved::of(dir) {
        return engine.block_on(target.open(dir, &moved)).map(|()| None);
    }
    // Connect first, so that an unsuitable server is refused before anything changes.
    engine.block_on(failover_warning(&to))?;
    let (source, epoch) = open_source(&from)?;
    let number = getrandom::u64()
        .map_err(|error| Error::Unavailable(format!("no random bytes: {error}").into()))?;
    let moved = Moved {
        place: target.place(),
        attempt: format!("copy {number:016x}"),
    };
    // Retention, the views and the index of tenants are left to the nodes.
    let options = Options {
        node: moved.attempt.clone(),
        ttl: limits::COPY_LEASE,
        retention: from.retention,
        sql_views: false,
        tenant_label: None,
        ..to
    };
    engine.block_on(Box::pin(async {
        target.claim(dir, &moved.attempt).await?;
        let store = PostgresStore::open(options).await?;
        target.reset(epoch, &moved.attempt).await?;
        let imported = Box::pin(fill(&source, &store, progress, on_open_run)).await?;
        store.close().await?;
        target.complete(imported).await?;
        source.close_as_moved(&moved).await?;
        target.open(dir, &moved).await?;
        Ok(Some(imported))
    }))
}

/// The store in a directory, and the highest epoch that it has used.
fn open_source(from: &embedded::Options) -> Result<(Arc<EmbeddedStore>, Epoch), Error> {
    let dir: &Path = &from.dir;
    let refuse = |why: &str| Err(Error::Unsuitable(format!("{} {why}", dir.display()).into()));
    if !embedded::is_store(dir) {
        return refuse("has no store; name a data directory with --data");
    }
    if is_backup(dir) {
        return refuse(
            "is a backup, and its runs may have gone on since; restore it with crane store restore, and copy the \
             restored directory",
        );
    }
    if embedded::is_replicated(dir) {
        return replicated::sole::open(from);
    }
    let store = EmbeddedStore::open(from.clone())?;
    let epoch = store.epoch();
    Ok((Arc::new(store), epoch))
}

/// Copies and verifies everything, under a lease on all shards.
async fn fill(
    source: &EmbeddedStore,
    target: &PostgresStore,
    progress: &dyn Fn(Imported),
    on_open_run: &dyn Fn(RunId, &str),
) -> Result<Imported, Error> {
    let copier = Copier {
        source,
        target,
        fences: (target.acquire((0..SHARD_COUNT).map(ShardId).collect())).await?,
        done: Cell::default(),
        progress,
        on_open_run,
    };
    // The rows of threads may have chunks even if no payload gets any.
    if embedded::layout::is_chunked(source.root()) {
        let have_begun = target.begin_using(ClusterFeature::Chunks).await?;
        verify(have_begun, "versions of nodes")?;
    }
    copier.count(|done| done.all_runs = source.look(|catalog, _| catalog.len()));
    let copying = async {
        Box::pin(runs::copy(&copier)).await?;
        Box::pin(tables::copy(&copier, |name| name != REWINDS)).await
    };
    let renewing = async {
        loop {
            tokio::time::sleep(limits::COPY_LEASE / 10).await;
            if let Err(error) = target.renew().await {
                return error;
            }
        }
    };
    tokio::select! {
        copied = copying => copied?,
        error = renewing => return Err(error),
    }
    // Writing a rewind mark ends all leases, so that table is copied last. It fits into one write.
    Box::pin(tables::copy(&copier, |name| name == REWINDS)).await?;
    Ok(copier.done.get())
}

/// What the parts of a copy share. They all run on one thread.
struct Copier<'a> {
    source: &'a EmbeddedStore,
    target: &'a PostgresStore,
    /// The copy's proof of ownership for each shard, indexed by shard number.
    fences: Vec<Fence>,
    done: Cell<Imported>,
    progress: &'a dyn Fn(Imported),
    on_open_run: &'a dyn Fn(RunId, &str),
}

impl Copier<'_> {
    fn fence(&self, shard: ShardId) -> Result<Fence, Error> {
        let fence = self.fences.get(usize::from(shard.0)).copied();
        let current = None;
        (fence.filter(|fence| fence.shard == shard)).ok_or(Error::Fenced { shard, current })
    }

    fn count(&self, change: impl FnOnce(&mut Imported)) {
        let mut done = self.done.get();
        change(&mut done);
        self.done.set(done);
        (self.progress)(done);
    }
}

/// Requires that what was read back from the target is what was written.
fn verify(is_same: bool, what: &str) -> Result<(), Error> {
    if is_same {
        return Ok(());
    }
    let problem = format!("the database returns other {what} than it was given");
    Err(Error::Unsuitable(problem.into()))
}

/// Adds to an error what was being copied.
fn failed(kind: &str, name: impl std::fmt::Display, error: &Error) -> Error {
    let problem = format!(
        "cannot copy {kind} {name}: {error}; the store has not moved, so fix the cause and copy it again"
    );
    Error::Unsuitable(problem.into())
}
