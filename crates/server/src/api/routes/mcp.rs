//! `POST /mcp`: the MCP server. Its tools send requests to the other routes, each checked against the caller's role.
//!
//! The route is not in the OpenAPI document: the protocol describes itself.

use std::sync::Arc;

use axum::body::{Body, to_bytes};
use axum::extract::Request;
use axum::http::Method;
use axum::http::header::CONTENT_TYPE;
use axum::routing::{MethodRouter, post};
use axum::{Extension, Router};
use crane_api_types::BASE;
use crane_core::json::replace_lone_surrogates;
use crane_core::trace::TraceContext;
use crane_mcp::server::{self, ApiCall, ApiReply, CraneApi};
use futures_util::future::BoxFuture;
use tower::ServiceExt;

use crate::api::access::auth::OnBehalfOf;
use crate::api::http::body;
use crate::api::http::error::ApiError;
use crate::api::state::Api;
use crate::life::{Life, Phase};
use crate::token::Bound;
use crate::token::principal::Principal;

/// Where the server is.
pub(in crate::api) const ROUTE: &str = "/mcp";

/// The handler; `routes` is the rest of the API.
pub(in crate::api) fn handler(api: Api, routes: Router) -> MethodRouter<Api> {
    post(
        move |Extension(caller): Extension<Principal>, request: Request| async move {
            let (head, body) = request.into_parts();
            let body = body::collect(&head.headers, body, api.limits.request_bytes).await?;
            let mut body = Vec::from(body);
            replace_lone_surrogates(&mut body);
            let local = Arc::new(LocalApi {
                routes,
                caller,
                bound: head.extensions.get::<Bound>().cloned(),
                life: api.life.clone(),
                trace: crate::api::http::trace::caller_span(&head.headers),
            });
            Ok::<_, ApiError>(server::respond(local, Request::from_parts(head, body.into())).await)
        },
    )
}

struct LocalApi {
    routes: Router,
    caller: Principal,
    bound: Option<Bound>,
    life: Life,
    trace: Option<TraceContext>,
}

/// Whether a call reads a plan or a workflow that a bound caller may start. Those routes are closed to such a caller,
/// but the MCP server may use them, since it takes only the description and the parameters.
fn describes_start(call: &ApiCall, bound: &Bound) -> bool {
    let mut routes = ["/plans/", "/tools/"].into_iter();
    let name = routes.find_map(|route| call.path.strip_prefix(route));
    call.method == Method::GET && name.is_some_and(|name| bound.may_start(name))
}

impl CraneApi for LocalApi {
    fn send(&self, call: ApiCall) -> BoxFuture<'_, Result<ApiReply, String>> {
        Box::pin(async move {
            // This ends waits, which would otherwise keep their connections open during shutdown.
            if self.life.phase() == Phase::Closing {
                return Err("the node is stopping; try again".to_owned());
            }
            let bound = self.bound.clone();
            let bound = bound.filter(|bound| !describes_start(&call, bound));
            let mut request = Request::builder()
                .method(call.method)
                .uri(format!("{BASE}{}", call.path))
                .header(CONTENT_TYPE, body::JSON)
                .extension(OnBehalfOf(self.caller.clone(), bound));
            if let Some(trace) = self.trace {
                request = request.header("traceparent", trace.to_string());
            }
            if let Some(key) = call.key {
                request = request.header("idempotency-key", key);
            }
            let body = call
                .body
                .map_or_else(Body::empty, |body| body.to_string().into());
            let request = request
                .body(body)
                .map_err(|error| format!("invalid argument: {error}"))?;
            let Ok(response) = self.routes.clone().oneshot(request).await;
            let (head, body) = response.into_parts();
            let body = to_bytes(body, usize::MAX)
                .await
                .map_err(|error| error.to_string())?;
            Ok(ApiReply::from_parts(head, body.into()))
        })
    }
}
