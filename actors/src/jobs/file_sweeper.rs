//! Applies retention to files, at the start of a node and then every hour while there may be any.
//!
//! The store spreads its files over numbered tables. The nodes of a cluster share the work: each sweeps the tables that
//! have the same numbers as its shards.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};

use crane_core::file::{FileId, files_in};
use crane_core::{ShardId, Timestamp, limits};
use crane_store::files::{Survey, SweepTimes, TABLES};
use crane_store::tables::PLANS;
use crane_store::{RowQuery, RunStore};
use tokio::sync::watch;

use crate::support::error::ReadError;
use crate::support::supervised::{fail_point, supervised};
use crate::tools::services::Services;
use crate::triggers::stored_plans;

/// Sweeps for as long as the node lives. Call it before the first upload.
pub(crate) fn start_sweeping(services: &Arc<Services>) {
    let alone_since = services.lease.is_none().then(|| services.clock.now());
    let (services, uploads) = (Arc::downgrade(services), services.uploads.subscribe());
    supervised("file sweeper", move || {
        keep_sweeping(services.clone(), uploads.clone(), alone_since)
    });
}

async fn keep_sweeping(
    services: Weak<Services>,
    mut uploads: watch::Receiver<()>,
    mut alone_since: Option<Timestamp>,
) {
    let is_alone = alone_since.is_some();
    if !is_alone {
        tokio::time::sleep(limits::FIRST_FILE_SWEEP).await;
    }
    while let Some(services) = services.upgrade().filter(|node| !node.is_stopping()) {
        let mut times = SweepTimes::at(services.clock.now());
        // On a single node, every unfinished upload from before its start is abandoned.
        times.abandoned_before = alone_since.take().unwrap_or(times.abandoned_before);
        fail_point("file sweeper");
        let swept = sweep(&services, times).await;
        match &swept {
            Ok(None | Some(0)) => {}
            Ok(Some(files)) => tracing::info!(files, "retention removed files"),
            Err(_) if services.is_stopping() => {}
            Err(error) => tracing::warn!(%error, "retention of files waits for its next turn"),
        }
        drop(services);
        // A single node gets files only through its own uploads, so it needs no timer until the next one.
        if is_alone && matches!(swept, Ok(None)) && uploads.changed().await.is_err() {
            return;
        }
        tokio::time::sleep(limits::FILE_SWEEP).await;
    }
}

/// One sweep; returns how many files it has removed, or `None` if there were none to look at.
pub(crate) async fn sweep(
    services: &Services,
    times: SweepTimes,
) -> Result<Option<usize>, ReadError> {
    if services.clock.is_in_doubt() {
        return Ok(Some(0));
    }
    let store = services.store.as_ref();
    let (mut in_plans, mut removed) = (None, 0);
    for number in 0..TABLES {
        if services.is_elsewhere(ShardId(number)) {
            continue;
        }
        let survey = Survey::of(store, number).await?;
        if survey.is_empty() {
            continue;
        }
        let kept = match in_plans.take() {
            Some(kept) => kept,
            None => files_of_plans(store).await?,
        };
        removed += survey.sweep(store, times, &kept).await?;
        in_plans = Some(kept);
    }
    store.files().release_chunks(None).await?;
    Ok(in_plans.map(|_| removed))
}

/// The files that stored plans and schedules name, for runs that are still to come.
pub(crate) async fn files_of_plans(store: &dyn RunStore) -> Result<BTreeSet<FileId>, ReadError> {
    let mut files = BTreeSet::new();
    for head in stored_plans::list(store, None, usize::MAX).await? {
        if let Some(plan) = stored_plans::load(store, &head.name).await? {
            files.extend(files_in(plan.text.as_str()));
        }
    }
    // The schedule of a workflow is in no plan.
    let mut after: Option<String> = None;
    loop {
        let page = RowQuery::page(PLANS, "", after.as_deref(), limits::SWEPT_FILES);
        let mut rows = store.rows(page).await?;
        files.extend(rows.iter().flat_map(|row| files_in(row.value.as_str())));
        match rows.pop() {
            Some(last) => after = Some(last.key),
            None => return Ok(files),
        }
    }
}
