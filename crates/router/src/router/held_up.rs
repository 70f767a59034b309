//! Corrects lists that filter by `running` or `waiting`, so that they agree with the status that readers see.
//!
//! A run whose calls all wait for workers is `waiting`, but for the first seconds only its node knows that: in the
//! store it is `running`. A list of just one of these two statuses moves such runs to where they belong.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use crane_core::{RunStatus, limits};
use crane_store::{Filter, Page};

use super::Router;
use crate::error::RouteError;
use crate::protocol::{ListedRun, RunPage};

impl Router {
    pub(super) async fn list_as_shown(
        &self,
        filter: Filter,
        page: Page,
    ) -> Result<RunPage, RouteError> {
        let moved = match page.offset <= limits::HELD_UP_RUNS {
            true => Box::pin(self.misplaced(&filter)).await?,
            false => Vec::new(),
        };
        if moved.is_empty() {
            return self.list(filter, page).await;
        }
        let wants_waiting = filter.statuses.contains(&RunStatus::Waiting);
        let from_top = Page {
            offset: 0,
            limit: page.offset + page.limit + moved.len(),
            ..page
        };
        let mut listed = self.list(filter, from_top).await?;
        let ids: BTreeSet<_> = moved.iter().map(|run| run.id).collect();
        listed.runs.retain(|run| !ids.contains(&run.id));
        if wants_waiting {
            let position = |run: &ListedRun| (run.outline.created_at, run.id);
            let follows = |run: &ListedRun| page.before.is_none_or(|before| position(run) < before);
            listed.total += moved.len();
            listed.runs.extend(moved.into_iter().filter(follows));
            listed.runs.sort_by_key(|run| Reverse(position(run)));
        } else {
            listed.total = listed.total.saturating_sub(moved.len());
        }
        listed.runs = listed
            .runs
            .into_iter()
            .skip(page.offset)
            .take(page.limit)
            .collect();
        Ok(listed)
    }

    /// The runs that the store still has as `running` although they are waiting, if the filter selects only one of
    /// these two statuses.
    async fn misplaced(&self, filter: &Filter) -> Result<Vec<ListedRun>, RouteError> {
        let wants = |status| filter.statuses.contains(&status);
        if wants(RunStatus::Running) == wants(RunStatus::Waiting) {
            return Ok(Vec::new());
        }
        let held_up = self.reports().held_up().await;
        if held_up.is_empty() {
            return Ok(Vec::new());
        }
        let running = Filter {
            statuses: vec![RunStatus::Running],
            skips_total: true,
            ..filter.clone()
        };
        let mut runs = self
            .list(running, Page::new(0, limits::HELD_UP_RUNS))
            .await?
            .runs;
        runs.retain(|run| held_up.contains(&run.id));
        Ok(runs)
    }
}
