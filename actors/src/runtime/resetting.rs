//! Lets an operator force or reset the circuit breakers of tools and models. A reset also ends a pause that a provider
//! asked for, and wakes the steps (*sleepers*) that were waiting for that pause to end.
//!
//! The steps are searched in the store, since a node does not know those that began to sleep before its start.

use std::sync::Arc;

use crane_core::breaker::Mode;
use crane_core::ids::SHARD_COUNT;
use crane_core::run::ModelUse;
use crane_core::tool::ErrorKind;
use crane_core::{Address, Run, RunId, RunStatus, ShardId, StepIndex, Timestamp, limits};
use crane_store::Filter;
use futures_util::TryStreamExt as _;

use super::{ReadError, Restore, Runtime};
use crate::support::background::background;
use crate::tools::EndpointView;
use crate::tools::entry::{ToolEntry, ToolMsg};

/// The name that the events of woken steps have in place of a user's.
const BY: &str = "reset";

impl Runtime {
    /// Sets the mode of the circuit breakers of these tools and models. [`Mode::Auto`] also ends their pauses, and
    /// wakes their steps in the background.
    pub(super) fn force_gates(&self, entries: Vec<Arc<ToolEntry>>, mode: Mode) {
        let now = self.now();
        let (mut paused, mut latest) = (Vec::new(), now);
        for entry in entries {
            let views = entry.gates.views(now);
            let wake = views.iter().filter_map(|(_, view)| latest_wake(view)).max();
            entry.gates.force(mode, now);
            entry.send(ToolMsg::Look);
            if let Some(wake) = wake {
                latest = latest.max(wake);
                paused.push(entry);
            }
        }
        // A command on a data directory must not start the steps of other runs.
        if mode != Mode::Auto || paused.is_empty() || self.restore == Restore::None {
            return;
        }
        let runtime = self.clone();
        background(async move {
            if let Err(error) = Box::pin(runtime.wake_sleepers(&paused, now, latest)).await {
                tracing::warn!(%error, "cannot wake the steps that sleep through a pause");
            }
        });
    }

    /// Wakes the steps that have been sleeping since before `reset_at` because these tools and models were paused, the
    /// oldest run first.
    async fn wake_sleepers(
        &self,
        entries: &[Arc<ToolEntry>],
        reset_at: Timestamp,
        latest: Timestamp,
    ) -> Result<(), ReadError> {
        for id in self.runs_due_by(latest).await?.into_iter().rev() {
            if self.is_stopping() {
                break;
            }
            let Ok(Some(run)) = self.services.load(id).await else {
                continue;
            };
            for step in self.sleepers(&run, entries, reset_at) {
                // The run may be paused, or may have continued or moved since it was read.
                let _ = Box::pin(self.try_now(id, step, Some(BY.into()))).await;
            }
            tokio::task::consume_budget().await;
        }
        Ok(())
    }

    /// The runs of this node that are running, or have a timer that is due by `latest`, newest first.
    async fn runs_due_by(&self, latest: Timestamp) -> Result<Vec<RunId>, ReadError> {
        let filter = Filter {
            statuses: vec![RunStatus::Running, RunStatus::Waiting],
            ..Filter::default()
        };
        let shards = (0..SHARD_COUNT).map(ShardId);
        let own = shards.filter(|shard| self.holds(*shard)).collect();
        let (store, mut found) = (&self.services.store, Vec::new());
        let mut pages = store.list_of_shards(own, filter, limits::BULK_PAGE);
        while !self.is_stopping()
            && let Some(runs) = pages.try_next().await?
        {
            for (id, summary) in &runs {
                let is_due = summary.wake_at.is_some_and(|at| at <= latest);
                if is_due || summary.status == RunStatus::Running {
                    found.push(*id);
                }
            }
            tokio::task::consume_budget().await;
        }
        Ok(found)
    }

    /// The steps of a run that sleep because one of these tools and models is paused, unless they were tried after
    /// `reset_at`.
    fn sleepers(&self, run: &Run, entries: &[Arc<ToolEntry>], reset_at: Timestamp) -> Vec<Address> {
        let steps = run
            .steps
            .iter()
            .enumerate()
            .filter_map(|(position, state)| {
                state
                    .retry_at()
                    .filter(|_| state.attempted_at <= reset_at)?;
                let step = StepIndex::from_position(position);
                let model = run.model_use(step).map(ModelUse::entry);
                let is_asleep = match state.error.as_ref()?.kind {
                    ErrorKind::Unavailable => true,
                    // The call of a model that got the 429 waits for its next attempt.
                    kind => kind == ErrorKind::RateLimited && model.is_some(),
                };
                let entry = self.entry_of(run.tool(step)?, model)?;
                let is_reset = entries.iter().any(|one| Arc::ptr_eq(one, entry.gated()));
                run.address(step).filter(|_| is_asleep && is_reset)
            });
        steps.collect()
    }
}

/// The time by which all steps that sleep through an endpoint's pause will have woken; `None` without a pause.
fn latest_wake(view: &EndpointView) -> Option<Timestamp> {
    let until = view.paused_until?;
    let asked_at = view.last_error.as_ref().map_or(until, |error| error.at);
    // A sleep is up to half as long again as the pause, which may have begun before the last error.
    Some(until.after(until.since(asked_at).max(limits::BREAKER_WAIT)))
}
