//! Reads of a run with tasks of workers. The journal has only the first reason for which a task waits, and only the owner
//! knows the current one, so other nodes ask it. They ask once and briefly: the stored run is a valid response, too.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crane_core::{NodeName, RunId, limits};
use tokio::time::{Instant, timeout};

use super::Routing;
use crate::attempts::{RetryBudget, Undelivered};
use crate::cluster_view::Place;
use crate::inspection::Inspection;
use crate::protocol::{Request, Response};

/// The nodes that have not responded in time, each with the time from which reads ask it again.
#[derive(Debug, Default)]
pub(super) struct SilentOwners(Mutex<HashMap<NodeName, Instant>>);

impl SilentOwners {
    fn add(&self, node: NodeName) {
        let until = Instant::now() + limits::OWNER_VIEW_PAUSE;
        self.lock().insert(node, until);
    }

    fn contains(&self, node: &NodeName) -> bool {
        let (mut nodes, now) = (self.lock(), Instant::now());
        nodes.retain(|_, until| *until > now);
        nodes.contains_key(node)
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<NodeName, Instant>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Whether the owner's response to a read may differ from the one that was made from the store.
pub(super) fn may_differ(request: &Request, stored: &Response) -> bool {
    let shows_steps = match request {
        Request::Inspect(view) => !matches!(**view, Inspection::Events(_) | Inspection::Match(_)),
        Request::Load(_) | Request::Summarize | Request::Steps(_) => true,
        _ => false,
    };
    shows_steps && matches!(stored, Response::Run(rendered) if rendered.has_tasks)
}

impl Routing {
    /// The owner's response to a read; `None` if this node is the owner, or the owner does not return the run in time.
    pub(super) async fn owner_view(&self, run: RunId, request: &Request) -> Option<Response> {
        let Place::Remote { node, .. } = self.cluster().place(run.shard()) else {
            return None;
        };
        if self.silent.contains(&node) {
            return None;
        }
        let budget = RetryBudget {
            pauses: Duration::ZERO,
            all: limits::OWNER_VIEW_WAIT,
            call: limits::OWNER_VIEW_WAIT,
            ..RetryBudget::of_poll()
        };
        match timeout(limits::OWNER_VIEW_WAIT, self.forward(run, request, budget)).await {
            Ok(Ok(delivered)) => {
                Some(delivered.response).filter(|response| matches!(response, Response::Run(_)))
            }
            Ok(Err(Undelivered::Unknown)) | Err(_) => {
                self.silent.add(node);
                None
            }
            Ok(Err(_)) => None,
        }
    }
}
