//! The routes of the model proxy, and the list of its providers. A workflow's own model clients send their requests
//! here, in the provider's API format (its *wire*). Crane forwards and records each request, or answers it from the
//! recorded response when the workflow is replayed.
//!
//! The URL of a request contains its only credential, so nothing here or around it may show that URL.

mod response;

use std::collections::{BTreeMap, BTreeSet};

use axum::extract::{Request, State};
use axum::http::{HeaderMap, Method, StatusCode, header};
use axum::response::Response;
use crane_actors::proxy::{ProxyCall, ProxyRequest, ProxySender, Refusal};
use crane_api_types::{BASE, ErrorType, ProxyProvider, ProxyProviders};
use crane_core::limits;
use crane_models::proxy as wires;
use percent_encoding::percent_decode_str;

use crate::api::http::answer;
use crate::api::http::body::{self, BodyLimit};
use crate::api::http::error::{ApiError, shorten};
use crate::api::http::routing::{Routes, describe, handlers};
use crate::api::state::Api;
use response::Refused;

/// The route of requests.
pub(in crate::api) const ROUTE: &str = "/api/v1/proxy/{token}/{parent}/{*route}";
/// The route of proxied requests as the OpenAPI document has it, since OpenAPI has no parameters with slashes.
pub(in crate::api) const DOCUMENTED: &str = "/api/v1/proxy/{token}/{parent}/{route}";

pub(super) fn routes() -> Routes {
    Routes::default()
        .described_as(
            ROUTE,
            axum::routing::any(post_request),
            describe!(post_request),
        )
        .under_base(handlers!(get_providers))
}

/// What follows `/proxy/` in a path, beginning with the token.
pub(in crate::api) fn address(path: &str) -> Option<&str> {
    path.strip_prefix(BASE)?.strip_prefix("/proxy/")
}

/// Lists the providers whose requests an SDK sends to the model proxy.
#[utoipa::path(
    get, path = "/proxy", tag = "workers", operation_id = "list_proxy_providers",
    responses((status = OK, body = ProxyProviders, description = "The providers")),
)]
async fn get_providers(State(api): State<Api>) -> Result<Response, ApiError> {
    let mut forwarded = BTreeMap::<_, BTreeSet<String>>::new();
    for (location, headers) in api.node.runtime().forwarded_headers() {
        let Ok(wire) = location.wire.parse::<crane_models::Wire>() else {
            continue;
        };
        for url in [location.url.as_str(), wire.official_url()] {
            let provider = (wire.family().as_str(), url.trim_end_matches('/').to_owned());
            forwarded
                .entry(provider)
                .or_default()
                .extend(headers.clone());
        }
    }
    let providers = forwarded
        .into_iter()
        .map(|((wire, base_url), headers)| ProxyProvider {
            wire: wire.to_owned(),
            base_url,
            forward_headers: headers.into_iter().collect(),
            accepts: Vec::from_iter(wires::announced(wire).iter().map(|it| (*it).to_owned())),
        });
    let providers = providers.collect();
    answer::json(StatusCode::OK, &ProxyProviders { providers })
}

/// Sends a request of a workflow to a model, or answers it from the record.
///
/// Request, response and errors have the provider's own format. The header `x-crane-refused` marks the errors that
/// Crane has made: `budget`, `ended`, `denied`, `unavailable` or `invalid`.
#[utoipa::path(
    post, path = "/api/v1/proxy/{token}/{parent}/{route}", tag = "workers", operation_id = "proxy_model_request",
    params(
        ("token" = String, Path, description = "The key of the function, a dot, and its task in base64url"),
        ("parent" = String, Path, description = "The id of the enclosing local call in base64url, or `-`"),
        ("route" = String, Path, example = "openai/v1/chat/completions",
            description = "The wire and the provider's route, with their slashes"),
        ("x-crane-origin" = Option<String>, Header, description = "The base URL that the client has aimed at"),
        ("x-crane-request" = Option<String>, Header, description = "A random id; a repeat with it gets the same answer"),
        ("x-crane-after" = Option<String>, Header, description = "The id of a request that the run must match before this one"),
        ("x-crane-key" = Option<String>, Header, description = "The first 16 hexadecimal digits of the SHA-256 of the client's key header"),
    ),
    request_body(content = Object, content_type = "application/json"),
    responses(
        (status = OK, body = Object, description = "The provider's response, as JSON or as an event stream", headers(
            ("x-crane-step" = Option<String>, description = "The address of the call"),
            ("x-crane-attempt" = Option<u32>, description = "The attempt of the call that has answered"),
        )),
        (status = BAD_REQUEST, body = Object, description = "The request is malformed, or names no configured model"),
        (status = PAYMENT_REQUIRED, body = Object, description = "A budget has no room, or the attempt has ended"),
        (status = FORBIDDEN, body = Object, description = "The worker's token may not call this model"),
        (status = NOT_FOUND, body = Object, description = "The proxy has no such route"),
        (status = PAYLOAD_TOO_LARGE, body = Object, description = "The body is larger than `limits.payload_bytes`"),
        (status = BAD_GATEWAY, body = Object, description = "The provider is unreachable or silent"),
        (status = SERVICE_UNAVAILABLE, body = Object, description = "The run or the model cannot be reached at the moment"),
    ),
)]
async fn post_request(State(api): State<Api>, request: Request) -> Response {
    let address = address(request.uri().path()).unwrap_or_default().to_owned();
    let mut parts = address.splitn(3, '/');
    let [token, parent, route] = std::array::from_fn(|_| parts.next().unwrap_or_default());
    let route = percent_decode_str(route).decode_utf8_lossy();
    let on_break = response::OnBreak::of(request.headers());
    let opened = async {
        let call = read(&api, (token, parent, &*route), request).await?;
        Ok::<_, Refused>(api.node.router().frontend().proxy(call).await?)
    };
    match opened.await {
        Ok(reader) => response::follow(&route, reader, on_break).await,
        Err(refused) => refused.response(&route),
    }
}

/// Reads a proxied request. Its body is read only if the token belongs to a task that this store issued.
async fn read(
    api: &Api,
    (token, parent, route): (&str, &str, &str),
    request: Request,
) -> Result<ProxyCall, Refused> {
    let upgrade = text(request.headers(), header::UPGRADE.as_str());
    if upgrade.is_some_and(|protocol| protocol.eq_ignore_ascii_case("websocket")) {
        let message = "the model proxy takes no WebSockets; use the client's HTTP transport, or connect to the \
                       provider itself in a step";
        return Err(Refused::invalid(StatusCode::METHOD_NOT_ALLOWED, message));
    }
    if !wires::is_route(route) {
        let message = format!(
            "the model proxy has no route {}; send this request to the provider itself",
            shorten(route)
        );
        return Err(Refused::invalid(StatusCode::NOT_FOUND, message));
    }
    let (head, sent) = request.into_parts();
    if head.method != Method::POST {
        let message = "the model proxy accepts only POST";
        return Err(Refused::invalid(StatusCode::METHOD_NOT_ALLOWED, message));
    }
    let sender = ProxySender::read(token, parent)?;
    api.node
        .runtime()
        .task_service()
        .check_sender(&sender)
        .await?;
    let encoding = text(&head.headers, header::CONTENT_ENCODING.as_str());
    if encoding.is_some_and(|encoding| !encoding.eq_ignore_ascii_case("identity")) {
        let message = "content-encoding is not supported; send the body as it is";
        return Err(Refused::invalid(
            StatusCode::UNSUPPORTED_MEDIA_TYPE,
            message,
        ));
    }
    let id = text(&head.headers, "x-crane-request");
    if id
        .as_ref()
        .is_some_and(|id| id.len() > limits::CALL_ID_BYTES)
    {
        let most = limits::CALL_ID_BYTES;
        return Err(
            Refusal::invalid(format!("header x-crane-request has more than {most} bytes")).into(),
        );
    }
    let limit = BodyLimit::of_payload(api.limits.payload_bytes);
    let body = body::collect(&head.headers, sent, limit)
        .await
        .map_err(unreadable)?;
    let passed = head
        .headers
        .iter()
        .filter(|(name, _)| wires::passes(name.as_str()));
    let headers = passed
        .filter_map(|(name, value)| Some((name.to_string(), value.to_str().ok()?.to_owned())));
    let retries = text(&head.headers, "x-stainless-retry-count");
    Ok(ProxyCall {
        sender: with_headers(api, sender, &head.headers)?,
        origin: text(&head.headers, "x-crane-origin"),
        id: id.unwrap_or_else(|| api.node.runtime().random_id().to_string()),
        is_retry: retries.and_then(|count| count.parse::<u32>().ok()) > Some(0),
        request: ProxyRequest {
            path: route.to_owned(),
            query: wires::passing_query(head.uri.query().unwrap_or_default()),
            headers: headers.collect(),
            body,
        },
    })
}

/// Adds the headers to forward. Only the run's owner chooses the model entry, so it gets the headers that any entry
/// forwards.
fn with_headers(
    api: &Api,
    sender: ProxySender,
    headers: &HeaderMap,
) -> Result<ProxySender, Refusal> {
    let models = api.node.runtime().forwarded_headers().into_iter();
    let forwarded = Vec::from_iter(models.flat_map(|(_, names)| names));
    sender.with_headers(|name| text(headers, name), &forwarded)
}

fn text(headers: &HeaderMap, name: &str) -> Option<String> {
    let value = headers.get(name)?.to_str().ok()?;
    (!value.is_empty()).then(|| value.to_owned())
}

#[expect(
    clippy::needless_pass_by_value,
    reason = "it is an argument of `map_err`"
)]
fn unreadable(error: ApiError) -> Refused {
    let status = match error.error_type == ErrorType::PayloadTooLarge {
        true => StatusCode::PAYLOAD_TOO_LARGE,
        false => StatusCode::BAD_REQUEST,
    };
    Refused::invalid(status, error.detail.as_str())
}
