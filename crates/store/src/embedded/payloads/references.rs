//! Which runs name which payloads, and how many bytes these take. Nothing here touches a file.

use std::collections::{BTreeMap, HashMap};
use std::ops::RangeInclusive;

use crane_core::RunId;
use crane_core::payload::PayloadHash;

/// What is counted of a payload.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Counted {
    pub(crate) bytes: u64,
    /// Runs that name it.
    pub(crate) runs: u32,
    /// Those of them that have come into history.
    ended: u32,
}

/// All references of a store.
#[derive(Debug, Default)]
pub(crate) struct References {
    /// Each reference, and whether its run has come into history with it.
    named: BTreeMap<(RunId, PayloadHash), bool>,
    payloads: HashMap<PayloadHash, Counted>,
    /// Bytes of all payloads.
    pub(crate) bytes: u64,
    /// Bytes of those that ended runs name. Only they count for retention: removing history frees no others.
    pub(crate) ended_bytes: u64,
}

impl References {
    /// Counts a reference, unless it is counted already.
    pub(crate) fn add(&mut self, run: RunId, hash: PayloadHash, bytes: u64) {
        self.named.entry((run, hash)).or_insert_with(|| {
            let counted = self.payloads.entry(hash).or_insert_with(|| {
                self.bytes += bytes;
                Counted {
                    bytes,
                    runs: 0,
                    ended: 0,
                }
            });
            counted.runs += 1;
            false
        });
    }

    /// Notes that a run is in history; returns the bytes that count for retention from now on.
    pub(crate) fn end(&mut self, run: RunId) -> u64 {
        let mut added = 0;
        for ((_, hash), has_ended) in self.named.range_mut(keys_of(run)) {
            if !std::mem::replace(has_ended, true)
                && let Some(counted) = self.payloads.get_mut(hash)
            {
                added += if counted.ended == 0 { counted.bytes } else { 0 };
                counted.ended += 1;
            }
        }
        self.ended_bytes += added;
        added
    }

    /// Forgets a reference, and the payload with its last one.
    pub(crate) fn remove(&mut self, run: RunId, hash: PayloadHash) {
        let found = self.named.remove(&(run, hash));
        let Some((has_ended, counted)) = found.zip(self.payloads.get_mut(&hash)) else {
            return;
        };
        counted.runs -= 1;
        counted.ended -= u32::from(has_ended);
        if has_ended && counted.ended == 0 {
            self.ended_bytes -= counted.bytes;
        }
        if counted.runs == 0 {
            self.bytes -= counted.bytes;
            self.payloads.remove(&hash);
        }
    }

    /// Whether any run names this payload.
    pub(crate) fn has(&self, hash: PayloadHash) -> bool {
        self.payloads.contains_key(&hash)
    }

    /// The payloads of a run.
    pub(crate) fn of(&self, run: RunId) -> impl Iterator<Item = (PayloadHash, Counted)> {
        let named = self.named.range(keys_of(run));
        named.filter_map(|((_, hash), _)| Some((*hash, *self.payloads.get(hash)?)))
    }

    /// Bytes of the payloads of a run.
    pub(crate) fn bytes_of(&self, run: RunId) -> u64 {
        self.of(run).map(|(_, counted)| counted.bytes).sum()
    }

    /// All runs that name a payload.
    pub(crate) fn runs(&self) -> Vec<RunId> {
        let mut runs: Vec<RunId> = self.named.keys().map(|(run, _)| *run).collect();
        runs.dedup();
        runs
    }
}

/// All keys that a run can have.
pub(super) fn keys_of(run: RunId) -> RangeInclusive<(RunId, PayloadHash)> {
    (run, PayloadHash([0; 32]))..=(run, PayloadHash([u8::MAX; 32]))
}
