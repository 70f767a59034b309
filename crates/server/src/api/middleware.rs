//! The middleware around every request: request id, access control, connection limits (*room*), parameter checks, time
//! limit and metrics. It is a single layer, since each layer is cloned and boxed for every request. A *guest* is a
//! request of an outside caller, for which only a part of the connections is available.
//!
//! ```text
//!   request ──> id ──> access (auth.rs) ──> room (room.rs) ──> known parameters (query.rs) ──> handler, in time
//!   response <── id, metrics (measure.rs), a log line if it failed <───────────────────────────┘  a panic is a 500
//! ```
//!
//! Access comes before everything else that depends on the route, so that a client without a token
//! cannot learn which routes there are.
//!
//! Access is decided at once for most requests. Two kinds may have to wait, and only they pay for a boxed future: one
//! with a JWT that is new to the node, and one of a caller who is bound to a tenant (bound.rs).

#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::convert::Infallible;
use std::future::{Ready, ready};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready as poll_ready};
use std::time::Duration;

use axum::body::HttpBody as _;
use axum::extract::{MatchedPath, Request};
use axum::http::request::Parts;
use axum::http::{HeaderValue, Method, header};
use axum::response::{IntoResponse, Response};
use crane_actors::{Runtime, passes};
use crane_api_types::ErrorType;
use crane_core::limits;
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Either};
use pin_project_lite::pin_project;
use tokio::time::{Instant, timeout};
use tower::{Layer, Service};
use utoipa::openapi::OpenApi;

use super::access::any_origin::AnyOrigin;
use super::access::auth::{self, Access, Checked};
use super::access::bound::{self, Passed};
use super::access::expiry;
use super::access::issuers::Expiry;
use super::access::roles;
use super::access::room::{self, Counted};
use super::http::error::{ApiError, Failure};
use super::http::measure::{self, RouteMetrics};
use super::http::memory;
use super::http::outgoing;
use super::http::query::Parameters;
use super::http::request_id;
use super::http::time_limit::{InTime, too_late};
use super::routes::files;
use super::routes::follow_links;
use super::routes::hooks;
use super::routes::links;
use super::routes::proxy;
use super::state::Api;
use crate::config::ApiConfig;
use crate::server::places::Guest;

/// Marks a response whose status is what was asked for, such as that the node is not ready: the
/// request has not failed, however often a probe sends it.
#[derive(Clone, Copy, Debug)]
pub(super) struct NotAFailure;

/// The layer around all routes.
#[derive(Clone, Debug)]
pub(super) struct Middleware(Arc<Rules>);

#[derive(Debug)]
struct Rules {
    access: Access,
    /// By path as it is in the OpenAPI document, such as `/api/v1/runs/{id}`.
    routes: HashMap<String, Arc<Route>>,
    /// For requests that match no route.
    unmatched: Arc<Route>,
    /// How long a request may take until its response begins.
    allowed: Duration,
    /// So many bytes of a small body add a second to that.
    body_rate: u64,
    /// Tests of the layer alone have none.
    api: Option<Api>,
}

#[derive(Debug)]
struct Route {
    path: String,
    metrics: RouteMetrics,
    parameters: Parameters,
    /// Whether its requests are guests of the listener, whoever sends them.
    is_public: bool,
}

impl Route {
    /// The response to a request that does not reach its handler.
    fn refuse(&self, refusal: ApiError) -> Response {
        // After any status but 200, a browser never reconnects to the event stream of a follow link. So it gets an
        // empty stream instead of a 429.
        match self.path == follow_links::ROUTE && refusal.error_type == ErrorType::TooManyRequests {
            true => follow_links::put_off(&refusal),
            false => refusal.into_response(),
        }
    }
}

impl Middleware {
    /// Builds the middleware from the configuration, for the routes of the OpenAPI document.
    pub(super) fn new(config: &ApiConfig, document: &OpenApi, api: Option<Api>) -> Self {
        measure::describe();
        let routes = document.paths.paths.iter().map(|(path, item)| {
            let route = Route {
                path: path.clone(),
                metrics: RouteMetrics::of(path, item),
                parameters: match path.as_str() {
                    // Mail services, chats and the senders of webhooks add parameters of their own.
                    links::ROUTE | follow_links::ROUTE | hooks::ROUTE => Parameters::default(),
                    // The clients of model providers add parameters too. The proxy drops those that it does not know.
                    proxy::DOCUMENTED => Parameters::default(),
                    _ => Parameters::of(item),
                },
                // The model proxy needs no token either, but its callers are workers, so they do not count as guests.
                is_public: roles::is_public(path) && path != proxy::DOCUMENTED,
            };
            let matched = match path.as_str() {
                proxy::DOCUMENTED => proxy::ROUTE,
                other => other,
            };
            (matched.to_owned(), Arc::new(route))
        });
        Self(Arc::new(Rules {
            access: Access::new(config),
            routes: routes.collect(),
            unmatched: Arc::new(Route {
                path: String::new(),
                metrics: RouteMetrics::unmatched(),
                parameters: Parameters::default(),
                is_public: false,
            }),
            allowed: config.request_timeout,
            body_rate: config.body_rate.max(1),
            api,
        }))
    }
}

impl Rules {
    fn route(&self, request: &Request) -> Arc<Route> {
        let path = request.extensions().get::<MatchedPath>();
        let route = path.and_then(|path| self.routes.get(path.as_str()));
        Arc::clone(route.unwrap_or(&self.unmatched))
    }

    /// The time limit of a request. One that waits for its run, a plan or tasks gets that wait in addition.
    fn allowed(&self, request: &Request) -> Duration {
        let path = request.uri().path().strip_prefix(crane_api_types::BASE);
        let checks_model = request.method() == Method::POST
            && path.is_some_and(|path| path.starts_with("/models/") && path.ends_with("/checks"));
        if checks_model || proxy::address(request.uri().path()).is_some() {
            // A proxied request or a check of a model waits for its model like any step, under that model's timeout.
            return limits::LONGEST_DURATION;
        }
        let query = request.uri().query();
        let is_work = path.is_some_and(|path| path == "/work" || path.starts_with("/work/"));
        match is_work
            || request.uri().path() == super::routes::mcp::ROUTE
            || query.is_some_and(|query| query.contains("wait=") || query.contains("plan="))
        {
            true => self.allowed + limits::LONGEST_WAIT,
            false => self.allowed,
        }
    }

    /// The runtime whose memory budget large bodies count against.
    fn runtime(&self) -> Option<&Runtime> {
        self.api.as_ref().map(|api| api.node.runtime())
    }

    /// Calls the handler of a request that may pass.
    fn handle<S>(&self, inner: &mut S, mut request: Request) -> Handling<S::Future>
    where
        S: Service<Request, Response = Response, Error = Infallible>,
        S::Future: Send + 'static,
    {
        hide_authorization(&mut request);
        let allowed = self.allowed(&request);
        match self.runtime() {
            _ if files::is_upload(&request) => {
                Either::Right(InTime::new(inner.call(request), limits::LONGEST_DURATION))
            }
            Some(runtime) if memory::may_be_large(request.body()) => {
                let handler = |request| inner.call(request);
                Either::Left(memory::serve(runtime, request, allowed, handler))
            }
            Some(_) | None => {
                let sending =
                    Duration::from_secs(request.body().size_hint().lower() / self.body_rate);
                Either::Right(InTime::new(inner.call(request), allowed + sending))
            }
        }
    }

    /// Completes the check of access, and then calls the handler unless the request's `parameters` are wrong.
    fn admit_and_handle<S>(
        self: Arc<Self>,
        mut inner: S,
        request: Request,
        checked: Checked,
        parameters: Result<(), ApiError>,
    ) -> BoxFuture<'static, Response>
    where
        S: Service<Request, Response = Response, Error = Infallible> + Send + 'static,
        S::Future: Send + 'static,
    {
        let response = async move {
            let (mut parts, body) = request.into_parts();
            let admitted = timeout(self.allowed, Box::pin(self.admit(checked, &mut parts))).await;
            let (expiry, passed) = match (admitted, parameters) {
                (Ok(Ok(admitted)), Ok(())) => admitted,
                (Ok(Err(refusal)), _) | (Ok(Ok(_)), Err(refusal)) => {
                    return refusal.into_response();
                }
                (Err(_), _) => return too_late(self.allowed),
            };
            let mut response = self
                .handle(&mut inner, Request::from_parts(parts, body))
                .await;
            if let Some((passed, counted)) = passed {
                response = room::hold(passed.show(response), counted);
            }
            self.until(expiry, response)
        };
        Box::pin(InTime::new(
            response.map(Ok::<_, Infallible>),
            limits::LONGEST_DURATION,
        ))
    }

    /// The part of the access check that may wait. Returns the token's expiry and, for a bound caller, the filter and
    /// the permits that apply to the response.
    async fn admit(
        &self,
        checked: Checked,
        parts: &mut Parts,
    ) -> Result<(Option<Expiry>, Option<(Passed, Counted)>), ApiError> {
        let api = self.api.as_ref();
        let api = api.ok_or_else(|| ApiError::internal("the layer has no node"))?;
        let admitted = match checked {
            Checked::Anonymous => return Ok((None, None)),
            Checked::Admitted(admitted) => Ok(admitted),
            Checked::Unverified(token) => token.verify(api.issuers()).await,
        };
        // The details of health cover all tenants, so only an unbound caller is identified to the handler.
        let is_unbound = admitted
            .as_ref()
            .is_ok_and(|admitted| admitted.bound.is_none());
        if !is_unbound && auth::is_health(parts.uri.path()) {
            return Ok((None, None));
        }
        let admitted = admitted?;
        let bound = admitted.bound.clone();
        let expiry = admitted.enter(&mut parts.extensions);
        match bound {
            Some(bound) => {
                let counted = room::admit_bound(api, &bound.tenant, parts)?;
                let passed = bound::gate(api, &bound, parts).await?;
                Ok((expiry, Some((passed, counted))))
            }
            None => {
                room::note_own(&parts.extensions);
                Ok((expiry, None))
            }
        }
    }

    /// Ends a stream of events when its token is no longer accepted.
    fn until(&self, expiry: Option<Expiry>, response: Response) -> Response {
        match expiry.zip(self.runtime()) {
            Some((expiry, runtime)) => {
                expiry::limit(response, || expiry.deadline().since(runtime.machine_now()))
            }
            None => response,
        }
    }
}

impl<S> Layer<S> for Middleware {
    type Service = Surrounded<S>;

    fn layer(&self, inner: S) -> Surrounded<S> {
        Surrounded {
            inner,
            rules: Arc::clone(&self.0),
        }
    }
}

/// A route within the layer.
#[derive(Clone, Debug)]
pub(super) struct Surrounded<S> {
    inner: S,
    rules: Arc<Rules>,
}

impl<S> Service<Request> for Surrounded<S>
where
    S: Service<Request, Response = Response, Error = Infallible> + Clone + Send + 'static,
    S::Future: Send + 'static,
{
    type Response = Response;
    type Error = Infallible;
    type Future = Answering<S::Future>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.inner.poll_ready(cx)
    }

    fn call(&mut self, mut request: Request) -> Self::Future {
        let rules = Arc::clone(&self.rules);
        let record = Record {
            begun: Instant::now(),
            id: request_id::of(request.headers()),
            method: request.method().clone(),
            any_origin: AnyOrigin::of(&request),
            route: rules.route(&request),
        };
        let issuers = rules.api.as_ref().map(Api::issuers);
        let checked = match rules.access.check(&request, issuers) {
            Err(_) if auth::is_health(request.uri().path()) => Ok(Checked::Anonymous),
            checked => checked,
        };
        let known = &record.route.parameters;
        let parameters = |request: &Request| known.check(request.method(), request.uri());
        let (mut expiry, mut guest) = (None, None);
        let is_public = record.route.is_public;
        let handling = checked.and_then(|checked| {
            if is_public {
                guest = room::admit_guest(request.extensions())?;
            }
            match checked {
                Checked::Anonymous => {}
                Checked::Admitted(admitted) if admitted.bound.is_none() => {
                    // A node without tokens admits every request, so a public route must not be marked as the
                    // installation's own.
                    if !is_public {
                        room::note_own(request.extensions());
                    }
                    expiry = admitted.enter(request.extensions_mut());
                }
                Checked::Admitted(_) | Checked::Unverified(_) => {
                    // The service that was polled to readiness goes with the request, and its clone stays here.
                    let spare = self.inner.clone();
                    let inner = std::mem::replace(&mut self.inner, spare);
                    let (rules, parameters) = (Arc::clone(&rules), parameters(&request));
                    return Ok(Either::Left(
                        rules.admit_and_handle(inner, request, checked, parameters),
                    ));
                }
            }
            parameters(&request)?;
            Ok(rules.handle(&mut self.inner, request))
        });
        let response = match handling {
            Ok(handling) => Either::Right(handling),
            Err(refusal) => Either::Left(ready(record.route.refuse(refusal))),
        };
        Answering {
            response,
            record,
            expiry,
            guest,
            rules,
        }
    }
}

/// The response of a handler in the making.
type Handling<F> = Either<BoxFuture<'static, Response>, InTime<F>>;

/// Hides the `Authorization` header, so that nothing behind this layer can log a token. At the model proxy the header
/// has a client's key for its provider, and in a chat it has the pass.
fn hide_authorization(request: &mut Request) {
    let path = request.uri().path();
    if proxy::address(path).is_none() && !path.starts_with(passes::PATH) {
        request.headers_mut().remove(header::AUTHORIZATION);
    } else if let Some(key) = request.headers_mut().get_mut(header::AUTHORIZATION) {
        key.set_sensitive(true);
    }
}

pin_project! {
    /// A response in the making.
    pub(super) struct Answering<F> {
        #[pin]
        response: Either<Ready<Response>, Handling<F>>,
        record: Record,
        expiry: Option<Expiry>,
        guest: Option<Guest>,
        rules: Arc<Rules>,
    }
}

impl<F> Future for Answering<F>
where
    F: Future<Output = Result<Response, Infallible>>,
{
    type Output = Result<Response, Infallible>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.project();
        let response = poll_ready!(this.response.poll(cx));
        let mut response = this.rules.until(*this.expiry, response);
        if let Some(guest) = this.guest.take() {
            response = room::hold(response, guest);
        }
        let response = outgoing::prepare(response, this.rules.runtime());
        Poll::Ready(Ok(this.record.finish(response)))
    }
}

/// What is known of a request when its response is ready.
#[derive(Debug)]
struct Record {
    begun: Instant,
    id: HeaderValue,
    method: Method,
    any_origin: Option<AnyOrigin>,
    route: Arc<Route>,
}

impl Record {
    /// Counts and measures the request, logs a failure, and adds the id to the response.
    fn finish(&self, mut response: Response) -> Response {
        let status = response.status();
        self.route
            .metrics
            .record(status.as_u16(), self.begun.elapsed());
        let extensions = response.extensions();
        if status.is_server_error() && extensions.get::<NotAFailure>().is_none() {
            let failure = extensions.get::<Failure>();
            tracing::warn!(
                request_id = self.id.to_str().unwrap_or_default(),
                method = %self.method,
                route = self.route.path,
                status = status.as_u16(),
                detail = failure.map(|failure| failure.detail.as_str()),
                cause = failure.and_then(|failure| failure.cause.as_deref()),
                "request failed"
            );
        }
        let headers = response.headers_mut();
        headers.insert(request_id::HEADER, self.id.clone());
        if let Some(any_origin) = &self.any_origin {
            any_origin.allow(headers);
        }
        // A page of another origin cannot load a response as a script.
        headers.insert(
            header::X_CONTENT_TYPE_OPTIONS,
            HeaderValue::from_static("nosniff"),
        );
        response
    }
}
