//! `POST /hooks/{name}`: webhooks that start a stored plan or a workflow.
//!
//! ```text
//!   hook ──> raw body ──> signature ──> body as data ──> verdict ──> run (durable) ──> 202
//!    404       413        401, 503        400, 415       422, 200     429, 503, 200
//! ```
//!
//! A webhook needs no token of the API: its signature is its proof. Nothing of the body is parsed before that is checked.

mod refused;

use axum::extract::{Request, State};
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use crane_actors::hooks::{Acceptance, Headers, NamedHook, Refusal, RefusalReason, Verdict};
use crane_actors::runtime::ReadError;
use crane_actors::submit;
use crane_api_types::{ErrorType, HookResponse, HookSample};
use crane_core::RunId;
use crane_core::hook::Scheme;
use crane_core::plan::Finding;
use crane_router::ErrorKind;
use serde_json::json;

use super::audit::Auditor;
use super::links;
use super::plans::{Named, failed};
use crate::api::http::answer;
use crate::api::http::body::{self, BodyLimit};
use crate::api::http::error::{ApiError, shorten};
use crate::api::http::routing::{Routes, handlers};
use crate::api::state::Api;

/// The route of webhooks.
pub(in crate::api) const ROUTE: &str = "/hooks/{name}";

/// Senders keep the address of a hook for years, so it has no version of the API in it.
pub(super) fn routes() -> Routes {
    Routes::default()
        .at_root(handlers!(post_hook))
        .under_base(handlers!(post_sample))
        .merge(refused::routes())
}

/// A webhook that has started nothing: the kind of its refusal, and the response.
struct Refused(RefusalReason, ApiError);

impl From<Refusal> for Refused {
    fn from(refusal: Refusal) -> Self {
        let error_type = match refusal.reason == RefusalReason::NoSecret {
            true => ErrorType::Unavailable,
            false => ErrorType::Unauthorized,
        };
        let details = json!({ "reason": refusal.reason.as_str() });
        let mut error = ApiError::new(error_type, refusal.detail).with(details);
        error.cause = refusal.cause;
        Self(refusal.reason, error)
    }
}

impl From<ReadError> for Refused {
    fn from(error: ReadError) -> Self {
        Self(RefusalReason::NotAccepted, failed(error))
    }
}

impl From<ApiError> for Refused {
    fn from(error: ApiError) -> Self {
        let reason = match error.error_type {
            ErrorType::PayloadTooLarge => RefusalReason::TooLarge,
            ErrorType::BadRequest | ErrorType::UnsupportedMediaType => RefusalReason::BadBody,
            ErrorType::ValidationError => RefusalReason::Invalid,
            _ => RefusalReason::NotAccepted,
        };
        Self(reason, error)
    }
}

impl Refused {
    /// Logs and lists the refusal, and returns its response.
    fn record(self, api: &Api, name: &str, exists: bool) -> ApiError {
        let Self(reason, error) = self;
        // If the store failed, the cause can name paths. It is then left out of the list of refusals, and is only
        // logged with the response.
        let cause = error.cause.as_ref();
        let detail = match cause.filter(|_| reason != RefusalReason::NotAccepted) {
            Some(cause) => format!("{} ({cause})", error.detail),
            None => error.detail.clone(),
        };
        let runtime = api.node.runtime();
        runtime.refuse_webhook(name, exists, reason, &detail);
        error
    }
}

/// Receives a webhook, and starts the stored plan or the workflow that has this `hook`.
///
/// The request needs no token, but the signature that the hook's `verify` names. The body may be JSON, a form or text.
/// All copies of a webhook start one run. A form of Slack gets an empty 200 in place of each 202 and 200.
#[utoipa::path(
    post, path = "/hooks/{name}", tag = "plans", operation_id = "receive_webhook",
    params(("name" = String, Path, description = "The stored plan or the workflow")),
    request_body(content = Value, content_type = "application/json"),
    responses(
        (status = ACCEPTED, body = HookResponse, description = "The run was created and is saved"),
        (status = OK, body = HookResponse, description = "No run was started: the webhook is a duplicate, is ignored, or is a challenge of Slack"),
        (status = UNAUTHORIZED, body = crane_api_types::ApiError, description = "The signature is missing or wrong, or its time is more than five minutes off"),
        (status = CONFLICT, body = crane_api_types::ApiError, description = "The concurrency key of the plan refuses the run"),
        (status = GONE, body = crane_api_types::ApiError, description = "The run of this webhook was erased"),
        (status = TOO_MANY_REQUESTS, body = crane_api_types::ApiError, description = "Too many runs are waiting"),
        (status = SERVICE_UNAVAILABLE, body = crane_api_types::ApiError, description = "The node lacks the hook's secrets, or cannot accept runs at the moment"),
    ),
)]
async fn post_hook(
    State(api): State<Api>,
    Named(name): Named,
    request: Request,
) -> Result<Response, ApiError> {
    let hook = find(&api, &name).await;
    let hook = hook.map_err(|refused| refused.record(&api, &name, false))?;
    let (parts, body) = request.into_parts();
    let received = async {
        let bytes = body::collect(&parts.headers, body, limit(&api)).await?;
        receive_from_sender(&api, hook, named_headers(&parts.headers), bytes).await
    };
    Box::pin(received)
        .await
        .map_err(|refused| refused.record(&api, &name, true))
}

/// Handles a webhook, and responds as its sender expects.
async fn receive_from_sender(
    api: &Api,
    hook: NamedHook,
    headers: Headers,
    bytes: Bytes,
) -> Result<Response, Refused> {
    let is_standard = *hook.scheme() == Scheme::Standard;
    // Commands, buttons and modals come as forms. Slack shows the body of the response to the user, and an error for
    // any other status than 200.
    let is_of_user = *hook.scheme() == Scheme::Slack
        && !bytes.trim_ascii_start().starts_with(b"{")
        && (headers.get("content-type")).is_some_and(|kind| kind.contains("x-www-form-urlencoded"));
    // Slack's check of the certificate need not be signed.
    if is_of_user
        && bytes
            .split(|byte| *byte == b'&')
            .any(|field| field == b"ssl_check=1")
    {
        return Ok(StatusCode::OK.into_response());
    }
    let received = match receive(api, hook, headers, bytes).await {
        // By this standard, 410 tells the sender to disable the address for all later webhooks.
        Err(Refused(_, error)) if is_standard && error.error_type == ErrorType::Gone => {
            let response = HookResponse {
                duplicate: Some(true),
                ..HookResponse::default()
            };
            (Acceptance::Duplicate, response)
        }
        received => received?,
    };
    let response = respond(received)?;
    Ok(if is_of_user {
        StatusCode::OK.into_response()
    } else {
        response
    })
}

/// Signs a sample with the secret of a hook, and handles it as a webhook. This starts a real run.
#[utoipa::path(
    post, path = "/plans/{name}/try-hook", tag = "plans", operation_id = "try_hook",
    params(("name" = String, Path, description = "The stored plan or the workflow")),
    request_body = Option<HookSample>,
    responses(
        (status = ACCEPTED, body = HookResponse, description = "The run was created and is saved"),
        (status = OK, body = HookResponse, description = "No run was started: the sample is a duplicate, is ignored, or is a challenge of Slack"),
        (status = CONFLICT, body = crane_api_types::ApiError, description = "The concurrency key of the plan refuses the run"),
        (status = GONE, body = crane_api_types::ApiError, description = "The run of this sample was erased"),
        (status = TOO_MANY_REQUESTS, body = crane_api_types::ApiError, description = "Too many runs are waiting"),
    ),
)]
async fn post_sample(
    auditor: Auditor,
    State(api): State<Api>,
    Named(name): Named,
    request: Request,
) -> Result<Response, ApiError> {
    let sample: HookSample = body::read_options(request, limit(&api)).await?;
    let mut headers = sample_headers(sample.headers.unwrap_or_default())?;
    let bytes = Bytes::from(sample.body.unwrap_or_default());
    let received = async {
        let hook = find(&api, &name).await?;
        let runtime = api.node.runtime();
        runtime.sign_webhook(&hook, &mut headers, &bytes).await?;
        receive(&api, hook, headers, bytes).await
    };
    let received = Box::pin(received).await.map_err(|Refused(reason, error)| {
        // Unlike the sender of a real webhook, this caller may learn what is wrong with the secrets.
        match error
            .cause
            .as_ref()
            .filter(|_| reason == RefusalReason::NoSecret)
        {
            Some(cause) => ApiError::new(ErrorType::Conflict, cause),
            None => error,
        }
    })?;
    let subject = format!("hook {name}");
    auditor.record("try_hook", &subject, "the node has signed a sample");
    respond(received)
}

/// No body may be larger than a request, or than the input of a run.
fn limit(api: &Api) -> BodyLimit {
    let (request, payload) = (api.limits.request_bytes, api.limits.payload_bytes);
    match payload < request {
        true => BodyLimit::of_payload(payload),
        false => request.into(),
    }
}

async fn find(api: &Api, name: &str) -> Result<NamedHook, Refused> {
    api.node.runtime().hook(name).await?.ok_or_else(|| {
        // A stranger does not learn which plans there are.
        let detail = format!(
            "no stored plan or workflow named \"{}\" has a hook; check the name, and its field \"hook\"",
            shorten(name).escape_debug()
        );
        let error = ApiError::new(ErrorType::NotFound, detail);
        Refused(RefusalReason::UnknownHook, error)
    })
}

async fn receive(
    api: &Api,
    hook: NamedHook,
    headers: Headers,
    bytes: Bytes,
) -> Result<(Acceptance, HookResponse), Refused> {
    let (runtime, about_body) = (api.node.runtime(), about_body(&headers));
    let verified = runtime.verify_webhook(hook, headers, &bytes).await?;
    let (body, text) = links::data(&about_body, bytes, verified.event_field()).await?;
    let verified = verified.with_form_text(text);
    let verdict = runtime.judge_webhook(verified, &body).await?;
    drop(body);
    let mut response = HookResponse::default();
    let acceptance = match verdict.map_err(|finding| ApiError::invalid(&[finding]))? {
        Verdict::Start(id, request) => {
            response.run_id = Some(id);
            submit_once(api, id, *request).await?
        }
        Verdict::Duplicate(id) => {
            response.run_id = Some(id);
            Acceptance::Duplicate
        }
        Verdict::Ignored => {
            response.ignored = Some(true);
            Acceptance::Ignored
        }
        Verdict::Challenge(challenge) => {
            response.challenge = Some(challenge);
            Acceptance::Challenge
        }
    };
    response.duplicate = (acceptance == Acceptance::Duplicate).then_some(true);
    Ok((acceptance, response))
}

/// Submits the run, unless a duplicate of the webhook did so first.
async fn submit_once(
    api: &Api,
    id: RunId,
    request: submit::Request,
) -> Result<Acceptance, ApiError> {
    api.admit()?;
    match api.node.router().route_submit(request, None).await {
        Ok(accepted) if accepted.created => Ok(Acceptance::Started),
        Ok(_) => Ok(Acceptance::Duplicate),
        // A duplicate with a different body created the run.
        Err(error) if error.kind == ErrorKind::Conflict && error.details["run_id"] == json!(id) => {
            Ok(Acceptance::Duplicate)
        }
        Err(error) => Err(error.into()),
    }
}

fn respond((acceptance, response): (Acceptance, HookResponse)) -> Result<Response, ApiError> {
    acceptance.count();
    match acceptance == Acceptance::Started {
        true => answer::json(StatusCode::ACCEPTED, &response),
        false => answer::json(StatusCode::OK, &response),
    }
}

fn named_headers(given: &HeaderMap) -> Headers {
    let joined = |name: &HeaderName| {
        let values = given.get_all(name).iter();
        let values = values.map(|value| String::from_utf8_lossy(value.as_bytes()));
        (name.as_str().to_owned(), Vec::from_iter(values).join(", "))
    };
    given.keys().map(joined).collect()
}

/// The headers that say how to read a body.
fn about_body(headers: &Headers) -> HeaderMap {
    let names = [header::CONTENT_TYPE, header::CONTENT_ENCODING].into_iter();
    let given = names.filter_map(|name| {
        let value = HeaderValue::from_str(headers.get(name.as_str())?).ok()?;
        Some((name, value))
    });
    given.collect()
}

fn sample_headers(given: Headers) -> Result<Headers, ApiError> {
    let mut headers = Headers::from([(header::CONTENT_TYPE.to_string(), body::JSON.to_owned())]);
    for (name, value) in given {
        let valid = HeaderName::from_bytes(name.as_bytes()).ok();
        let Some(valid) = valid.filter(|_| HeaderValue::from_str(&value).is_ok()) else {
            return Err(ApiError::invalid(&[Finding {
                path: format!("headers.{}", shorten(&name)),
                message:
                    "is not a valid header; use a name such as X-Event, and a value of one line"
                        .to_owned(),
            }]));
        };
        headers.insert(valid.to_string(), value);
    }
    Ok(headers)
}
