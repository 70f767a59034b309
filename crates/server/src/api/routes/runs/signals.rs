//! What people and programs send to a run: signals, approvals, answers.
//!
//! ```text
//!   signals/NAME ───────────────────> the next wait of that name ─┐
//!   steps/ADDRESS/approve, reject ──> that wait, if it asks for approval ──> Router::signal (durable)
//!   steps/ADDRESS/answer ───────────> that wait ──────────────────┘
//! ```

use axum::extract::{Request, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::Response;
use crane_api_types::{DecisionComment, ErrorType, RunSummary};
use crane_core::approvers::check_group;
use crane_core::plan::Finding;
use crane_core::run::{Signal, SignalKind, SignalTo};
use crane_core::{Address, Json, RunId};
use crane_router::ErrorKind;
use serde_json::{Value, json};

use super::changed_value;
use super::commands::about;
use super::people::person;
use crate::api::access::decider::Decider;
use crate::api::access::roles;
use crate::api::http::answer::{self, Named, NamedInRun};
use crate::api::http::error::ApiError;
use crate::api::http::{body, key, query};
use crate::api::routes::approvals::inbox;
use crate::api::state::Api;
use crate::token::principal::{Grant, Principal};
use crate::token::role::Role;

/// Sends a signal to a run, with any JSON as its data.
///
/// It ends the next wait for a signal of this name, also one that begins later. The name can also be the id
/// of a step that asks a person; an approval is `{"approved": true}` and requires the role `operate`. A workflow's signal
/// may have any name of 1 to 255 bytes, which must be percent-encoded.
#[utoipa::path(
    post, path = "/runs/{id}/signals/{name}", tag = "runs", operation_id = "send_signal",
    params(
        ("id" = String, Path, format = "uuid", description = "The run"),
        ("name" = String, Path, description = "The name of the signal, or the id of the step that asks"),
        ("Idempotency-Key" = Option<String>, Header, min_length = 1, max_length = 255, pattern = r"^[!-~]+$",
            description = "A key of your choice. A repeated request with the same key counts once"),
        ("webhook-id" = Option<String>, Header, min_length = 1, max_length = 255, pattern = r"^[!-~]+$",
            description = "The same for services that send webhooks"),
        ("Crane-Changed-Value" = Option<String>, Header,
            description = "Gives the run the warning `changed_value` with this percent-encoded message, of which 2 KiB are kept. A repeated request may differ in it, and adds no warning"),
        ("Crane-Value-Classes" = Option<String>, Header,
            description = "The parts of the value that were not plain JSON, as a percent-encoded JSON list of up to 4 KiB with the `path` and the `class` of each. The run gets the warning `changed_value` if the receiver declares no type for one. A repeated request may differ in it"),
    ),
    request_body(content = Option<Value>, content_type = "application/json",
        description = "The data; without a body `{}`"),
    responses(
        (status = ACCEPTED, body = RunSummary, description = "The signal is saved"),
        (status = CONFLICT, body = crane_api_types::ApiError, description = "The run has ended, the question was answered already, or details.steps lists several steps that wait under this name"),
    ),
)]
pub(super) async fn post_signal(
    State(api): State<Api>,
    decider: Decider,
    NamedInRun(run, name): NamedInRun,
    request: Request,
) -> Result<Response, ApiError> {
    send_named(&api, &decider, (run, name), request).await
}

/// Sends a signal whose name is in the query.
///
/// It does the same as the route with the name in its path, and also takes the names `.` and `..`, which no path can have.
#[utoipa::path(
    post, path = "/runs/{id}/signals", tag = "runs", operation_id = "send_signal_by_query",
    params(
        ("id" = String, Path, format = "uuid", description = "The run"),
        ("name" = String, Query, description = "The name of the signal, or the id of the step that asks"),
        ("Idempotency-Key" = Option<String>, Header, min_length = 1, max_length = 255, pattern = r"^[!-~]+$",
            description = "A key of your choice. A repeated request with the same key counts once"),
        ("webhook-id" = Option<String>, Header, min_length = 1, max_length = 255, pattern = r"^[!-~]+$",
            description = "The same for services that send webhooks"),
        ("Crane-Changed-Value" = Option<String>, Header,
            description = "Gives the run the warning `changed_value` with this percent-encoded message, of which 2 KiB are kept. A repeated request may differ in it, and adds no warning"),
        ("Crane-Value-Classes" = Option<String>, Header,
            description = "The parts of the value that were not plain JSON, as a percent-encoded JSON list of up to 4 KiB with the `path` and the `class` of each. The run gets the warning `changed_value` if the receiver declares no type for one. A repeated request may differ in it"),
    ),
    request_body(content = Option<Value>, content_type = "application/json",
        description = "The data; without a body `{}`"),
    responses(
        (status = ACCEPTED, body = RunSummary, description = "The signal is saved"),
        (status = CONFLICT, body = crane_api_types::ApiError, description = "The run has ended, the question was answered already, or details.steps lists several steps that wait under this name"),
    ),
)]
pub(super) async fn post_signal_by_query(
    State(api): State<Api>,
    decider: Decider,
    Named(run): Named,
    request: Request,
) -> Result<Response, ApiError> {
    let [name] = query::values(request.uri().query(), ["name"])?;
    let name = name.ok_or_else(|| ApiError::parameter("name", "is missing"))?;
    send_named(&api, &decider, (run, name), request).await
}

async fn send_named(
    api: &Api,
    decider: &Decider,
    (run, name): (RunId, String),
    request: Request,
) -> Result<Response, ApiError> {
    let caller = &decider.caller;
    let key = signal_key(request.headers(), &name)?;
    let changed_value = changed_value::read(api, request.headers()).await?;
    let classes = changed_value::classes(api, request.headers()).await?;
    let data = data(api, request).await?;
    let signal = Signal {
        to: SignalTo::Name(name.into()),
        data,
        by: caller.name.clone(),
        key,
        kind: kind(caller),
        sender: decider.sender_with(changed_value, classes),
    };
    send(api, caller, run, signal, StatusCode::ACCEPTED).await
}

/// Approves what a step asks for.
///
/// The first decision counts. The same one again gets the same response, another one a conflict. If the approval names
/// groups, only their members may decide it, and the role `submit` or `approve` is enough for them.
#[utoipa::path(
    post, path = "/runs/{id}/steps/{address}/approve", tag = "runs", operation_id = "approve_step",
    params(
        ("id" = String, Path, format = "uuid", description = "The run"),
        ("address" = String, Path, description = "The step, such as `approval` or `order.3.approval`"),
        ("since" = Option<String>, Query, format = DateTime,
            description = "The `since` of the wait: if the step has asked again, the response is a conflict"),
    ),
    request_body(content = Option<DecisionComment>, content_type = "application/json"),
    responses(
        (status = OK, body = RunSummary, description = "The approval is saved"),
        (status = CONFLICT, body = crane_api_types::ApiError, description = "The run has ended, the step does not wait for an approval, or details.by has decided otherwise at details.at"),
    ),
)]
pub(super) async fn post_approve(
    State(api): State<Api>,
    decider: Decider,
    NamedInRun(run, step): NamedInRun,
    request: Request,
) -> Result<Response, ApiError> {
    decide(&api, decider, (run, step), request, true).await
}

/// Rejects what a step asks for: the step fails.
///
/// The first decision counts. The same one again gets the same response, another one a conflict. If the approval names
/// groups, only their members may decide it, and the role `submit` or `approve` is enough for them.
#[utoipa::path(
    post, path = "/runs/{id}/steps/{address}/reject", tag = "runs", operation_id = "reject_step",
    params(
        ("id" = String, Path, format = "uuid", description = "The run"),
        ("address" = String, Path, description = "The step, such as `approval` or `order.3.approval`"),
        ("since" = Option<String>, Query, format = DateTime,
            description = "The `since` of the wait: if the step has asked again, the response is a conflict"),
    ),
    request_body(content = Option<DecisionComment>, content_type = "application/json"),
    responses(
        (status = OK, body = RunSummary, description = "The rejection is saved"),
        (status = CONFLICT, body = crane_api_types::ApiError, description = "The run has ended, the step does not wait for an approval, or details.by has decided otherwise at details.at"),
    ),
)]
pub(super) async fn post_reject(
    State(api): State<Api>,
    decider: Decider,
    NamedInRun(run, step): NamedInRun,
    request: Request,
) -> Result<Response, ApiError> {
    decide(&api, decider, (run, step), request, false).await
}

/// Answers the question of a step. The body is the answer, any JSON that fits the step's schema.
///
/// The first answer counts. The same one again gets the same response, another one a conflict. The function of a held
/// workflow takes `"keep"`, `"repeat"` or `"fail"`, which requires the role `operate`.
#[utoipa::path(
    post, path = "/runs/{id}/steps/{address}/answer", tag = "runs", operation_id = "answer_step",
    params(
        ("id" = String, Path, format = "uuid", description = "The run"),
        ("address" = String, Path, description = "The step, such as `question` or `order.3.question`"),
        ("since" = Option<String>, Query, format = DateTime,
            description = "The `since` of the wait: if the step has asked again, the response is a conflict"),
        ("Crane-Changed-Value" = Option<String>, Header,
            description = "Gives the run the warning `changed_value` with this percent-encoded message, of which 2 KiB are kept. A repeated request may differ in it, and adds no warning"),
        ("Crane-Value-Classes" = Option<String>, Header,
            description = "The parts of the value that were not plain JSON, as a percent-encoded JSON list of up to 4 KiB with the `path` and the `class` of each. The run gets the warning `changed_value` if the receiver declares no type for one. A repeated request may differ in it"),
    ),
    request_body(content = Option<Value>, content_type = "application/json",
        description = "The answer; without a body `{}`"),
    responses(
        (status = OK, body = RunSummary, description = "The answer is saved"),
        (status = CONFLICT, body = crane_api_types::ApiError, description = "The run has ended, the step does not wait any more, or details.by has answered otherwise at details.at"),
    ),
)]
pub(super) async fn post_answer(
    State(api): State<Api>,
    decider: Decider,
    NamedInRun(run, step): NamedInRun,
    request: Request,
) -> Result<Response, ApiError> {
    let (caller, scope) = (&decider.caller, decider.scope.as_ref());
    let changed_value = changed_value::read(&api, request.headers()).await?;
    let classes = changed_value::classes(&api, request.headers()).await?;
    let mut signal = Signal {
        to: receiver(step, &request)?,
        data: data(&api, request).await?,
        by: caller.name.clone(),
        key: None,
        kind: kind(caller),
        sender: decider.sender_with(changed_value, classes),
    };
    let Some(scope) = scope.filter(|_| may_repeat_a_call(&signal.data)) else {
        return send(&api, caller, run, signal, StatusCode::OK).await;
    };
    // Sent as plain data, a bound caller's answer still answers a question, but can neither repeat a call nor make up
    // its output.
    signal.kind = SignalKind::Data;
    let sent = send(&api, caller, run, signal, StatusCode::OK).await;
    sent.map_err(|error| match error.error_type {
        ErrorType::Forbidden => scope.refuse(
            "cannot decide about a held workflow or a call in doubt, nor give this answer to an approval; ask an operator of this installation",
        ),
        _ => error,
    })
}

/// Whether an answer has the form of one for a held workflow or a call in doubt. Neither form approves anything.
fn may_repeat_a_call(answer: &Json) -> bool {
    let answer = answer.to_value();
    answer.is_string() || (answer.get("outcome").is_some() && answer.get("approved").is_none())
}

/// A person's yes or no to one step.
async fn decide(
    api: &Api,
    mut decider: Decider,
    (run, step): (RunId, String),
    request: Request,
    is_approved: bool,
) -> Result<Response, ApiError> {
    let to = receiver(step.clone(), &request)?;
    let mut given: Value = body::read_options(request, api.limits.request_bytes).await?;
    stand_in(&mut decider, &mut given)?;
    let caller = &decider.caller;
    let DecisionComment { comment, input } = decision(given.clone())?;
    let mut data = Signal::decision(is_approved, comment.as_deref()).to_value();
    if input.is_some() {
        roles::permit(caller, Role::Submit).map_err(|_| {
            let detail = "the role approve cannot change the arguments of a call; leave input out, or reject the call";
            ApiError::new(ErrorType::Forbidden, detail)
        })?;
        data["input"] = given["input"].clone();
    }
    let signal = Signal {
        to,
        data: Json::from_value(&data),
        by: caller.name.clone(),
        key: None,
        kind: match kind(caller) {
            SignalKind::Any => SignalKind::Decision,
            _ => SignalKind::GroupDecision,
        },
        sender: decider.sender(),
    };
    if decider.only_approves() {
        return Box::pin(inbox::decide(api, &decider, (run, &step), signal)).await;
    }
    send(api, caller, run, signal, StatusCode::OK).await
}

/// Takes `by` and `groups` out of a decision, and lets the testing kit decide as that person. Any other caller may not
/// send them.
fn stand_in(decider: &mut Decider, given: &mut Value) -> Result<(), ApiError> {
    let take = |name| {
        given
            .as_object_mut()?
            .shift_remove(name)
            .filter(|it| !it.is_null())
    };
    let [by, groups] = ["by", "groups"].map(take);
    if decider.caller.grant != Some(Grant::Kit) {
        let detail = "only the testing kit can decide for somebody else; leave by and groups out, and use that person's token";
        return by
            .or(groups)
            .map_or(Ok(()), |_| Err(ApiError::new(ErrorType::Forbidden, detail)));
    }
    let refuse = |found| ApiError::invalid(&[found]);
    let by = by
        .as_ref()
        .map_or("test", |by| by.as_str().unwrap_or_default());
    decider.caller.name = Some(person("by", by).map_err(refuse)?);
    let names = groups.map_or(Ok(Vec::new()), serde_json::from_value::<Vec<String>>);
    let names = names.map_err(|_| "must be a list of names".to_owned());
    let groups = names.and_then(|names| names.iter().map(|name| check_group(name)).collect());
    let path = "groups".to_owned();
    decider.caller.groups = Some(groups.map_err(|message| refuse(Finding { path, message }))?);
    Ok(())
}

/// The target of a signal: the step, or with `since` one particular question of that step.
fn receiver(step: String, request: &Request) -> Result<SignalTo, ApiError> {
    let [since] = query::values(request.uri().query(), ["since"])?;
    let invalid = |_| ApiError::parameter("since", "must be a time such as 2026-01-31T08:00:00Z");
    let since = since.map(|text| text.parse().map_err(invalid));
    Ok(match since.transpose()? {
        Some(since) => SignalTo::Question(Address::new(step), since),
        None => SignalTo::Step(Address::new(step)),
    })
}

fn decision(given: Value) -> Result<DecisionComment, ApiError> {
    let refuse = |path: &str, message: String| {
        let path = path.to_owned();
        ApiError::invalid(&[Finding { path, message }])
    };
    match given {
        Value::Null => Ok(DecisionComment::default()),
        given => serde_json::from_value(given).map_err(|error| refuse("", error.to_string())),
    }
}

/// The waits that a caller may end.
fn kind(caller: &Principal) -> SignalKind {
    match roles::permit(caller, Role::Operate) {
        Ok(()) => SignalKind::Any,
        Err(_) => SignalKind::Data,
    }
}

/// The idempotency key of a signal. It includes the signal's name, since the same webhook may go to several names.
fn signal_key(headers: &HeaderMap, name: &str) -> Result<Option<u128>, ApiError> {
    let key = match key::read(headers, key::IDEMPOTENCY)? {
        Some(key) => Some(key),
        None => key::read(headers, key::WEBHOOK)?,
    };
    Ok(key.map(|key| Json::from_value(&json!([name, key])).fingerprint()))
}

/// The body as it was sent; `{}` if it is empty, so that it differs from no answer.
async fn data(api: &Api, request: Request) -> Result<Json, ApiError> {
    let document = body::read_json(request, api.limits.request_bytes).await?;
    Ok(match document {
        Some(document) => Json::from_value(&document),
        None => Json::from_trusted("{}"),
    })
}

async fn send(
    api: &Api,
    caller: &Principal,
    run: RunId,
    signal: Signal,
    status: StatusCode,
) -> Result<Response, ApiError> {
    match api.node.router().signal(run, signal).await {
        Ok(summary) => Ok(answer::respond(status, summary)),
        Err(error) => {
            // Only the run knows that its step asks for an approval, so the missing role can be reported only now.
            if error.kind == ErrorKind::Forbidden && error.details["approvers"].is_null() {
                roles::permit(caller, Role::Operate)?;
            }
            Err(about(run, error.into()))
        }
    }
}
