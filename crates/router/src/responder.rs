//! The trait through which routing carries out a request on this node. It exists so that routing can be tested without
//! actors.

use std::fmt;

use crane_core::{NodeName, RunId};
use crane_store::{Filter, Page};
use futures_util::future::BoxFuture;

use crate::error::RouteError;
use crate::protocol::{Request, Response, RunPage, Unanswered};

/// Answers requests about runs on this node.
pub(crate) trait Responder: fmt::Debug + Send + Sync + 'static {
    /// An id for a new run without a key.
    fn new_id(&self) -> RunId;

    /// Carries out a request about a run. The response names `node` as the run's owner.
    fn respond<'a>(
        &'a self,
        run: RunId,
        request: &'a Request,
        node: &'a NodeName,
    ) -> BoxFuture<'a, Result<Response, Unanswered>>;

    /// Lists runs of the store.
    fn list(&self, filter: Filter, page: Page) -> BoxFuture<'_, Result<RunPage, RouteError>>;
}
