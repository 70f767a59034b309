//! Answers the requests of other nodes, which arrive through the gateway. Nothing is passed on from
//! here: a node that does not own a run returns the owner.

use crane_cluster::gateway::Dispatch;
use crane_cluster::gateway::envelope::{self, Reply};
use crane_core::{NodeName, RunId, limits};
use futures_util::future::BoxFuture;

use crate::door::{Door, calls};
use crate::error::RouteError;
use crate::home_node::HomeNode;
use crate::protocol::{FindRequest, ListRequest, Request, Unanswered};
use crate::reports::Reports;
use crate::routing::Routing;
use crate::wire::{self, PeerRequest};

/// Answers the requests of other nodes. Clones share it.
#[derive(Clone, Debug)]
pub struct Dispatcher(Routing, Option<(Door, Reports)>);

impl Dispatcher {
    pub(crate) fn new(routing: Routing) -> Self {
        Self(routing, None)
    }

    /// The same, which also responds to the calls for workers and to requests for reports.
    pub(crate) fn with(self, door: Door, reports: Reports) -> Self {
        Self(self.0, Some((door, reports)))
    }
}

impl Dispatch for Dispatcher {
    fn dispatch(&self, message: envelope::Request) -> BoxFuture<'static, Reply> {
        match &self.1 {
            Some((door, _)) if calls::is_work(&message) => {
                let door = door.clone();
                return Box::pin(async move { door.respond(&message.body).await });
            }
            Some((_, reports)) if message.kind == wire::REPORT => {
                let reports = reports.clone();
                return Box::pin(async move { reports.respond(&message.body).await });
            }
            _ => {}
        }
        let routing = self.0.clone();
        Box::pin(async move {
            let asked = match wire::decode(&message) {
                Ok(asked) => asked,
                Err(error) => return Reply::NotUnderstood(error.to_string()),
            };
            if message.hops > limits::REDIRECTS {
                return Reply::NotUnderstood("it was sent on too often".to_owned());
            }
            match (asked, routing) {
                (PeerRequest::Run(run, request), routing) => about(&routing, run, &request).await,
                (PeerRequest::List(request), Routing::Homes(home)) => list(&home, &request).await,
                (PeerRequest::Find(run, request), Routing::Homes(home)) => {
                    find(&home, run, &request).await
                }
                (PeerRequest::Forget(node), Routing::Homes(home)) => forget(&home, node).await,
                (
                    PeerRequest::List(_) | PeerRequest::Find(..) | PeerRequest::Forget(_),
                    Routing::Owners(_),
                ) => Reply::NotUnderstood(
                    "this node has a common store with others, and was asked as if it had not"
                        .to_owned(),
                ),
            }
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

async fn list(home: &HomeNode, request: &ListRequest) -> Reply {
    match home.list_local(request).await {
        Ok(listed) => Reply::Done(wire::encode_listing(&listed)),
        Err(error) => failed(&error),
    }
}

async fn find(home: &HomeNode, run: RunId, request: &FindRequest) -> Reply {
    match home.find(run, request).await {
        Ok(found) => Reply::Done(wire::encode_found(&found)),
        Err(error) => failed(&error),
    }
}

async fn forget(home: &HomeNode, node: NodeName) -> Reply {
    match home.forget_member(node).await {
        Ok(_) => Reply::Done(Vec::new()),
        Err(error) => Reply::Failed(error.to_string()),
    }
}

/// The cause stays in this node's log.
fn failed(error: &RouteError) -> Reply {
    tracing::warn!(
        message = error.message,
        cause = error.cause,
        "another node was not answered"
    );
    Reply::Failed(error.message.clone())
}
