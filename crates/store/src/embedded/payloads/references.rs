//! The reference counts of payloads, in memory: which runs use (*name*) which payloads, which payloads use which shared
//! chunks, and how many bytes they take. Nothing here touches a file.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::ops::RangeInclusive;
use std::sync::Arc;

use crane_core::RunId;
use crane_core::payload::PayloadHash;

use super::Key;
use crate::chunks::Part;

/// The counts and sizes of one payload or chunk.
#[derive(Debug, Default)]
struct Counted {
    /// The size of a payload's value, which is part of the file names of its references.
    size: u64,
    /// Bytes of its own file.
    bytes: u64,
    /// How many runs name this payload, or how many payloads name this chunk.
    owners: u32,
    /// How many of the owners have become part of the history.
    ended: u32,
    /// The distinct chunks of a payload's recipe. All recipes share one allocation for each hash.
    chunks: Box<[Arc<PayloadHash>]>,
}

/// All references of a store.
#[derive(Debug, Default)]
pub(crate) struct References {
    /// Each reference, and whether its run already had it when the run was moved to history.
    named: BTreeMap<(RunId, PayloadHash), bool>,
    counted: HashMap<Arc<PayloadHash>, Counted>,
    /// Files whose name may be visible before it is durable.
    pub(super) unsynced: HashSet<Key>,
    /// Bytes of all payloads, recipes and chunks.
    pub(crate) bytes: u64,
    /// The bytes of the files that ended runs name. Only these count for retention, since removing history frees no
    /// others.
    pub(crate) ended_bytes: u64,
}

impl References {
    /// Counts a reference to a value of `size` bytes, unless it is counted already. Returns whether the payload is new.
    pub(super) fn add(&mut self, run: RunId, hash: PayloadHash, size: u64) -> bool {
        let counted = self.counted.entry(Arc::new(hash)).or_default();
        let is_first = counted.owners == 0;
        counted.size = size;
        self.named.entry((run, hash)).or_insert_with(|| {
            counted.owners += 1;
            false
        });
        is_first
    }

    /// Records the size of a referenced payload's file, and counts the chunks among `parts` unless its chunks are
    /// already counted.
    pub(super) fn store(&mut self, hash: PayloadHash, bytes: u64, parts: &[Part]) {
        self.change(hash, |payload| payload.bytes = payload.bytes.max(bytes));
        let Some(payload) = self
            .counted
            .get(&hash)
            .filter(|payload| payload.chunks.is_empty())
        else {
            return;
        };
        let ended = u32::from(payload.ended > 0);
        let sizes = parts
            .iter()
            .filter_map(|part| Some((part.chunk?, part.range.len() as u64)));
        let mut chunks = Vec::new();
        for (name, bytes) in BTreeMap::from_iter(sizes) {
            let entry = self.counted.entry(Arc::new(name));
            chunks.push(Arc::clone(entry.key()));
            entry.or_default();
            self.change(name, |chunk| {
                chunk.bytes = bytes;
                chunk.owners += 1;
                chunk.ended += ended;
            });
        }
        self.change(hash, |payload| payload.chunks = chunks.into());
    }

    /// Counts the whole file of a payload. The bytes of a chunk come from the recipes that name it.
    pub(super) fn store_whole(&mut self, hash: PayloadHash) {
        self.change(hash, |counted| {
            counted.bytes = counted.bytes.max(counted.size)
        });
    }

    /// Notes that a run is in history; returns the bytes that count for retention from now on.
    pub(crate) fn end(&mut self, run: RunId) -> u64 {
        let before = self.ended_bytes;
        for (hash, _) in self.of(run) {
            if self.named.insert((run, hash), true) == Some(false) {
                self.change(hash, |payload| payload.ended += 1);
            }
        }
        self.ended_bytes - before
    }

    /// Forgets a reference, and with the last one the payload and the chunks that only it names.
    pub(super) fn remove(&mut self, run: RunId, hash: PayloadHash) {
        if let Some(has_ended) = self.named.remove(&(run, hash)) {
            self.change(hash, |payload| {
                payload.owners -= 1;
                payload.ended -= u32::from(has_ended);
            });
        }
    }

    /// Changes the counts of a payload or a chunk, and updates the totals and its chunks to match.
    fn change(&mut self, hash: PayloadHash, change: impl FnOnce(&mut Counted)) {
        let Some(counted) = self.counted.get_mut(&hash) else {
            return;
        };
        let (bytes, had_ended) = (counted.bytes, counted.ended > 0);
        change(counted);
        let (is_gone, has_ended) = (counted.owners == 0, counted.ended > 0);
        self.bytes = self.bytes - bytes + counted.bytes * u64::from(!is_gone);
        self.ended_bytes -= bytes * u64::from(had_ended);
        self.ended_bytes += counted.bytes * u64::from(has_ended);
        if is_gone || has_ended != had_ended {
            for name in counted.chunks.clone() {
                self.follow(*name, is_gone, had_ended, has_ended);
            }
        }
        if is_gone {
            self.counted.remove(&hash);
        }
    }

    /// Changes the counts of a chunk after those of one of its payloads.
    fn follow(&mut self, name: PayloadHash, is_gone: bool, had_ended: bool, has_ended: bool) {
        self.change(name, |chunk| {
            chunk.owners -= u32::from(is_gone);
            chunk.ended = chunk.ended + u32::from(has_ended) - u32::from(had_ended);
        });
    }

    /// The files that removing one reference to this payload would free, beginning with the payload's own.
    pub(super) fn freed_by(&self, hash: PayloadHash) -> Vec<Key> {
        let last = |hash: PayloadHash| {
            self.counted
                .get(&hash)
                .filter(|counted| counted.owners == 1)
        };
        let Some(payload) = last(hash) else {
            return Vec::new();
        };
        let chunks = payload.chunks.iter().map(|name| **name);
        let chunks = chunks.filter(|name| last(*name).is_some()).map(Key::Whole);
        [Key::Recipe(hash), Key::Whole(hash)]
            .into_iter()
            .chain(chunks)
            .collect()
    }

    /// Whether anything names this payload or chunk.
    pub(super) fn has(&self, hash: PayloadHash) -> bool {
        self.counted.contains_key(&hash)
    }

    /// The payloads of a run, each with the bytes of its value.
    pub(super) fn of(&self, run: RunId) -> Vec<(PayloadHash, u64)> {
        let named = self.named.range(keys_of(run));
        named
            .filter_map(|((_, hash), _)| Some((*hash, self.counted.get(hash)?.size)))
            .collect()
    }

    /// Bytes of the values of a run, which is about the most that their files take.
    pub(crate) fn bytes_of(&self, run: RunId) -> u64 {
        self.of(run).iter().map(|(_, size)| size).sum()
    }

    /// All runs that name a payload.
    pub(super) fn runs(&self) -> Vec<RunId> {
        let mut runs: Vec<RunId> = self.named.keys().map(|(run, _)| *run).collect();
        runs.dedup();
        runs
    }
}

/// All keys that a run can have.
pub(super) fn keys_of(run: RunId) -> RangeInclusive<(RunId, PayloadHash)> {
    (run, PayloadHash([0; 32]))..=(run, PayloadHash([u8::MAX; 32]))
}
