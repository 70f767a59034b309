//! The fast path for small payloads, the values that are stored apart from their events. If an append brings little new
//! payload data, that data goes into the journal with it, so that one sync makes both durable. It is read from memory
//! until the checkpointer writes its files. A *reference* is an empty file that records that a run uses a payload, and
//! a *recipe* stores a payload as a list of chunks that it shares with others.
//!
//! ```text
//!   payload thread ──> journal: batch, append ──> memory, where it is read ──> checkpointer: files ──> out of memory
//!   a start ──> what the journal has and the directory lacks ──> memory
//! ```
//!
//! Architecture Invariant: a checkpoint moves past a journal record of payloads only when each of its files and
//! references is durable or unused. A file may outlive the run that brought it, since later records rely on it.

use std::borrow::Cow;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use crane_core::payload::PayloadHash;
use crane_core::{RunId, limits};

use super::recipe::Recipe;
use super::references::keys_of;
use super::{Batch, Key, PayloadDir, file, saver};
use crate::chunks::SMALLEST_VALUE;
use crate::embedded::queue::Waiter;
use crate::embedded::{Shared, lock};
use crate::{Append, Error};

/// New payload data goes into the journal with its append only if it takes at most a segment's size divided by this.
const SEGMENT_PARTS: u64 = 16;

/// The files and references that are durable in the journal, but not yet written to the payload directory.
#[derive(Debug, Default)]
pub(crate) struct Unsaved {
    pub(super) references: BTreeMap<(RunId, PayloadHash), u64>,
    files: BTreeMap<Key, Arc<Vec<u8>>>,
    /// The bytes of these files, plus those reserved for files on their way to the journal.
    bytes: usize,
    /// The latest payloads that startup found in the journal. Deduplication learns from them once, for its first value.
    pub(super) recent: VecDeque<PayloadHash>,
}

impl Unsaved {
    /// Replays a journal record, and keeps in memory whatever may be missing in `dir`.
    pub(crate) fn replay(&mut self, dir: &PayloadDir, mut batch: Batch<'_>) {
        let sizes = SMALLEST_VALUE as u64..=limits::RECENT_PAYLOAD_BYTES as u64;
        for ((_, hash), _) in batch
            .references
            .iter()
            .filter(|(_, bytes)| sizes.contains(*bytes))
        {
            self.recent.push_front(*hash);
            self.recent.truncate(limits::RECENT_PAYLOADS);
        }
        batch
            .references
            .retain(|(run, hash), bytes| !dir.reference(*hash, *run, *bytes).exists());
        // References are written last. If one is missing, an existing file may be a damaged one that this record was to
        // repair.
        let was_saved = batch.references.is_empty();
        batch.files.retain(|key, bytes| match key {
            Key::Whole(hash) => !(was_saved && dir.content(*hash).exists()),
            Key::Recipe(hash) => !file::has(&dir.path(*key), *hash, bytes),
        });
        self.add(batch);
    }

    /// Finishes the replay. A payload that was removed and stored again may have one recipe in the journal and another
    /// in its file. Either may be the old one, whose chunks are gone, so the file is used only if all its chunks exist.
    pub(crate) fn choose_recipes(&mut self, dir: &PayloadDir) {
        for key in self.keys() {
            let exists =
                |name| self.files.contains_key(&Key::Whole(name)) || dir.content(name).exists();
            if let Key::Recipe(hash) = key
                && let Some(recipe) = Recipe::in_file(dir, hash)
                && recipe
                    .parts
                    .iter()
                    .filter_map(|part| part.chunk)
                    .all(exists)
                && file::is_valid(&dir.path(key), hash)
            {
                self.remove(key);
            }
        }
    }

    /// The bytes of a file.
    pub(crate) fn get(&self, key: Key) -> Option<Arc<Vec<u8>>> {
        self.files.get(&key).cloned()
    }

    /// All files.
    pub(super) fn keys(&self) -> Vec<Key> {
        self.files.keys().copied().collect()
    }

    /// Whether the reference of this run is still to be written.
    pub(crate) fn has(&self, run: RunId, hash: PayloadHash) -> bool {
        self.references.contains_key(&(run, hash))
    }

    /// Forgets the references of a run that is gone.
    pub(crate) fn forget(&mut self, run: RunId) {
        self.references
            .extract_if(keys_of(run), |_, _| true)
            .for_each(drop);
    }

    /// Forgets the references of all runs for which `is_gone` is true.
    pub(crate) fn forget_all(&mut self, is_gone: impl Fn(RunId) -> bool) {
        self.references.retain(|(run, _), _| !is_gone(*run));
    }

    fn add(&mut self, batch: Batch<'_>) {
        self.references.extend(batch.references);
        for (key, bytes) in batch.files {
            self.remove(key);
            self.bytes += bytes.len();
            self.files.insert(key, Arc::new(bytes.into_owned()));
        }
    }

    /// Forgets a file.
    pub(super) fn remove(&mut self, key: Key) {
        self.bytes -= self.files.remove(&key).map_or(0, |bytes| bytes.len());
    }
}

/// The bytes of payloads that an append may bring into a journal with segments of this size.
pub(super) fn limit(segment_bytes: u64) -> usize {
    let part = usize::try_from(segment_bytes / SEGMENT_PARTS).unwrap_or(usize::MAX);
    part.min(limits::JOURNALED_PAYLOAD_BYTES)
}

/// Reserves memory for a batch until the outcome of its append is known. If the batch does not fit, this returns the
/// waiter as the error, and the caller must write the files first.
pub(super) fn reserve(
    shared: &Arc<Shared>,
    batch: &Batch<'_>,
    waiter: Waiter,
) -> Result<Waiter, Waiter> {
    let bytes: usize = batch.files.values().map(|bytes| bytes.len()).sum();
    let mut unsaved = lock(&shared.payloads.unsaved);
    if bytes > shared.payloads.journaled_bytes
        || unsaved.bytes + bytes > limits::UNSAVED_PAYLOAD_BYTES
    {
        return Err(waiter);
    }
    unsaved.bytes += bytes;
    let shared = Arc::clone(shared);
    Ok(Waiter::new(Box::new(move |outcome| {
        lock(&shared.payloads.unsaved).bytes -= bytes;
        waiter.tell(outcome);
    })))
}

/// Makes a batch readable. This happens after its frame is durable, and before its append becomes visible.
pub(crate) fn publish(shared: &Shared, append: &Append, batch: Batch<'_>) {
    lock(&shared.payloads.unsaved).add(batch);
    saver::count_saved(shared, append);
}

/// Writes all files and references that are only in the journal, on the checkpointer's thread.
pub(crate) fn save_all(shared: &Shared) -> Result<(), Error> {
    let unsaved = lock(&shared.payloads.unsaved);
    let (references, all) = (unsaved.references.clone(), unsaved.files.clone());
    drop(unsaved);
    if references.is_empty() && all.is_empty() {
        return Ok(());
    }
    let files = all
        .iter()
        .map(|(key, bytes)| (*key, Cow::Borrowed(bytes.as_slice())))
        .collect();
    let batch = Batch { references, files };
    // No run has this id, so no payload thread writes to the same unfinished files.
    saver::save(shared, RunId::from_bytes([0; 16]), &batch)?;
    let mut unsaved = lock(&shared.payloads.unsaved);
    unsaved
        .references
        .retain(|named, _| !batch.references.contains_key(named));
    for key in all.keys() {
        unsaved.remove(*key);
    }
    Ok(())
}
