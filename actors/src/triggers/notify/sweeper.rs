//! The background task that recovers undelivered notifications. It finds the outbox rows (*marks*) that a crash, a
//! takeover or a refused delivery left behind, creates their *deliveries* (the runs that send the notifications), and
//! deletes the rows. While there are no such rows, it sleeps without a timer. A *term* is this node's ownership of a
//! shard in one epoch.

use std::sync::Arc;

use crane_core::run::view::OpenQuestions;
use crane_core::{Record, limits};
use crane_store::tables::OUTBOX;
use crane_store::{RowQuery, codec};
use futures_util::{StreamExt as _, stream};

use super::mark::{Fate, Mark};
use super::outbox::Outbox;
use crate::support::error::ReadError;
use crate::support::supervised::{fail_point, supervised};
use crate::support::term::ShardTerm;
use crate::triggers::services::Services;

/// Sweeps whenever there may be something to find, for as long as the node lives.
pub(crate) fn start_sweeping(services: &Arc<Services>) {
    let leftovers = services.notifier.leftovers.clone();
    let changes = services.notifier.subscriptions.changes();
    let services = Arc::downgrade(services);
    supervised("notification sweeper", move || {
        let (services, leftovers, mut changes) =
            (services.clone(), leftovers.clone(), changes.clone());
        async move {
            let mut pause = limits::MARK_PAUSE;
            loop {
                let is_clean = match services.upgrade().filter(|node| !node.is_stopping()) {
                    Some(services) => sweep(&services).await,
                    None => return,
                };
                if is_clean {
                    pause = limits::MARK_PAUSE;
                    tokio::select! {
                        () = leftovers.notified() => {}
                        changed = changes.changed() => if changed.is_err() { return },
                    }
                } else {
                    // Only the minimum pause is unconditional, so that a takeover need not wait for a long backoff.
                    tokio::time::sleep(limits::MARK_PAUSE).await;
                    let rest = pause.saturating_sub(limits::MARK_PAUSE);
                    let _ = tokio::time::timeout(rest, leftovers.notified()).await;
                    pause = (2 * pause).min(limits::MARK_PAUSE_MAX);
                }
            }
        }
    });
}

/// Looks at all marks of this node's shards once. Returns whether none is left that needs another look.
async fn sweep(services: &Arc<Services>) -> bool {
    // Until the node has connected its port for reaching runs, no delivery can be created. Connecting the port wakes
    // the sweeper again.
    if services.notifier.subscriptions.is_empty() || services.runs().is_none() {
        return true;
    }
    sweep_pages(services).await.unwrap_or_else(|error| {
        if !services.is_stopping() {
            tracing::warn!(%error, "pending notifications cannot be read, will be tried again");
        }
        false
    })
}

async fn sweep_pages(services: &Arc<Services>) -> Result<bool, ReadError> {
    let shards = Vec::from_iter(services.terms.all().iter().map(|term| term.shard()));
    let mut query = RowQuery {
        limit: limits::MARK_PAGE,
        ..RowQuery::of(shards, OUTBOX)
    };
    let mut is_clean = true;
    loop {
        let rows = services.store.rows(query.clone()).await?;
        let Some(last) = rows.last() else {
            return Ok(is_clean);
        };
        fail_point("notification sweeper");
        query.after = Some((last.shard, last.key.clone()));
        let marks: Vec<Mark> = {
            let handed = services.notifier.handed();
            let free = rows.iter().filter(|row| !handed.contains(&row.key));
            free.filter_map(|row| serde_json::from_str(row.value.as_str()).ok())
                .collect()
        };
        // The node that wrote a mark may have known a subscription that this one has not read yet.
        services.notifier.subscriptions.refresh().await?;
        let resolved = stream::iter(marks).map(|mark| resolve(services.clone(), mark));
        let resolved = resolved.buffer_unordered(limits::PARALLEL_HANDOVERS);
        is_clean &= !resolved.collect::<Vec<bool>>().await.contains(&false);
        if rows.len() < limits::MARK_PAGE {
            return Ok(is_clean);
        }
    }
}

/// Returns whether this node has nothing more to do for the mark.
async fn resolve(services: Arc<Services>, mark: Mark) -> bool {
    let Some(term) = services.terms.open(mark.run.shard()) else {
        return true;
    };
    let resolved = try_resolve(&services, &term, mark).await;
    resolved.unwrap_or_else(|error| {
        tracing::warn!(run_id = %mark.run, %error, "the notifications of a run cannot be read");
        error.is_damage()
    })
}

async fn try_resolve(services: &Services, term: &ShardTerm, mark: Mark) -> Result<bool, ReadError> {
    let store = services.store.as_ref();
    let journal: Vec<Record> = match store.load(mark.run).await? {
        Some(image) => codec::decode(&image.events)?,
        None => Vec::new(),
    };
    let outbox = match mark.fate(&journal, term.epoch()) {
        Fate::Open => return Ok(services.clock.now().since(mark.at) > limits::MARK_DOUBT),
        Fate::Lost => None,
        Fate::Appended(earlier, turn) => {
            let before = match earlier.is_empty() {
                true => OpenQuestions::default(),
                false => OpenQuestions::of(&services.fold_records(mark.run, earlier)?),
            };
            let run = services.fold_records(mark.run, &journal[..earlier.len() + turn.len()])?;
            Outbox::of(services, before, (&run, turn), term.epoch())
        }
    };
    drop(journal);
    if let Some(outbox) = outbox
        && !outbox.hand_over(services).await
    {
        return Ok(false);
    }
    mark.delete(store, term).await?;
    Ok(true)
}
