//! Breaks crash loops. Runs that were lost in several crashes in a row are held back, and then restarted one at a time,
//! as [`crane_core::quarantine`] decides. A restarted run may be *on trial*: if the node crashes during that time, the
//! run is blamed.
//!
//! ```text
//!   loaded run ── admit ──> gathered for the quiet time ──> schedule ──> release, one after the other
//!                                                                          │
//!                     row of the shard: "this run is on trial" <── written before it, removed before the next
//! ```
//!
//! From the row, the node that loads the run after a crash or a takeover knows whether to blame it. The row names
//! attempts, so a stale row blames nothing else, and the next trial in its shard replaces it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crane_core::quarantine::{Suspect, schedule};
use crane_core::{Attempt, Json, Run, RunId, StepIndex, limits};
use crane_store::tables::TRIALS as TABLE;
use crane_store::{Error, Fence, RowWrite, RunStore, Table, Write, commit};
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, sleep_until};

use crate::support::background::background;

const KEY: &str = "trial";

/// The suspected runs of a node.
#[derive(Debug)]
pub(crate) struct Quarantine {
    store: Arc<dyn RunStore>,
    /// The suspected runs whose restarts are not scheduled yet.
    gathered: Mutex<Vec<(Suspect, Held)>>,
    /// The trial that is in progress. Locked while its row is written, so that no run restarts meanwhile.
    trial: tokio::sync::Mutex<Option<(Fence, Trial)>>,
}

/// A run that waits for its restart.
#[derive(Debug)]
struct Held {
    fence: Fence,
    trial: Trial,
    release: oneshot::Sender<()>,
}

/// The attempts on which a crash is blamed. It is stored as JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Trial {
    run: RunId,
    attempts: Vec<(StepIndex, Attempt)>,
}

impl Quarantine {
    pub(crate) fn new(store: Arc<dyn RunStore>) -> Arc<Self> {
        Arc::new(Self {
            store,
            gathered: Mutex::default(),
            trial: tokio::sync::Mutex::default(),
        })
    }

    /// Whether a run that was just loaded was on trial when its node crashed.
    pub(crate) async fn was_on_trial(&self, run: &Run) -> Result<bool, Error> {
        if run.running_calls().all(|(_, state)| state.losses == 0) {
            return Ok(false);
        }
        let table = Table::of(run.id.shard(), TABLE);
        let row = self.store.row(&table, KEY).await?;
        let trial = row.and_then(|row| serde_json::from_str::<Trial>(row.as_str()).ok());
        Ok(trial.is_some_and(|trial| {
            let mut calls = run.running_calls();
            trial.run == run.id
                && calls.any(|(step, state)| trial.attempts.contains(&(step, state.attempt)))
        }))
    }

    /// Takes in a run that was just loaded. The receiver resolves when its steps may start.
    pub(crate) fn admit(
        self: &Arc<Self>,
        run: &Run,
        suspect: Suspect,
        fence: Fence,
    ) -> oneshot::Receiver<()> {
        let (release, released) = oneshot::channel();
        let trial = Trial {
            run: run.id,
            attempts: run.repeated_attempts().collect(),
        };
        let held = Held {
            fence,
            trial,
            release,
        };
        let mut gathered = self.gathered();
        if gathered.is_empty() {
            background(self.clone().restart_all(Instant::now()));
        }
        gathered.push((suspect, held));
        released
    }

    fn gathered(&self) -> MutexGuard<'_, Vec<(Suspect, Held)>> {
        self.gathered.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits for the *quiet time*, in which the node runs without its suspected runs, and then restarts those that have
    /// arrived. Runs that arrive later, for example after another takeover, get their own schedule.
    async fn restart_all(self: Arc<Self>, began: Instant) {
        sleep_until(began + limits::QUARANTINE_QUIET).await;
        let mut runs = std::mem::take(&mut *self.gathered());
        runs.retain(|(_, held)| !held.release.is_closed());
        let restarts = schedule(runs);
        if let Some(last) = restarts.last() {
            let (runs, within) = (restarts.len(), last.after);
            tracing::warn!(
                runs,
                ?within,
                "runs were lost in several crashes in a row, and restart one after the other"
            );
        }
        for restart in restarts {
            sleep_until(began + restart.after).await;
            self.release(restart.run, restart.trial).await;
        }
    }

    /// Ends the current trial and lets a run continue. With a `trial_time`, that run is on trial for so long.
    async fn release(self: &Arc<Self>, held: Held, trial_time: Option<Duration>) {
        // It was cancelled, or has moved to another node.
        if held.release.is_closed() {
            return;
        }
        let mut current = self.trial.lock().await;
        if let Some((fence, _)) = current.take() {
            self.record(fence, None).await;
        }
        if let Some(time) = trial_time {
            self.record(held.fence, Some(&held.trial)).await;
            *current = Some((held.fence, held.trial.clone()));
            background(self.clone().end_trial(held.trial, time));
        }
        let _ = held.release.send(());
    }

    async fn end_trial(self: Arc<Self>, trial: Trial, after: Duration) {
        sleep(after).await;
        let mut current = self.trial.lock().await;
        if let Some((fence, _)) = current.take_if(|(_, current)| *current == trial) {
            self.record(fence, None).await;
        }
    }

    /// Writes or removes the row of a trial. Runs must continue even if that fails.
    async fn record(&self, fence: Fence, trial: Option<&Trial>) {
        let row = trial.map(|trial| Json::from_value(&json!(trial)));
        let rows = BTreeMap::from([(KEY.to_owned(), row)]);
        let write = RowWrite {
            fence: Some(fence),
            ..RowWrite::new(Table::of(fence.shard, TABLE), rows)
        };
        match commit(self.store.as_ref(), Write::Rows(write)).await {
            Ok(()) | Err(Error::Fenced { .. }) => {}
            Err(error) => tracing::warn!(%error, "cannot record which suspected run was restarted"),
        }
    }
}
