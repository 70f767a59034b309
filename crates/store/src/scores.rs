//! Sets the *scores* of runs: named numbers, such as a grade, with an optional comment. Scores are not events, so any
//! node can set one, even for a run that has ended.
//!
//! PostgreSQL has a table for them. The other stores keep each change as a receipt (the saved result of an idempotent
//! write) of its run.

pub(crate) mod receipts;

use std::collections::BTreeMap;

use crane_core::score::{Score, Scores};
use crane_core::{RunId, limits};

use crate::{Error, RunStore};

/// The scores of several runs.
pub type ByRun = BTreeMap<RunId, Scored>;

/// What a store has of the scores of one run.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Scored {
    /// The latest score of each name.
    pub scores: Scores,
    /// How many times any score of the run was set.
    pub changes: u32,
}

/// Why a score was not set.
#[derive(Debug, thiserror::Error)]
pub enum ScoreError {
    /// There is no such run.
    #[error("run not found: {0}")]
    NotFound(RunId),
    /// The run has [`limits::RUN_SCORES`] other scores.
    #[error(
        "the run has {} scores and can have no more; use one of their names",
        limits::RUN_SCORES
    )]
    TooMany,
    /// Its scores were changed [`limits::SCORE_CHANGES`] times.
    #[error(
        "the scores of the run were changed {} times, which is the limit; this one is not saved",
        limits::SCORE_CHANGES
    )]
    TooManyChanges,
    /// The store has failed; the score may or may not be set.
    #[error(transparent)]
    Store(#[from] Error),
}

/// Sets a score, and returns it as it is stored: a repeat with the same value, comment and author changes nothing.
///
/// # Errors
/// See [`ScoreError`].
pub async fn set(
    store: &dyn RunStore,
    run: RunId,
    name: &str,
    score: Score,
) -> Result<Score, ScoreError> {
    // Each retry follows a change by another request, so the limit on changes also bounds this loop.
    for _ in 0..=limits::SCORE_CHANGES {
        if store.summary(run).await?.is_none() {
            return Err(ScoreError::NotFound(run));
        }
        let stored = store.scores(vec![run]).await?.remove(&run);
        let Scored {
            mut scores,
            changes,
        } = stored.unwrap_or_default();
        let is_same = |old: &Score| {
            (old.value, &old.comment, &old.by) == (score.value, &score.comment, &score.by)
        };
        if let Some(old) = scores.remove(name).filter(is_same) {
            return Ok(old);
        }
        if scores.len() >= limits::RUN_SCORES {
            return Err(ScoreError::TooMany);
        }
        if changes >= limits::SCORE_CHANGES {
            break;
        }
        if store.put_score(run, changes, name, &score).await? {
            return Ok(score);
        }
    }
    Err(ScoreError::TooManyChanges)
}
