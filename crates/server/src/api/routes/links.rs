//! Answer links, through which people and services answer a waiting run. `GET` shows a page with the question, and
//! `POST` takes the answer.
//!
//! ```text
//!   GET   ──> a page with the question               changes nothing: mail scanners and chats open links
//!   GET ?file=ID ──> a file that an open question names
//!   POST  ──> JSON, a form or text ──> the run ──> a page for browsers, JSON for programs
//! ```
//!
//! A link needs no API token, since the token in its path is a credential, which the run's owner checks. That token
//! must not reach any log, so no error here repeats it.

mod arguments;
mod content;
mod form;
mod frame;
mod html;
mod page;
mod question;
pub(super) mod question_link;

use std::convert::Infallible;

use axum::extract::{FromRequestParts, Path, RawQuery, Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use crane_actors::follow_links::QUESTION;
use crane_actors::links::{LinkAnswer, run_of};
use crane_api_types::{ErrorType, ReceivedAnswer};
use crane_core::event::WaitKind;
use crane_core::run::view::{LinkView, OpenWait};
use crane_core::{Address, Attempt, Json, RunId};
use crane_router::{ErrorKind, RouteError};
use serde_json::Value;

use super::files;
use crate::api::http::error::ApiError;
use crate::api::http::routing::{Routes, handlers};
use crate::api::http::{answer, query};
use crate::api::state::Api;
use arguments::Calls;
use content::Content;
use page::Refused;
use question_link::unknown;

/// The route of links.
pub(in crate::api) const ROUTE: &str = "/answer/{token}";
/// The name of the hidden form field that identifies the wait which a page shows.
const WAIT: &str = "crane-wait";
/// The name of the hidden form field with the idempotency key of an answer that is sent before the run waits for it.
const KEY: &str = "crane-key";
/// The headers by which a repeated request is recognized.
const KEY_HEADERS: [&str; 2] = ["idempotency-key", "webhook-id"];

/// Links are short, and have no version of the API in them.
pub(super) fn routes() -> Routes {
    Routes::default().at_root(handlers!(get_link, post_link))
}

/// The token in a path.
struct Token(String);

impl FromRequestParts<Api> for Token {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, api: &Api) -> Result<Self, Infallible> {
        let token = Path::<String>::from_request_parts(parts, api).await;
        // A token that is not UTF-8 is treated as an empty one, which matches no link.
        Ok(Self(
            token.map_or_else(|_| String::new(), |Path(token)| token),
        ))
    }
}

/// Shows the question behind a link, as a page with a form. This answers nothing.
#[utoipa::path(
    get, path = "/answer/{token}", tag = "runs", operation_id = "open_link",
    params(
        ("token" = String, Path, description = "The end of the link"),
        ("step" = Option<String>, Query, description = "The step to show, if several are waiting"),
        ("file" = Option<String>, Query, description = "The id of a file that an open question names, to get its content instead of the page"),
    ),
    responses(
        (status = OK, body = String, description = "A page for people", content_type = "text/html"),
        (status = NOT_FOUND, body = String, description = "The link is not valid, or its run was removed", content_type = "text/html"),
        (status = GONE, body = String, description = "The link came from a follow link, which has expired", content_type = "text/html"),
        (status = INTERNAL_SERVER_ERROR, body = String, description = "The node failed", content_type = "text/html"),
        (status = SERVICE_UNAVAILABLE, body = String, description = "The node that has the run cannot be reached", content_type = "text/html"),
    ),
)]
async fn get_link(
    State(api): State<Api>,
    Token(token): Token,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
) -> Response {
    if let Some(id) = parameter(query.as_deref(), "file") {
        let file = Box::pin(file(&api, &token, &id, &headers)).await;
        return file.map_or_else(|error| page::error(&error), frame::protect);
    }
    match Box::pin(view_with_calls(&api, &token)).await {
        Ok((view, calls)) => {
            let step = parameter(query.as_deref(), "step");
            page::show(
                StatusCode::OK,
                (&view, &calls),
                step.as_deref(),
                Refused::default(),
            )
        }
        Err(error) => page::error(&error),
    }
}

/// The content of a file, if a question that is open at the link names it.
async fn file(api: &Api, token: &str, id: &str, headers: &HeaderMap) -> Result<Response, ApiError> {
    let (view, calls) = view_with_calls(api, token).await?;
    let named = view
        .open
        .iter()
        .flat_map(|wait| page::asked(wait, &calls).files)
        .find(|file| id.parse() == Ok(file.id));
    let detail = "no open question at this link has this file";
    let file = named.ok_or_else(|| ApiError::new(ErrorType::NotFound, detail))?;
    let tenant = api.node.runtime().tenant_of_link(token).await;
    let tenant = tenant.map_err(crane_router::RouteError::from)?;
    let tenant = tenant.ok_or_else(unknown)?;
    files::respond(api, file.id, Some(&tenant), headers).await
}

/// Answers a question, or sends a signal, through a link.
///
/// The body is the data that the run waits for. To an approval it is `approved`, true or false, and optionally
/// `comment`. Every JSON type, forms (also multipart) and text such as XML are accepted as well. Each question
/// takes one answer.
#[utoipa::path(
    post, path = "/answer/{token}", tag = "runs", operation_id = "answer_link",
    params(
        ("token" = String, Path, description = "The end of the link"),
        ("step" = Option<String>, Query, description = "The step to answer, if several are waiting"),
        ("Idempotency-Key" = Option<String>, Header, description = "A signal with the same key counts once; the header webhook-id has the same effect"),
    ),
    request_body(content = Value, content_type = "application/json"),
    responses(
        (status = OK, body = ReceivedAnswer, description = "The answer is saved"),
        (status = CONFLICT, body = crane_api_types::ApiError, description = "The question has another answer, or is not open any more; or several steps are waiting, and the request must name one of details.steps"),
        (status = GONE, body = crane_api_types::ApiError, description = "The link came from a follow link, which has expired"),
    ),
)]
async fn post_link(State(api): State<Api>, Token(token): Token, request: Request) -> Response {
    let is_browser = accepts_pages(request.headers());
    let sent = match read(&api, &token, request).await {
        Ok(sent) => sent,
        Err(error) => return refuse(error, is_browser),
    };
    match Box::pin(send(&api, &token, sent.answer)).await {
        Ok((_, view)) if is_browser => page::thanks(&view),
        Ok((run_id, _)) => {
            let received = answer::json(StatusCode::OK, &ReceivedAnswer { run_id });
            frame::protect(received.into_response())
        }
        Err(error) => match (error, sent.form) {
            (error, Some(form)) if is_browser && error.error_type == ErrorType::ValidationError => {
                let refused = Refused {
                    given: &form.given,
                    findings: &error.findings(),
                };
                let status = StatusCode::UNPROCESSABLE_ENTITY;
                match Box::pin(arguments::calls(&api, &token, &form.view)).await {
                    Ok(calls) => {
                        page::show(status, (&form.view, &calls), form.step.as_deref(), refused)
                    }
                    Err(error) => page::error(&error),
                }
            }
            (error, _) => refuse(error, is_browser),
        },
    }
}

/// Sends an answer, and returns the run and what the link shows afterward.
async fn send(api: &Api, token: &str, answer: LinkAnswer) -> Result<(RunId, LinkView), ApiError> {
    if token.starts_with(QUESTION) {
        return question_link::answer(api, token, answer).await;
    }
    let view = api.node.router().answer_link(token, answer).await;
    run_of(token)
        .zip(view.map_err(refusal)?)
        .ok_or_else(unknown)
}

/// A body that is in memory as data, by the rules of links.
///
/// A form that has `field` stands for the JSON in it, whose text is returned too.
pub(super) async fn data(
    headers: &HeaderMap,
    bytes: Bytes,
    field: Option<&str>,
) -> Result<(Value, Option<String>), ApiError> {
    let length = bytes.len();
    let content = content::read(headers, bytes.into(), length).await?;
    Ok(match content {
        Content::Data(data) => (data, None),
        Content::Text(text) => (text.into(), None),
        Content::Form { fields, files } => {
            match fields.iter().find(|(name, _)| Some(name.as_str()) == field) {
                Some((_, text)) => (content::json(text, length)?, Some(text.clone())),
                None => (form::members(fields, files), None),
            }
        }
    })
}

/// What was sent through a link.
struct Sent {
    answer: LinkAnswer,
    /// The form, to be shown again if the run refuses its content.
    form: Option<Form>,
}

/// A form that was filled in.
struct Form {
    view: LinkView,
    step: Option<String>,
    given: Vec<(String, String)>,
}

async fn read(api: &Api, token: &str, request: Request) -> Result<Sent, ApiError> {
    let (parts, body) = request.into_parts();
    let step = parameter(parts.uri.query(), "step");
    let key = key(&parts.headers);
    let sent = |data: &Value| Sent {
        answer: LinkAnswer {
            step: step.as_deref().map(Address::new),
            attempt: None,
            data: Json::from_value(data),
            key: Some(hash(token, key.as_deref())),
        },
        form: None,
    };
    // No answer may be larger than the output of its step.
    let limit = api.limits.payload_bytes.min(api.limits.request_bytes);
    match content::read(&parts.headers, body, limit).await? {
        Content::Data(data) => Ok(sent(&data)),
        Content::Text(text) => {
            let view = view(api, token).await?;
            let (kind, schema) = asked(&view, step.as_deref());
            Ok(sent(&form::text(kind, schema, &text)))
        }
        Content::Form { fields, files } => {
            let view = view(api, token).await?;
            Ok(filled_in(sent(&Value::Null), view, fields, files, token))
        }
    }
}

/// Builds the answer from a posted form. The form of a link's own page also names the wait that the page showed.
fn filled_in(
    sent: Sent,
    view: LinkView,
    given: Vec<(String, String)>,
    files: Vec<(String, Value)>,
    token: &str,
) -> Sent {
    let own = |name: &str| {
        let mut own = given.iter().filter(|(known, _)| known == name);
        own.next().map(|(_, text)| text.as_str())
    };
    let mut answer = sent.answer;
    if let Some((step, attempt)) = own(WAIT).and_then(|wait| wait.split_once('#')) {
        answer.step = Some(Address::new(step));
        answer.attempt = attempt.parse().ok().map(Attempt);
    }
    if let Some(key) = own(KEY) {
        answer.key = Some(hash(token, Some(key)));
    }
    let step = answer.step.as_ref().map(Address::to_string);
    let (kind, schema) = asked(&view, step.as_deref());
    answer.data = Json::from_value(&form::data(kind, schema, &given, files));
    let form = Some(Form { view, step, given });
    Sent { answer, form }
}

/// What a link shows at the moment.
async fn view(api: &Api, token: &str) -> Result<LinkView, ApiError> {
    if token.starts_with(QUESTION) {
        return Box::pin(question_link::view(api, token)).await;
    }
    let view = api.node.router().linked(token).await;
    view.map_err(refusal)?.ok_or_else(unknown)
}

/// What a link shows, together with the calls that wait there for approval.
async fn view_with_calls(api: &Api, token: &str) -> Result<(LinkView, Calls), ApiError> {
    let view = view(api, token).await?;
    let calls = arguments::calls(api, token, &view).await?;
    Ok((view, calls))
}

/// The wait that a page shows: the one that is named, or the only one.
fn chosen<'v>(view: &'v LinkView, step: Option<&str>) -> Option<&'v OpenWait> {
    let named = view
        .open
        .iter()
        .find(|wait| Some(wait.step.as_str()) == step);
    named.or(match view.open.as_slice() {
        [only] => Some(only),
        _ => None,
    })
}

/// The kind of the chosen wait, and the schema of its answer.
fn asked<'v>(view: &'v LinkView, step: Option<&str>) -> (WaitKind, Option<&'v Value>) {
    match chosen(view, step) {
        Some(wait) => (wait.kind, wait.schema.as_ref()),
        None => (view.kind, view.schema.as_ref()),
    }
}

/// One parameter. Unknown ones are ignored: services add their own to the links in a message.
fn parameter(query: Option<&str>, wanted: &str) -> Option<String> {
    let mut pairs = query::pairs(query?).ok()?.into_iter();
    let (_, value) = pairs.find(|(name, value)| name == wanted && !value.is_empty())?;
    Some(value)
}

/// Whether the sender is a browser that shows what it gets.
fn accepts_pages(headers: &HeaderMap) -> bool {
    let accepted = headers.get_all(header::ACCEPT).iter();
    let mut accepted = accepted.filter_map(|value| value.to_str().ok());
    accepted.any(|value| value.contains("text/html"))
}

/// The idempotency key in the request's headers, if any.
fn key(headers: &HeaderMap) -> Option<Vec<u8>> {
    let mut given = KEY_HEADERS.iter().filter_map(|name| headers.get(*name));
    given.next().map(|key| key.as_bytes().to_vec())
}

/// Hashes an idempotency key together with this link's token. Without a key the result is random, so that the router
/// can still safely repeat the request on its way to the run.
fn hash(token: &str, key: Option<impl AsRef<[u8]>>) -> u128 {
    let mut bytes = [0; 16];
    let Some(key) = key else {
        if let Err(error) = getrandom::fill(&mut bytes) {
            tracing::warn!(%error, "no random numbers from the system");
        }
        return u128::from_be_bytes(bytes);
    };
    let hash = blake3::hash(&[token.as_bytes(), b"\0", key.as_ref()].concat());
    let (half, _) = hash.as_bytes().split_at(bytes.len());
    bytes.copy_from_slice(half);
    u128::from_be_bytes(bytes)
}

/// Converts an error into one for a caller who has only a link to the run.
fn refusal(error: RouteError) -> ApiError {
    match error.kind {
        ErrorKind::NotFound => {
            ApiError::new(ErrorType::NotFound, error.message).with(*error.details)
        }
        _ => error.into(),
    }
}

fn refuse(error: ApiError, is_browser: bool) -> Response {
    match is_browser {
        true => page::error(&error),
        false => frame::protect(error.into_response()),
    }
}
