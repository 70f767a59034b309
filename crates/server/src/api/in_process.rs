//! The routes that the command line calls on a node in its own process.
//!
//! They are the handlers of the HTTP API without what protects a node from a network: there is no token, no time
//! limit and no limit to the size of a request. The caller can read the node's files, so an error includes its cause.

use std::io;

use axum::body::Body;
use axum::http::{Request, Response};
use axum::response::IntoResponse;
use axum::{Json, Router};
use bytes::Bytes;
use crane_api_types::ErrorType;
use crane_client::{BodyStream, Routes};
use crane_core::Limits;
use futures_util::future::BoxFuture;
use futures_util::{StreamExt, TryStreamExt};
use tower::ServiceExt;

use super::http::error::{ApiError, Failure};
use super::http::{fallback, routing};
use super::routes::{
    caps, cluster, erasure, evaluations, events, files, identity, language_models, plans, rewind,
    runs, schedules, stats, subscriptions, tenants, threads, tools, waits, work,
};
use super::state::{Api, Parts};
use crate::config::Config;
use crate::life::Life;
use crate::node::Node;
use crate::token::Caller;
use crate::token::principal::Principal;

/// The routes that commands need, for one caller.
#[derive(Debug)]
pub struct InProcess {
    routes: Router,
    caller: Principal,
}

impl InProcess {
    /// The routes of a node that was opened with this configuration.
    pub fn new(node: &Node, config: &Config, caller: Caller) -> Self {
        let api = Api::new(Parts {
            node: node.clone(),
            name: config.node.name.clone(),
            // The limit applies to each file that the command reads, and a request may hold several.
            limits: Limits {
                request_bytes: usize::MAX,
                ..config.limits.clone()
            },
            config: config.api.clone(),
            life: Life::default(),
        });
        let groups = [
            runs::routes(),
            events::routes(),
            waits::routes(),
            stats::routes(),
            files::routes(),
            plans::routes(),
            schedules::routes(),
            subscriptions::routes(),
            tenants::routes(),
            threads::routes(),
            erasure::routes(),
            evaluations::routes(),
            language_models::routes(),
            caps::routes(),
            tools::routes(),
            work::routes(),
            cluster::routes(),
            identity::routes(),
            rewind::routes(),
        ];
        let routes = groups
            .into_iter()
            .fold(routing::Routes::default(), routing::Routes::merge);
        let routes = routes
            .into_router()
            .fallback(fallback::not_found)
            .with_state(api);
        Self {
            routes,
            caller: caller.into(),
        }
    }

    fn handle(&self, mut request: Request<Body>) -> BoxFuture<'static, Response<BodyStream>> {
        request.extensions_mut().insert(self.caller.clone());
        let response = self.routes.clone().oneshot(request);
        Box::pin(async move {
            let Ok(response) = response.await;
            with_cause(response)
                .map(|body| body.into_data_stream().map_err(io::Error::other).boxed())
        })
    }
}

impl Routes for InProcess {
    fn call(&self, request: Request<Bytes>) -> BoxFuture<'static, Response<BodyStream>> {
        self.handle(request.map(Body::from))
    }

    fn call_streaming(
        &self,
        request: Request<BodyStream>,
    ) -> BoxFuture<'static, Response<BodyStream>> {
        self.handle(request.map(Body::from_stream))
    }
}

/// Replaces the message of a failure by its cause, which a server writes only to its log.
fn with_cause(response: Response<Body>) -> Response<Body> {
    let failure = response.extensions().get::<Failure>();
    let Some(cause) = failure.and_then(|failure| failure.cause.clone()) else {
        return response;
    };
    let error = ApiError::new(ErrorType::Internal, cause);
    (response.status(), Json(&*error)).into_response()
}
