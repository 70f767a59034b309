//! Views of one run, and searches over many.
//!
//! Stores do not know what is in a run, so a search lists runs by the other filters and reads them, newest first. That
//! needs no index, which every run would pay for. Its work is bounded, and it returns where it has stopped.

use std::pin::pin;

use bytes::Bytes;
use crane_core::event::WaitKind;
use crane_core::run::view::Search;
use crane_core::{RunId, RunStatus, limits};
use crane_store::{Filter, Page};
use futures_util::{StreamExt as _, stream};
use serde_json::Value;
use tokio::time::Instant;

use super::Router;
use crate::error::{ErrorKind, RouteError};
use crate::inspection::Inspection;
use crate::protocol::{Request, RunPage};
use crate::reports::Reports;

impl Router {
    /// What the nodes of the cluster know of themselves.
    pub fn reports(&self) -> Reports {
        Reports::new(self.runtime.clone(), self.routing.clone())
    }

    /// A view of a run, as JSON text.
    ///
    /// # Errors
    /// As [`Router::load`]; there is no such run or step.
    pub async fn inspect(&self, id: RunId, view: Inspection) -> Result<Bytes, RouteError> {
        self.change(id, Request::Inspect(Box::new(view))).await
    }

    /// The summary of a run if it matches. One that is removed or damaged does not.
    ///
    /// # Errors
    /// As [`Router::load`].
    pub async fn matching(&self, id: RunId, search: &Search) -> Result<Option<Bytes>, RouteError> {
        // Runs in memory are read without a pause, and callers read thousands.
        tokio::task::yield_now().await;
        match self.read_matching(id, search).await {
            Err(error) if matches!(error.kind, ErrorKind::NotFound | ErrorKind::Damaged) => {
                Ok(None)
            }
            read => read,
        }
    }

    async fn read_matching(&self, id: RunId, search: &Search) -> Result<Option<Bytes>, RouteError> {
        // The owner renders the summary of a run with tasks. A match comes from the store, whose reason may be old.
        let mut of_owner = None;
        if !search.waiting_for.is_empty() {
            of_owner = self.summary(id).await?;
            let kind = of_owner.as_deref().and_then(wait_kind);
            if kind.is_none_or(|kind| !search.waiting_for.contains(&kind)) {
                return Ok(None);
            }
        }
        let summary = self.inspect(id, Inspection::Match(search.clone())).await?;
        let is_excluded = |wanted: bool| wanted != has_unknown_outcomes(&summary);
        if summary.is_empty() || search.unknown_outcomes.is_some_and(is_excluded) {
            return Ok(None);
        }
        Ok(of_owner.or(Some(summary)))
    }

    /// A page of the runs that match. If not all runs were read, also the run behind which to continue; the total is a
    /// lower bound then.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn search(
        &self,
        filter: Filter,
        search: &Search,
        page: Page,
    ) -> Result<(RunPage, Option<RunId>), RouteError> {
        if *search == Search::default() {
            return Ok((self.list_as_shown(filter, page).await?, None));
        }
        let filter = narrowed(filter, search);
        let (mut found, next) = Box::pin(self.scan(&filter, search, page)).await?;
        if page.before.is_some() {
            // The total includes earlier pages.
            let (from_top, _) = Box::pin(self.scan(&filter, search, Page::new(0, 0))).await?;
            found.total = found.total.max(from_top.total);
        }
        Ok((found, next))
    }

    async fn scan(
        &self,
        filter: &Filter,
        search: &Search,
        page: Page,
    ) -> Result<(RunPage, Option<RunId>), RouteError> {
        let until = Instant::now() + limits::SEARCH_TIME;
        let mut batch = Page {
            before: page.before,
            ..Page::new(0, limits::SEARCH_BATCH)
        };
        let (mut found, mut read) = (RunPage::default(), 0);
        loop {
            let listed = self.list_as_shown(filter.clone(), batch).await?;
            let is_last = listed.runs.len() < batch.limit;
            let runs = stream::iter(listed.runs)
                .map(|run| async move { (self.matching(run.id, search).await, run) });
            let mut runs = pin!(runs.buffered(limits::PARALLEL_READS));
            while let Some((summary, run)) = runs.next().await {
                let id = run.id;
                batch.before = Some((run.outline.created_at, id));
                if summary?.is_some() {
                    found.total += 1;
                    if found.total > page.offset && found.runs.len() < page.limit {
                        found.runs.push(run);
                    }
                }
                read += 1;
                let (most, next) = match found.runs.len() == page.limit {
                    true => (limits::COUNTED_RUNS, found.runs.last().map(|run| run.id)),
                    false => (limits::SEARCHED_RUNS, Some(id)),
                };
                if read >= most || Instant::now() >= until {
                    return Ok((found, next));
                }
            }
            if is_last {
                return Ok((found, None));
            }
        }
    }
}

/// What a run waits for, according to the JSON of its summary.
pub(super) fn wait_kind(summary: &[u8]) -> Option<WaitKind> {
    let mut summary: Value = serde_json::from_slice(summary).ok()?;
    serde_json::from_value(summary.pointer_mut("/waiting_for/kind")?.take()).ok()
}

/// Whether a run has calls with an unknown outcome, according to the JSON of its summary.
fn has_unknown_outcomes(summary: &[u8]) -> bool {
    serde_json::from_slice::<Value>(summary)
        .is_ok_and(|summary| summary["unknown_outcome_count"].is_u64())
}

/// Limits a filter to the statuses that the search can find, since these have an index.
pub(super) fn narrowed(mut filter: Filter, search: &Search) -> Filter {
    if filter.statuses.is_empty() {
        if search.paused == Some(true) {
            filter.statuses = vec![RunStatus::Waiting];
        } else if search.waiting_for.contains(&WaitKind::Concurrency) {
            filter.statuses = vec![RunStatus::Pending, RunStatus::Running, RunStatus::Waiting];
        } else if search.retrying == Some(true) || !search.waiting_for.is_empty() {
            filter.statuses = vec![RunStatus::Running, RunStatus::Waiting];
        }
    }
    filter
}
