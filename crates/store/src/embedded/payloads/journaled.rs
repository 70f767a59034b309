//! Small payloads go into the journal with their append, so that one sync makes both durable.
//!
//! ```text
//!   submit ──> journal: payloads, append ──> memory, where they are read ──> checkpointer: files ──> out of memory
//!   a start ──> those of the journal that lack a file ──> memory
//! ```
//!
//! Architecture Invariant: the cursor passes a record of payloads only when their files and references are durable, or
//! their run is gone.

use std::collections::BTreeMap;
use std::sync::Arc;

use crane_core::payload::{Payload, PayloadHash};
use crane_core::{Json, RunId, limits};

use super::references::keys_of;
use super::{PayloadDir, saver};
use crate::embedded::frame::Builder;
use crate::embedded::queue::Waiter;
use crate::embedded::{Shared, lock, record};
use crate::{Append, Error};

/// The payloads of one append take at most this part of a segment.
const SEGMENT_PARTS: u64 = 16;

/// The payloads that are durable in the journal, and whose file or reference is not written yet.
#[derive(Debug, Default)]
pub(crate) struct Unsaved {
    named: BTreeMap<(RunId, PayloadHash), Json>,
    /// Their bytes, and those of the payloads that are on their way to the journal.
    bytes: usize,
}

impl Unsaved {
    /// Takes from a record of the journal what is missing in `dir`.
    pub(crate) fn replay(
        &mut self,
        dir: &PayloadDir,
        run: RunId,
        payloads: &[(PayloadHash, &[u8])],
    ) {
        for (hash, text) in payloads {
            let reference = dir.reference(*hash, run, text.len() as u64);
            if !(reference.exists() && dir.content(*hash).exists()) {
                let text = String::from_utf8_lossy(text).into_owned();
                self.add(run, *hash, Json::from_string(text));
            }
        }
    }

    /// The payload with this hash. A search is enough, since there are few.
    pub(crate) fn get(&self, hash: PayloadHash) -> Option<Json> {
        let found = self.named.iter().find(|((_, other), _)| *other == hash);
        found.map(|(_, value)| value.clone())
    }

    /// Whether the reference of this run is still to be written.
    pub(crate) fn has(&self, run: RunId, hash: PayloadHash) -> bool {
        self.named.contains_key(&(run, hash))
    }

    /// Forgets the payloads of a run that is gone.
    pub(crate) fn forget(&mut self, run: RunId) {
        for (_, value) in self.named.extract_if(keys_of(run), |_, _| true) {
            self.bytes -= value.size();
        }
    }

    /// Forgets those of all runs that are gone.
    pub(crate) fn forget_all(&mut self, is_gone: impl Fn(RunId) -> bool) {
        for (_, value) in self.named.extract_if(.., |(run, _), _| is_gone(*run)) {
            self.bytes -= value.size();
        }
    }

    fn add(&mut self, run: RunId, hash: PayloadHash, value: Json) {
        self.remove(run, hash);
        self.bytes += value.size();
        self.named.insert((run, hash), value);
    }

    fn remove(&mut self, run: RunId, hash: PayloadHash) {
        let removed = self.named.remove(&(run, hash));
        self.bytes -= removed.map_or(0, |value| value.size());
    }
}

/// The bytes of payloads that an append may bring into a journal with segments of this size.
pub(super) fn limit(segment_bytes: u64) -> usize {
    let part = usize::try_from(segment_bytes / SEGMENT_PARTS).unwrap_or(usize::MAX);
    part.min(limits::JOURNALED_PAYLOAD_BYTES)
}

/// Keeps room in memory for the payloads of an append until its outcome is known. The waiter comes back as the error if
/// they need their files first.
pub(super) fn reserve(
    shared: &Arc<Shared>,
    append: &Append,
    waiter: Waiter,
) -> Result<Waiter, Waiter> {
    if append.payloads.is_empty() {
        return Ok(waiter);
    }
    let (bytes, mut unsaved) = (append.payload_bytes(), lock(&shared.payloads.unsaved));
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

/// Adds to a frame the payloads of an append, unless a payload thread has taken them.
pub(crate) fn put_record(frame: &mut Builder, append: &Append) {
    if !append.payloads.is_empty() {
        frame.record_payloads(|out| record::put_payloads(out, append.run, &append.payloads));
    }
}

/// Makes them readable once the frame is durable. The caller holds the catalog for writing, and adds the run.
pub(crate) fn publish(shared: &Shared, append: &Append) {
    if append.payloads.is_empty() {
        return;
    }
    for Payload { hash, value } in &append.payloads {
        lock(&shared.payloads.unsaved).add(append.run, *hash, value.clone());
    }
    saver::count_saved(shared, append);
}

/// Writes the files of all payloads that are only in the journal, on the checkpointer's thread.
pub(crate) fn save_all(shared: &Shared) -> Result<(), Error> {
    let all = lock(&shared.payloads.unsaved).named.clone();
    let all = all.into_iter();
    let all = Vec::from_iter(all.map(|((run, hash), value)| (run, Payload { hash, value })));
    if all.is_empty() {
        return Ok(());
    }
    // No run has this id, so no payload thread writes to the same unfinished files.
    saver::save(shared, RunId::from_bytes([0; 16]), &all)?;
    let mut unsaved = lock(&shared.payloads.unsaved);
    for (run, payload) in &all {
        unsaved.remove(*run, payload.hash);
    }
    Ok(())
}
