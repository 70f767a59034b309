//! Returns the summaries of runs, which have no payloads. A summary comes from the run's precomputed *digest* if the
//! store has one, and otherwise from the run's events.

use bytes::Bytes;
use crane_core::RunId;
use crane_core::run::view::{Criteria, Digest};

use super::{Router, run_of};
use crate::error::RouteError;
use crate::protocol::{ListedRun, Request};

impl Router {
    /// A run without payloads, as JSON text; `None` when there is no such run.
    ///
    /// # Errors
    /// As [`Router::load`].
    pub async fn summary(&self, id: RunId) -> Result<Option<Bytes>, RouteError> {
        match self.digested(id, &Criteria::default()).await {
            None => self.summarize(id).await,
            summary => Ok(summary),
        }
    }

    /// The summary of a listed run as JSON text; `None` when there is no such run. The list's entry tells whether it is
    /// worth looking for a digest.
    ///
    /// # Errors
    /// As [`Router::load`].
    pub async fn listed_summary(&self, run: &ListedRun) -> Result<Option<Bytes>, RouteError> {
        match run.may_have_digest() {
            true => self.summary(run.id).await,
            false => self.summarize(run.id).await,
        }
    }

    async fn summarize(&self, id: RunId) -> Result<Option<Bytes>, RouteError> {
        let response = Box::pin(self.routing.send(id, &Request::Summarize)).await?;
        Ok(run_of(id, response)?.map(|run| run.text))
    }

    /// The summary from the run's digest if the run matches `search`, and empty bytes if it does not; `None` if the run
    /// has no digest that can tell.
    pub(super) async fn digested(&self, id: RunId, search: &Criteria) -> Option<Bytes> {
        // Reading digests from memory never yields, and callers read thousands, so let other tasks run.
        tokio::task::consume_budget().await;
        let digest = self.runtime.digest(id).await?;
        if search.warnings.is_some() && digest.may_lack_warnings() {
            return None;
        }
        match digest.meets(search) {
            true => Some(digest.summary(self.routing.owner(id).as_str())?.into()),
            false => Some(Bytes::new()),
        }
    }
}

impl ListedRun {
    pub(super) fn may_have_digest(&self) -> bool {
        Digest::is_due(self.outline.status, self.outline.seq)
    }
}
