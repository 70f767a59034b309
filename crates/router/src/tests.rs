//! The router's logic with fakes, in paused time: what goes wrong on the way, and what a user sees of
//! it.

mod asking;
mod following;
mod node;
mod notifications;
mod relaying;
mod submitting;
pub(crate) mod world;

use std::sync::Arc;

use crane_actors::clock::Clock;
use crane_actors::{Options, Owning, Restore, Runtime, submit};
use crane_core::{Limits, RunId};
use crane_store::memory::MemoryStore;
use crane_tools::ToolsConfig;
use crane_tools::planner::RulesPlanner;

use crate::error::{ErrorKind, RouteError};
use crate::protocol::{RenderedRun, Response};
use crate::routing::Routing;
use crate::testing::Fault;

/// A runtime that keeps its runs in memory.
pub(crate) async fn runtime() -> Runtime {
    let options = Options {
        store: Arc::new(MemoryStore::new()),
        tools: crane_tools::standard(ToolsConfig::default()),
        secrets: Default::default(),
        models: Default::default(),
        spans: None,
        tenant_label: None,
        planner: Arc::new(RulesPlanner),
        limits: Limits::default(),
        clock: Clock::system(),
        owning: Owning::All,
        restore: Restore::None,
        shards: 2,
    };
    Runtime::start(options).await.unwrap()
}

/// A run message without a key.
fn request() -> submit::Request {
    submit::Request {
        prompt: Some("x".to_owned()),
        ..submit::Request::default()
    }
}

/// A run message with one.
fn keyed(key: &str) -> submit::Request {
    submit::Request {
        key: Some(key.to_owned()),
        ..request()
    }
}

#[track_caller]
fn rendered(response: Result<Response, RouteError>) -> RenderedRun {
    match response {
        Ok(Response::Run(rendered)) => rendered,
        other => panic!("{other:?}"),
    }
}

#[track_caller]
fn text(response: Result<Response, RouteError>) -> String {
    String::from_utf8(rendered(response).text.to_vec()).unwrap()
}

#[track_caller]
fn unavailable<T: std::fmt::Debug>(response: Result<T, RouteError>) -> String {
    let error = response.unwrap_err();
    assert_eq!(error.kind, ErrorKind::Unavailable, "{error:?}");
    assert!(error.retry_after.is_some());
    error.message
}

async fn submit(routing: &Routing, request: submit::Request) -> (RunId, RenderedRun) {
    let (run, response) = routing.submit(request.into()).await.unwrap();
    (run, rendered(Ok(response)))
}
