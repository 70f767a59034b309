//! Dispatches the requests of other nodes by their kind. Messages about shard ownership and the order to drain are
//! handled here, and the rest is passed on.

use std::sync::Arc;

use crane_cluster::gateway::Dispatch;
use crane_cluster::gateway::envelope::{Reply, Request};
use crane_cluster::ownership::messages::{KIND, Message};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use super::link::Link;
use crate::life::{Life, Phase};

/// The message kind of the order to drain.
pub(super) const DRAIN: u16 = 2;
/// Message kinds from this number on do not belong to the cluster itself.
const FIRST_FREE_KIND: u16 = 16;

/// Handles the cluster's own requests, and passes all others to `rest`.
pub(super) struct Switch {
    pub(super) link: Arc<Link>,
    pub(super) life: Life,
    pub(super) rest: Arc<dyn Dispatch>,
}

impl Dispatch for Switch {
    fn dispatch(&self, request: Request) -> BoxFuture<'static, Reply> {
        let reply = match request.kind {
            KIND => match Message::decode(&request.body) {
                Ok(message) => {
                    self.link.send(message.event());
                    Reply::Done(Vec::new())
                }
                Err(error) => Reply::NotUnderstood(error.to_string()),
            },
            DRAIN => {
                tracing::warn!("another node has passed on the order to drain");
                self.life.advance(Phase::Leaving);
                Reply::Done(Vec::new())
            }
            kind if kind < FIRST_FREE_KIND => unknown(kind),
            _ => return self.rest.dispatch(request),
        };
        std::future::ready(reply).boxed()
    }
}

fn unknown(kind: u16) -> Reply {
    Reply::NotUnderstood(format!("unknown request: kind {kind}"))
}
