//! Stores the scores of runs as *receipts*, the saved results of idempotent writes, and indexes their latest values in
//! memory. Every store except PostgreSQL does this.
//!
//! A receipt is deleted with its run, even on a member of an older version, and no table limit applies to it. A receipt
//! never changes, so each change of a run's scores is a new receipt with the next number.
//!
//! The receipts live in `MARKS`, the table of the tombstones of erased runs, so that a write can require its run not to
//! be erased. See [`ERASED`](crate::tables::ERASED).

use std::collections::{BTreeMap, HashMap};

use crane_core::score::{Condition, Score};
use crane_core::{Json, RunId};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{ByRun, Scored};
use crate::erasure::MARKS;
use crate::rows::RowData;
use crate::{Error, Receipt, RowWrite, RunStore, Table, Write, commit};

/// One change of a score, as it is stored in a receipt.
#[derive(Serialize, Deserialize)]
struct Change {
    number: u32,
    name: String,
    score: Score,
}

fn key(run: RunId, number: u32) -> String {
    format!("score/{run}/{number}")
}

/// As [`RunStore::put_score`].
pub(crate) async fn put(
    store: &dyn RunStore,
    run: RunId,
    number: u32,
    name: &str,
    score: &Score,
) -> Result<bool, Error> {
    let (name, score) = (name.to_owned(), score.clone());
    let change = Change {
        number,
        name,
        score,
    };
    let (key, result) = (key(run, number), Json::from_value(&json!(change)));
    let write = RowWrite {
        receipt: Some(Receipt {
            key: key.clone(),
            run: Some(run),
            result: result.clone(),
        }),
        expected: BTreeMap::from([(run.to_string(), None)]),
        ..RowWrite::new(MARKS.clone(), BTreeMap::new())
    };
    match commit(store, Write::Rows(write)).await {
        Ok(()) => Ok(store.receipt(&MARKS, &key).await? == Some(result)),
        Err(Error::RowChanged { .. }) => Ok(false),
        Err(error) => Err(error),
    }
}

/// As [`RunStore::scores`].
pub(crate) fn read(rows: &RowData, runs: &[RunId]) -> ByRun {
    let of_run = |run: &RunId| {
        let latest = rows.scores().of(*run);
        let changes = latest.iter().map(|one| one.number + 1).max()?;
        let scores = latest.iter().filter_map(|one| {
            let change = parse(&rows.receipt(&MARKS, &key(*run, one.number))?)?;
            Some((change.name, change.score))
        });
        let scores = scores.collect();
        Some((*run, Scored { scores, changes }))
    };
    runs.iter().filter_map(of_run).collect()
}

fn parse(result: &Json) -> Option<Change> {
    serde_json::from_str(result.as_str()).ok()
}

/// The latest value of a score.
#[derive(Debug)]
pub(crate) struct Latest {
    pub(crate) name: Box<str>,
    pub(crate) value: f64,
    number: u32,
}

/// The values of all scores, so that filters and statistics need not parse any receipt.
#[derive(Debug, Default)]
pub(crate) struct ScoreIndex(HashMap<RunId, Vec<Latest>>);

impl ScoreIndex {
    /// Indexes a run's receipt if it is a score. Receipts may arrive in any order.
    pub(crate) fn note(&mut self, table: &Table, run: RunId, result: &Json) {
        let Some(change) = (*table == *MARKS).then(|| parse(result)).flatten() else {
            return;
        };
        let new = Latest {
            name: change.name.into(),
            value: change.score.value,
            number: change.number,
        };
        let all = self.0.entry(run).or_insert_with(|| Vec::with_capacity(1));
        match all.iter_mut().find(|old| old.name == new.name) {
            Some(old) if old.number < new.number => *old = new,
            Some(_) => {}
            None => all.push(new),
        }
    }

    pub(crate) fn forget(&mut self, run: RunId) {
        self.0.remove(&run);
    }

    pub(crate) fn of(&self, run: RunId) -> &[Latest] {
        self.0.get(&run).map_or(&[], Vec::as_slice)
    }

    /// The runs that have scores and meet all conditions.
    pub(crate) fn select(&self, conditions: &[Condition]) -> Vec<RunId> {
        let met = self.0.iter().filter(|(_, all)| meets(all, conditions));
        met.map(|(run, _)| *run).collect()
    }
}

/// Whether a run with these scores meets all conditions.
pub(crate) fn meets(scores: &[Latest], conditions: &[Condition]) -> bool {
    conditions.iter().all(|condition| {
        let mut scores = scores.iter();
        scores.any(|score| *score.name == *condition.name() && condition.admits(score.value))
    })
}
