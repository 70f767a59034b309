//! Looks after the ended runs of this node's shards that have calls in doubt: it goes on with their look-ups, and with
//! their [kept undos](super::kept_undos) once those calls are settled.
//!
//! A run gets its first *visit* when it ends. The timetable is only in memory, so a new owner of a shard finds these runs
//! in the store's index of runs in doubt, and begins their schedules anew.

use std::collections::{BTreeSet, HashSet};
use std::ops::ControlFlow;
use std::sync::{Arc, Weak};
use std::time::Duration;

use crane_core::run::look_up_pause;
use crane_core::{RunId, RunStatus, limits};
use crane_store::{ClusterFeature, Error, Fence, Filter};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use tokio::sync::Semaphore;

use super::kept_undos;
use crate::mail::shards::Shards;
use crate::support::background::background;
use crate::support::error::{ChangeError, ReadError};
use crate::support::supervised::supervise;
use crate::support::visits::Visits;
use crate::triggers::services::Services;
use crate::workers::bodies::ReportedBodies;
use crate::workers::doubt_records::Informed;
use crate::workers::sweeper::Sweeper;

/// Starts the task that makes the visits until the node stops.
pub(crate) fn start_visiting(services: &Arc<Services>, shards: &Arc<Shards>) {
    let visitor = Visitor {
        visits: services.ended_doubts.clone(),
        services: Arc::downgrade(services),
        shards: Arc::downgrade(shards),
        places: Arc::new(Semaphore::new(limits::PARALLEL_LOOK_UPS)),
    };
    background(async move { supervise("ended doubts", || visitor.work()).await });
}

struct Visitor {
    visits: Arc<Visits>,
    services: Weak<Services>,
    shards: Weak<Shards>,
    places: Arc<Semaphore>,
}

impl Visitor {
    async fn work(&self) {
        let mut searched = HashSet::new();
        while let ControlFlow::Continue(pause) = self.begin_due(&mut searched).await {
            let changed = self.visits.changed.notified();
            match pause {
                Some(pause) => _ = tokio::time::timeout(pause, changed).await,
                None => changed.await,
            }
        }
    }

    /// Begins the visits that are due, unless the node is stopping. Returns the time until there is more to do, if any.
    async fn begin_due(&self, searched: &mut HashSet<Fence>) -> ControlFlow<(), Option<Duration>> {
        let node = self.services.upgrade().zip(self.shards.upgrade());
        let Some((services, shards)) = node.filter(|(services, _)| !services.is_stopping()) else {
            return ControlFlow::Break(());
        };
        let mut next_search = None;
        if let Err(error) = search_new_shards(&services, searched).await {
            tracing::warn!(%error, "the ended runs with calls in doubt were not listed, will be tried again");
            next_search = Some(limits::DOUBT_SEARCH_PAUSE);
        }
        while let Some((run, before)) = self.visits.take_due(services.clock.now()) {
            let place = self.places.clone().acquire_owned().await;
            let sweeper = Sweeper::new(&services, &shards);
            background(async move {
                Box::pin(visit(&sweeper, run, before)).await;
                drop(place);
            });
        }
        let next_visit = self.visits.next().map(|at| at.since(services.clock.now()));
        ControlFlow::Continue(next_visit.into_iter().chain(next_search).min())
    }
}

fn has_new_shards(services: &Services, searched: &HashSet<Fence>) -> bool {
    !services.fences().iter().all(|it| searched.contains(it))
}

/// Plans a visit for each recent run in doubt of the owned shards that are not in `searched`.
async fn search_new_shards(
    services: &Services,
    searched: &mut HashSet<Fence>,
) -> Result<(), Error> {
    if !has_new_shards(services, searched) {
        return Ok(());
    }
    let owned = HashSet::from_iter(services.fences());
    let shards = BTreeSet::from_iter(owned.difference(searched).map(|fence| fence.shard));
    let filter = Filter {
        statuses: vec![
            RunStatus::Completed,
            RunStatus::Failed,
            RunStatus::Cancelled,
        ],
        in_doubt: true,
        ..Filter::default()
    };
    let mut pages = (services.store).list_of_shards(shards, filter, limits::BULK_PAGE);
    while let Some(page) = pages.try_next().await? {
        let now = services.clock.now();
        for (run, summary) in page {
            if (summary.completed_at).is_some_and(|at| now.since(at) <= limits::LOOK_UP_PERIOD) {
                // The workers need a moment to connect.
                services
                    .ended_doubts
                    .plan(run, now.after(limits::HELD_SWEEP), 0);
            }
        }
    }
    *searched = owned;
    // The first run that ends in doubt must find the answer known.
    services.may_use(ClusterFeature::Drops).await;
    Ok(())
}

/// Visits a run, and plans its next visit if it needs one.
async fn visit(sweeper: &Sweeper, id: RunId, before: u32) {
    let services = &sweeper.services;
    let age = match Box::pin(look_after(sweeper, id)).await {
        Ok(age) => age,
        Err(ChangeError::NotFound(_) | ChangeError::Elsewhere(_)) => None,
        Err(ChangeError::Read(error)) if error.is_damage() => None,
        Err(error) => {
            tracing::warn!(run_id = %id, %error, "the calls in doubt of an ended run were not looked after, will be tried again");
            Some(Duration::ZERO)
        }
    };
    let visits = before.saturating_add(1);
    if let Some(pause) = age.and_then(|age| look_up_pause(visits, age)) {
        let at = services.clock.now().after(pause);
        services.ended_doubts.plan(id, at, visits);
    }
}

/// Makes the look-ups of a run, and lets kept undos go on. Returns the age of its youngest call that is to be looked up
/// again.
async fn look_after(sweeper: &Sweeper, id: RunId) -> Result<Option<Duration>, ChangeError> {
    let services = &sweeper.services;
    if services.is_stopping() || services.terms.open(id.shard()).is_none() {
        return Ok(None);
    }
    // Reading a run from memory never yields, so let other tasks run.
    tokio::task::yield_now().await;
    let run = services.load(id).await.map_err(ReadError::from)?;
    let Some(run) = run.filter(|run| run.status().is_ended()) else {
        return Ok(None);
    };
    if !run.may_have_work_after_end() {
        // The index also has the ordinary runs of releases that did not keep it. The next search need not find them.
        if !run.may_need_check() {
            let marked = services.store.mark_certain(vec![(id, run.seq)]).await;
            marked.map_err(ReadError::from)?;
        }
        return Ok(None);
    }
    let mut run = Informed::of(services, run).await?.run;
    run.watch_bodies(|| ReportedBodies::of(services));
    let calls = run.outliving_look_ups(services.clock.now());
    let youngest = calls.iter().map(|(_, age)| *age).min();
    let run = &run;
    let looks = stream::iter(calls)
        .map(|(step, _)| async move { sweeper.look_up_late(run, step, None).await.map(drop) });
    let looks = looks.buffer_unordered(limits::PARALLEL_LOOK_UPS);
    looks.try_collect::<()>().await?;
    kept_undos::resume(services, id).await?;
    Ok(youngest)
}
