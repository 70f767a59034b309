//! What a store must hold after what was acknowledged.

use std::collections::BTreeMap;

use crane_core::{Json, RunId};

use crate::embedded::EmbeddedStore;
use crate::embedded::tests::kit::ModelRun;
use crate::tables::THREADS;
use crate::{Error, Filter, Page, RowQuery, RowWrite, RunStore};

/// What was acknowledged, and what may or may not have become durable.
#[derive(Default)]
pub(super) struct Model {
    pub(super) runs: BTreeMap<RunId, ModelRun>,
    pub(super) writes: Vec<RowWrite>,
    pub(super) pending: Option<ModelRun>,
    pub(super) pending_write: Option<RowWrite>,
    /// The last change of each row of the large table.
    pub(super) large: BTreeMap<String, Option<Json>>,
    pub(super) pending_large: BTreeMap<String, Option<Json>>,
    /// Runs that retention may have removed.
    pub(super) mortal: bool,
}

/// Numbers that look random and are the same each time (splitmix64).
pub(super) struct Random(pub(super) u64);

impl Random {
    pub(super) fn below(&mut self, bound: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        (mixed ^ (mixed >> 31)) % bound
    }
}

/// Anything but a stop is survivable: a write waits for space on a full disk, for example.
pub(super) fn is_alive(outcome: &Result<(), Error>) -> bool {
    !matches!(outcome, Err(Error::Fatal(_)))
}

/// The first payload of a run that the store does not return as it was written.
async fn lost_payload(store: &EmbeddedStore, run: &ModelRun) -> Option<String> {
    for payload in &run.payloads {
        let read = store.payload(payload.hash, 0..usize::MAX).await;
        let is_there = matches!(&read, Ok(Some(text)) if text == payload.value.as_str().as_bytes());
        // Retention may have removed the run meanwhile.
        if !is_there && store.summary(run.run).await.unwrap().is_some() {
            return Some(format!("run {} has lost {payload:?}: {read:?}", run.run));
        }
    }
    None
}

impl Model {
    /// A run to continue with: a new one, or one of the last, also when it has ended.
    pub(super) fn pick(&self, random: &mut Random, step: u64) -> ModelRun {
        let back = random.below(12);
        let known = self.runs.values().rev().nth(usize::try_from(back).unwrap());
        match known {
            // Retention may have removed it.
            Some(run) if !(self.mortal && run.summary.status.is_ended()) => run.clone(),
            Some(_) | None => ModelRun::new(step),
        }
    }

    pub(super) fn note(&mut self, run: ModelRun, outcome: Result<(), Error>) -> bool {
        match outcome {
            Ok(()) => {
                self.runs.insert(run.run, run);
                true
            }
            Err(error) if !is_alive(&Err(error.clone())) => {
                self.pending = Some(run);
                false
            }
            // A full disk has no space for new runs; `compare` holds that nothing of it is stored.
            Err(Error::DiskReserve { .. }) if !self.runs.contains_key(&run.run) => true,
            Err(error) => panic!("run {}: {error}", run.run),
        }
    }

    pub(super) fn note_rows(&mut self, write: RowWrite, outcome: &Result<(), Error>) -> bool {
        match outcome {
            Ok(()) => self.writes.push(write),
            Err(_) => self.pending_write = Some(write),
        }
        is_alive(outcome)
    }

    pub(super) fn note_large(&mut self, write: RowWrite, outcome: &Result<(), Error>) -> bool {
        match outcome {
            Ok(()) => self.large.extend(write.rows),
            Err(_) if is_alive(outcome) => {}
            Err(_) => self.pending_large = write.rows,
        }
        is_alive(outcome)
    }

    /// Whether the large table has what was acknowledged, and all or nothing of the pending write.
    async fn has_large(&self, store: &EmbeddedStore) -> bool {
        let rows = store.rows(RowQuery::shared(THREADS)).await.unwrap();
        let rows = BTreeMap::from_iter(rows.into_iter().map(|row| (row.key, Some(row.value))));
        [&BTreeMap::new(), &self.pending_large]
            .into_iter()
            .any(|pending| {
                let mut expected = self.large.clone();
                expected.extend(pending.clone());
                expected.retain(|_, value| value.is_some());
                rows == expected
            })
    }

    /// Everything that is wrong with an opened store.
    pub(super) async fn compare(&self, store: &EmbeddedStore) -> Vec<String> {
        let mut wrong = Vec::new();
        for run in self.runs.values() {
            let image = store.load(run.run).await;
            let Ok(image) = image else {
                wrong.push(format!("run {} cannot be read: {image:?}", run.run));
                continue;
            };
            let pending = self.pending.as_ref().filter(|p| p.run == run.run);
            let may_have_ended = run.summary.status.is_ended()
                || pending.is_some_and(|pending| pending.summary.status.is_ended());
            match image {
                None if self.mortal && may_have_ended => {}
                None => wrong.push(format!("run {} is lost", run.run)),
                Some(image) => {
                    let is = |model: &ModelRun| {
                        image.summary == model.summary && image.events == model.events
                    };
                    let stored = pending.filter(|pending| is(pending)).unwrap_or(run);
                    wrong.extend(lost_payload(store, stored).await);
                    if !is(run) && !pending.is_some_and(is) {
                        wrong.push(format!(
                            "run {} is at {:?} and was acknowledged at {:?}",
                            run.run, image.summary, run.summary
                        ));
                    }
                }
            }
        }
        let expected = self.rows(None);
        let rows = store.rows(RowQuery::shared("todo")).await.unwrap();
        let rows = rows.into_iter().map(|row| (row.key, row.value));
        let rows: BTreeMap<String, Json> = rows.collect();
        if rows != expected && rows != self.rows(self.pending_write.as_ref()) {
            wrong.push(format!("rows {rows:?} instead of {expected:?}"));
        }
        if !self.has_large(store).await {
            wrong.push("the large table has other rows".to_owned());
        }
        let page = Page::new(0, 10_000);
        let listed = store.list(Filter::default(), page).await.unwrap();
        let strangers = listed.runs.iter().filter(|(run, _)| {
            let is_pending = self.pending.as_ref().is_some_and(|p| p.run == *run);
            !self.runs.contains_key(run) && !is_pending
        });
        wrong.extend(strangers.map(|(run, _)| format!("run {run} was never written")));
        wrong
    }

    pub(super) fn rows(&self, pending: Option<&RowWrite>) -> BTreeMap<String, Json> {
        let mut rows = BTreeMap::new();
        for write in self.writes.iter().chain(pending) {
            for (row, value) in &write.rows {
                match value {
                    Some(value) => rows.insert(row.clone(), value.clone()),
                    None => rows.remove(row),
                };
            }
        }
        rows
    }
}
