//! The figures of a selection of runs. The store computes them; a search first finds the runs, within its bounds.

use crane_core::limits;
use crane_core::run::view::Search;
use crane_store::figures::{Figures, Query};
use crane_store::{Filter, Page};

use super::Router;
use crate::error::RouteError;

impl Router {
    /// The figures of the runs that match `query` and `search`, and whether the search has stopped before its end, so
    /// that they cover only the newest runs.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn figures(
        &self,
        mut query: Query,
        search: &Search,
    ) -> Result<(Figures, bool), RouteError> {
        let mut is_partial = false;
        if *search != Search::default() {
            let page = Page::new(0, limits::SEARCHED_RUNS);
            let (found, next) = self.search(query.filter.clone(), search, page).await?;
            is_partial = next.is_some();
            let oldest = found.runs.last().map(|run| run.outline.created_at);
            query.among = Some(found.runs.iter().map(|run| run.id).collect());
            // The search has applied the filter, with the statuses that readers see.
            query.filter = Filter {
                since: oldest.or(Some(self.runtime.now())),
                lineage: query.filter.lineage,
                ..Filter::default()
            };
        }
        Ok((self.runtime.stored_figures(query).await?, is_partial))
    }
}
