//! Wakes the unfinished runs that have yet to record a *rewind*, in which the store went back to an earlier state such
//! as a backup. The rewind leaves a *mark* in the store. Each run that it concerns records that mark, and later its
//! clearing, in its own journal.
//!
//! Once all runs of a shard have done so, the row `woken/SHARD` beside the marks says that. Until then, each new owner
//! of the shard starts over.

use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;

use crane_core::run::{Command, Rest, Rewinds};
use crane_core::{Json, RunId, RunStatus, ShardId, limits};
use crane_store::{Error, Fence, Filter, RowQuery, RowWrite, Table, Write, tables};
use futures_util::{StreamExt as _, stream};

use crate::mail::shards::Shards;
use crate::support::background::background;
use crate::support::error::ReadError;
use crate::support::supervised::{fail_point, supervise};
use crate::triggers::services::Services;
use crate::workers::catalog;

const WOKEN: &str = "woken/";

/// Selects the runs that have not ended.
pub(crate) fn open_runs() -> Filter {
    Filter {
        statuses: vec![RunStatus::Pending, RunStatus::Running, RunStatus::Waiting],
        skips_total: true,
        ..Filter::default()
    }
}

/// Starts a task that waits for the store's first mark, and then wakes runs until the node stops.
pub(crate) fn start_waking(services: &Arc<Services>, shards: &Arc<Shards>) {
    let mut marks = services.rewinds.changes();
    let (services, shards) = (Arc::downgrade(services), Arc::downgrade(shards));
    background(async move {
        drop(marks.wait_for(|marks| !marks.all().is_empty()).await);
        supervise("rewound runs", || async {
            let (mut changes, mut done) = (marks.clone(), HashSet::new());
            let mut known = Arc::<Rewinds>::default();
            while let Some((services, shards)) = services.upgrade().zip(shards.upgrade())
                && !services.is_stopping()
            {
                let marks = changes.borrow_and_update().clone();
                if std::mem::replace(&mut known, marks.clone()) != marks {
                    done.clear();
                }
                let waking = Waking { services, shards, marks };
                if let Err(error) = waking.wake_new(&mut done).await {
                    tracing::warn!(%error, "the runs of a rewound store were not woken, will be tried again");
                }
                _ = tokio::time::timeout(limits::HELD_SWEEP, changes.changed()).await;
            }
        })
        .await;
    });
}

struct Waking {
    services: Arc<Services>,
    shards: Arc<Shards>,
    marks: Arc<Rewinds>,
}

impl Waking {
    /// Wakes the runs of the owned shards that are not in `done`. That set has the shards, with their epochs, whose
    /// runs have all recorded the marks.
    async fn wake_new(self, done: &mut HashSet<Fence>) -> Result<(), Error> {
        let owned: HashSet<Fence> = HashSet::from_iter(self.services.fences());
        let Some(last) = self.marks.all().last().filter(|_| !owned.is_subset(done)) else {
            return Ok(());
        };
        fail_point("rewound runs");
        if done.is_empty() && last.cleared_at.is_none() {
            self.save_known().await?;
        }
        let stamp = Json::from_value(&serde_json::json!([last.at.0, last.cleared_at.is_some()]));
        let (store, key) = (self.services.store.as_ref(), |shard: ShardId| {
            format!("{WOKEN}{}", shard.0)
        });
        let query = RowQuery::page(tables::REWINDS, WOKEN, None, usize::MAX);
        let rows = store.rows(query).await?.into_iter();
        let woken = BTreeSet::from_iter(rows.filter(|row| row.value == stamp).map(|row| row.key));
        let mut shards = BTreeSet::from_iter(owned.difference(done).map(|fence| fence.shard));
        shards.retain(|shard| !woken.contains(&key(*shard)));
        let left = self.wake_shards(shards.clone()).await?;
        if left != shards {
            let rows = shards
                .difference(&left)
                .map(|shard| (key(*shard), Some(stamp.clone())))
                .collect();
            let write = RowWrite::new(Table::shared(tables::REWINDS), rows);
            crane_store::commit(store, Write::Rows(write)).await?;
        }
        *done = owned;
        done.retain(|fence| !left.contains(&fence.shard));
        Ok(())
    }

    /// Saves this node's key for links and its tool declarations. A node that kept running through the rewind still
    /// uses them, so the store must have them again.
    async fn save_known(&self) -> Result<(), Error> {
        let services = &self.services;
        services.links.save_key(services.store.as_ref()).await?;
        let records = services.tasks.lock().records();
        for record in records {
            catalog::merge(services, &record).await?;
        }
        Ok(())
    }

    /// Wakes the unfinished runs of these shards. Returns the shards in which some run was not reached.
    async fn wake_shards(&self, shards: BTreeSet<ShardId>) -> Result<BTreeSet<ShardId>, Error> {
        let mut left = BTreeSet::new();
        if shards.is_empty() {
            return Ok(left);
        }
        let mut pages =
            (self.services.store).list_of_shards(shards, open_runs(), limits::BULK_PAGE);
        while let Some(page) = pages.next().await {
            let mut page = page?;
            // Runs that wait for their first slot stay queued, and learn the marks when they start.
            page.retain(|(_, run)| run.status != RunStatus::Pending || run.rest() != Rest::Busy);
            let runs = Vec::from_iter(page.into_iter().map(|(run, _)| run));
            let each = stream::iter(runs).map(|run| async move { (run, self.wake(run).await) });
            let mut each = each.buffer_unordered(limits::BULK_PARALLEL);
            while let Some((run, is_done)) = each.next().await {
                left.extend((!is_done).then(|| run.shard()));
                // Reading a run from memory never yields, so let other tasks run.
                tokio::task::yield_now().await;
            }
        }
        Ok(left)
    }

    /// Returns whether the run has nothing more to record.
    async fn wake(&self, id: RunId) -> bool {
        if self.services.terms.open(id.shard()).is_none() {
            return false;
        }
        let lags = match self.services.load(id).await {
            Ok(run) => run.is_some_and(|run| run.lags_rewinds(&self.marks)),
            Err(error) => return ReadError::from(error).is_damage(),
        };
        !lags || matches!(self.shards.ask(id, Command::TimerFired).await, Ok(Ok(())))
    }
}
