//! Tells this node's *held* runs which code versions the workers serve, so that they can continue on another version. A
//! run is held when its workflow's code no longer makes the calls that the run has recorded. Such runs are not in
//! memory, so they are listed from the store. The `rosters` track which workers serve each workflow, and have *news*
//! when a version has appeared that the held runs were not told of.

use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;

use crane_core::event::WaitKind;
use crane_core::run::Command;
use crane_core::run::view::Lineage;
use crane_core::workflow::ServedVersion;
use crane_core::{RunId, ShardId, limits};
use crane_store::{Fence, Filter};
use futures_util::{StreamExt, stream};

use super::sweeper::Sweeper;
use crate::mail::shards::until_answered;
use crate::support::background::background;
use crate::support::error::ChangeError;
use crate::support::supervised::{fail_point, supervise};

impl Sweeper {
    /// Starts the task that offers the versions to held runs whenever a version appears, and whenever the node gets a
    /// shard.
    pub(super) fn start_offering(&self) {
        let appeared = self.services.tasks.lock().rosters.appeared.clone();
        let (services, shards) = (Arc::downgrade(&self.services), Arc::downgrade(&self.shards));
        background(async move {
            appeared.notified().await;
            supervise("held runs", || async {
                let mut done = HashSet::new();
                while let Some((services, shards)) = services.upgrade().zip(shards.upgrade())
                    && !services.is_stopping()
                {
                    Self { services, shards }.offer_to_new(&mut done).await;
                    _ = tokio::time::timeout(limits::HELD_SWEEP, appeared.notified()).await;
                }
            })
            .await;
        });
    }

    /// Offers the current versions to the held runs that have not seen them. `done` lists the shards, each with its
    /// epoch, whose held runs have all got the offer.
    async fn offer_to_new(&self, done: &mut HashSet<Fence>) {
        let owned = HashSet::from_iter(self.services.fences());
        let served = {
            let rosters = &mut self.services.tasks.lock().rosters;
            if rosters.take_news() {
                done.clear();
            }
            if owned.is_subset(done) {
                return;
            }
            rosters.forget_gone();
            rosters.served()
        };
        fail_point("held runs");
        let shards = owned.difference(done).map(|fence| fence.shard).collect();
        if served.is_empty() || self.offer_to_held(shards, &served).await {
            *done = owned;
        }
    }

    /// Returns whether all held runs of these shards have got the offer.
    async fn offer_to_held(
        &self,
        shards: BTreeSet<ShardId>,
        served: &Arc<[ServedVersion]>,
    ) -> bool {
        let filter = Filter {
            waits: vec![WaitKind::Diverged],
            lineage: Lineage::Any,
            ..Filter::default()
        };
        let store = &self.services.store;
        let mut pages = store.list_of_shards(shards, filter, limits::BULK_PAGE);
        let mut is_done = true;
        while let Some(page) = pages.next().await {
            let Ok(held) = page else { return false };
            let runs = Vec::from_iter(held.into_iter().map(|(run, _)| run));
            let offers = stream::iter(runs).map(|run| self.offer_versions(run, served.clone()));
            let mut offers = offers.buffer_unordered(limits::BULK_PARALLEL);
            while let Some(is_taken) = offers.next().await {
                is_done &= is_taken;
            }
        }
        is_done
    }

    /// Returns whether the run has decided on these versions, or is gone.
    pub(super) async fn offer_versions(&self, run: RunId, served: Arc<[ServedVersion]>) -> bool {
        let offer = || async {
            let verdict = self
                .shards
                .ask(run, Command::VersionsServed(served.clone()));
            verdict.await.ok().transpose()
        };
        matches!(
            until_answered(ChangeError::Lost(run), offer).await,
            Ok(()) | Err(ChangeError::NotFound(_) | ChangeError::Rejected(_))
        )
    }
}
