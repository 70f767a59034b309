//! Deduplicates the payloads of an append. It splits (*cuts*) each into a *recipe* of shared chunks where that saves
//! space, and works out which files the store still lacks. It also counts the references, so that existing files are
//! not removed meanwhile.
//!
//! Architecture Invariant: a payload has at most one recipe for as long as it has references. Only the writer that adds
//! the first reference plans one. Any other writer follows that recipe, or stores the payload whole if it cannot read
//! the recipe.

use std::borrow::Cow;
use std::sync::atomic::{AtomicBool, Ordering};

use crane_core::payload::PayloadHash;

use super::{Batch, Key, file, recipe};
use crate::chunks::{Part, SMALLEST_VALUE, Seen};
use crate::embedded::{EmbeddedStore, Shared, layout, lock};
use crate::{Append, Error};

/// The state for deduplication: recently seen content, and whether chunks may be used.
#[derive(Debug, Default)]
pub(super) struct Cutter {
    seen: Seen,
    /// Whether the directory is known to be marked as chunked, which locks older releases out.
    is_marked: AtomicBool,
    /// Whether the last value that could have shared chunks was stored whole because the mark is missing.
    wants_mark: AtomicBool,
}

impl EmbeddedStore {
    /// Whether this replica would save space if the cluster locked older releases out.
    pub(crate) fn wants_chunks(&self) -> bool {
        self.shared
            .payloads
            .cutter
            .wants_mark
            .load(Ordering::Relaxed)
    }

    /// Locks older releases out of this directory.
    pub(crate) async fn mark_chunked(&self) -> Result<(), Error> {
        let is_marked = &self.shared.payloads.cutter.is_marked;
        if !is_marked.load(Ordering::Acquire) {
            let root = self.root().to_owned();
            let marking = tokio::task::spawn_blocking(move || layout::mark_chunked(&root));
            marking.await.map_err(|_| self.shared.stopped())??;
            is_marked.store(true, Ordering::Release);
        }
        Ok(())
    }
}

/// Whether the store may write forms that older releases cannot read. A standalone store marks its directory for that
/// here, while a replica gets the mark only from the replicated log.
fn may_share(shared: &Shared) -> bool {
    let (cutter, root) = (&shared.payloads.cutter, &shared.dirs.root);
    let is_marked = cutter.is_marked.load(Ordering::Acquire)
        || match shared.behind {
            Some(_) => layout::is_chunked(root),
            // If marking fails, for example on a full disk, the old forms still work.
            None => layout::mark_chunked(root).is_ok(),
        };
    cutter.is_marked.fetch_or(is_marked, Ordering::AcqRel);
    cutter.wants_mark.store(!is_marked, Ordering::Relaxed);
    is_marked
}

/// Counts the references of an append, and returns them with all files that they need.
pub(super) fn cut<'a>(shared: &Shared, append: &'a Append) -> Batch<'a> {
    let (references, mut batch) = (&shared.payloads.references, Batch::default());
    for payload in &append.payloads {
        let (hash, value) = (payload.hash, payload.value.as_str().as_bytes());
        if batch
            .references
            .insert((append.run, hash), value.len() as u64)
            .is_some()
        {
            continue;
        }
        let is_first = lock(references).add(append.run, hash, value.len() as u64);
        let parts = parts_of(shared, hash, value, is_first).unwrap_or_default();
        let (key, bytes) = match parts.is_empty() {
            true => (Key::Whole(hash), Cow::Borrowed(value)),
            false => (Key::Recipe(hash), Cow::Owned(recipe::encode(&parts, value))),
        };
        lock(references).store(hash, bytes.len() as u64, &parts);
        batch.files.insert(key, bytes);
        for Part { range, chunk } in parts {
            let file = chunk.map(|name| (Key::Whole(name), Cow::Borrowed(&value[range])));
            batch.files.extend(file);
        }
    }
    shared
        .metrics
        .storage_payloads
        .set(lock(references).bytes as f64);
    batch
}

/// The parts of a payload; `None` if it is stored whole.
fn parts_of(shared: &Shared, hash: PayloadHash, value: &[u8], is_first: bool) -> Option<Vec<Part>> {
    let payloads = &shared.payloads;
    let (seen, contents) = (&payloads.cutter.seen, payloads.contents());
    // Learn from the payloads that startup found, since a script may restart the store for each turn of a chat.
    let recent = std::mem::take(&mut lock(&payloads.unsaved).recent);
    for earlier in recent {
        if let Ok(Some(earlier)) = contents.read(earlier, &(0..usize::MAX)) {
            seen.note(&earlier);
        }
    }
    if is_first {
        return seen.plan(value).filter(|_| may_share(shared));
    }
    seen.note(value);
    // Readers prefer a whole file to a recipe, so if one exists, that is the file to check.
    let is_unsaved = lock(&payloads.unsaved).get(Key::Whole(hash)).is_some();
    if is_unsaved || payloads.dir.content(hash).exists() {
        return None;
    }
    let parts = contents.recipe(hash).ok()??.parts;
    (parts.last()?.range.end == value.len()).then_some(parts)
}

/// Drops from a batch the files that are already durable and undamaged. A damaged file stays in the batch, so writing
/// it repairs it for all runs.
pub(super) fn drop_stored(shared: &Shared, batch: &mut Batch<'_>) {
    let payloads = &shared.payloads;
    // Skipping such small values is not worth locking older releases out.
    if batch
        .references
        .values()
        .all(|bytes| *bytes < SMALLEST_VALUE as u64)
    {
        return;
    }
    batch.files.retain(|key, bytes| {
        let is_in_journal = lock(&payloads.unsaved).get(*key).is_some();
        // Check in this order, since a writer records a file as unsynced before the file gets its final name.
        let is_stored = is_in_journal
            || (file::has(&payloads.dir.path(*key), key.hash(), bytes)
                && !lock(&payloads.references).unsynced.contains(key));
        !(is_stored && may_share(shared))
    });
}
