//! Answers the requests of other nodes, which arrive through the gateway. A node that does not own a run returns the
//! owner; it passes a request on only when it is asked to relay it.
//!
//! Besides requests about runs, it dispatches those for workers and the model proxy (`WorkerFrontend`), for
//! cluster-wide limits (*caps*), and for a node's own statistics and logs (`Reports`).

use crane_cluster::gateway::Dispatch;
use crane_cluster::gateway::envelope::{self, Reply};
use crane_core::{RunId, limits};
use futures_util::future::BoxFuture;

use crate::frontend::{WorkerFrontend, calls};
use crate::protocol::{Request, Unanswered};
use crate::reports::Reports;
use crate::routing::Routing;
use crate::{relay, wire};

/// Answers the requests of other nodes. Clones share it.
#[derive(Clone, Debug)]
pub struct Dispatcher(Routing, Option<(WorkerFrontend, Reports)>);

impl Dispatcher {
    pub(crate) fn new(routing: Routing) -> Self {
        Self(routing, None)
    }

    /// Makes the dispatcher also answer the calls for workers and the requests for reports.
    pub(crate) fn with(self, frontend: WorkerFrontend, reports: Reports) -> Self {
        Self(self.0, Some((frontend, reports)))
    }
}

impl Dispatch for Dispatcher {
    fn dispatch(&self, message: envelope::Request) -> BoxFuture<'static, Reply> {
        match &self.1 {
            Some((frontend, _)) if calls::is_work(&message) => {
                let frontend = frontend.clone();
                return Box::pin(async move { frontend.respond(&message.body).await });
            }
            Some((frontend, _)) if message.kind == wire::PROXY => {
                let frontend = frontend.clone();
                return Box::pin(async move { frontend.respond_to_proxy(message.body).await });
            }
            Some((_, reports)) if message.kind == wire::CAPS => {
                let link = reports.caps();
                return Box::pin(async move { link.respond(&message).await });
            }
            Some((_, reports)) if message.kind == wire::REPORT => {
                let reports = reports.clone();
                return Box::pin(async move { reports.respond(&message.body).await });
            }
            _ => {}
        }
        let routing = self.0.clone();
        if wire::relayed::is_relay(message.kind) {
            return Box::pin(async move { relay::respond(&**routing.cluster(), &message).await });
        }
        Box::pin(async move {
            let (run, request) = match wire::decode(&message) {
                Ok(asked) => asked,
                Err(error) => return Reply::NotUnderstood(error.to_string()),
            };
            if message.hops > limits::REDIRECTS {
                return Reply::NotUnderstood("it was sent on too often".to_owned());
            }
            about(&routing, run, &request).await
        })
    }
}

async fn about(routing: &Routing, run: RunId, request: &Request) -> Reply {
    match routing.respond_to_peer(run, request).await {
        Ok(response) => Reply::Done(wire::encode_response(&response)),
        Err(Unanswered::NotOwner) => {
            let (owner, epoch) = routing.cluster().owner(run.shard());
            Reply::NotOwner { owner, epoch }
        }
        Err(Unanswered::Unknown) => {
            Reply::Failed("the run's actor did not answer; it may have been done or not".to_owned())
        }
    }
}
