//! Stores [Digests](Digest), the cached summaries of long ended runs, as receipts of their runs. Every store except
//! PostgreSQL does this. A *receipt* is the saved result of an idempotent write, and is deleted with its run.
//!
//! Digests live in the table of the tombstones of erased runs, so that a write can require its run not to be erased.
//! Receipts are held in memory, so only the digests of the most recently ended runs are kept.

use std::collections::BTreeMap;
use std::sync::Arc;

use crane_core::run::view::Digest;
use crane_core::{Json, RunId, Seq, Timestamp, limits};

use super::{Receipt, RowWrite, Table};
use crate::tables::ERASED;
use crate::{Error, RunStore};

const PREFIX: &str = "digest/";

/// Keys are in the order in which their runs have ended.
fn key(run: RunId, seq: Seq, ended: Timestamp) -> String {
    format!("{PREFIX}{:017}/{run}/{}/{}", ended.0, seq.0, Digest::FORM)
}

/// Whether the receipt with this key is a digest.
pub(crate) fn is_digest(table: &Table, key: &str) -> bool {
    key.starts_with(PREFIX) && &*table.name == ERASED
}

/// The write that stores a digest, unless that is too large.
pub(crate) fn write(digest: &Digest) -> Option<RowWrite> {
    Some(RowWrite {
        receipt: Some(Receipt {
            key: key(digest.run, digest.seq, digest.completed_at()),
            run: Some(digest.run),
            result: Json::from_trusted(digest.encode()?),
        }),
        expected: BTreeMap::from([(digest.run.to_string(), None)]),
        ..RowWrite::new(Table::shared(ERASED), BTreeMap::new())
    })
}

/// As [`RunStore::digest`].
pub(crate) async fn read<S: RunStore + ?Sized>(
    store: &S,
    run: RunId,
) -> Result<Option<Digest>, Error> {
    let summary = store.summary(run).await?;
    let due = summary.filter(|summary| Digest::is_due(summary.status, summary.seq));
    let Some(key) = due.and_then(|due| Some(key(run, due.seq, due.completed_at?))) else {
        return Ok(None);
    };
    let stored = store.receipt(&Table::shared(ERASED), &key).await?;
    Ok(stored.and_then(|text| Digest::decode(text.as_str())))
}

/// The sizes of the digests among the receipts, by key.
#[derive(Debug, Default)]
pub(super) struct Sizes {
    by_key: BTreeMap<Arc<str>, usize>,
    bytes: usize,
}

impl Sizes {
    pub(super) fn add(&mut self, key: Arc<str>, bytes: usize) {
        self.bytes += bytes;
        self.bytes -= self.by_key.insert(key, bytes).unwrap_or(0);
    }

    pub(super) fn remove(&mut self, key: &str) {
        self.bytes -= self.by_key.remove(key).unwrap_or(0);
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = &Arc<str>> {
        self.by_key.keys()
    }

    /// The key of the oldest digest, which must be evicted if `more` bytes do not fit.
    pub(super) fn surplus(&self, more: usize) -> Option<&Arc<str>> {
        let is_full = self.bytes + more > limits::DIGESTS_BYTES;
        self.keys().next().filter(|_| is_full)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rows::RowData;

    fn run(number: u8) -> RunId {
        RunId::from_bytes([number; 16])
    }

    /// Thirty-two of them fit.
    fn large(number: u8) -> RowWrite {
        RowWrite {
            receipt: Some(Receipt {
                key: key(run(number), Seq(99), Timestamp(number.into())),
                run: Some(run(number)),
                result: Json::from_trusted("1".repeat(limits::DIGESTS_BYTES / 32)),
            }),
            ..RowWrite::new(Table::shared(ERASED), BTreeMap::new())
        }
    }

    fn kept(rows: &RowData) -> Vec<u8> {
        Vec::from_iter((0..50).filter(|number| rows.receipts_of(run(*number)).next().is_some()))
    }

    #[test]
    fn only_those_of_the_latest_runs_stay_in_memory() {
        let mut rows = RowData::default();
        for number in (20..40).chain(0..20) {
            rows.apply(&large(number));
        }
        assert_eq!(kept(&rows), Vec::from_iter(8..40));
        assert!(!rows.check(&large(7)).unwrap());
        assert!(rows.check(&large(40)).unwrap());

        rows.forget_run(run(39));
        assert!(rows.check(&large(7)).unwrap());
        rows.retain_digests(|id| id == run(9));
        assert_eq!(kept(&rows), [9]);
    }
}
