//! The routes that store, list, test and delete subscriptions, and rotate their secrets. A *subscription* reports
//! events such as the end of a run, by posting to a URL or by starting a workflow or a stored plan. Each such
//! notification is a *delivery*.

use axum::Extension;
use axum::extract::{RawQuery, Request, State};
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::Response;
use crane_actors::notify::subscription::{self, Draft, Receiver, SubscriptionError};
use crane_actors::runtime::SavedSubscription;
use crane_api_types::{ErrorType, NewSubscription, Run, Subscription};
use crane_core::plan::check_id;
use serde_json::json;

use super::audit::Auditor;
use super::plans::{Named, failed, page, page_query, refuse_late};
use super::runs::submit::{accept, wait};
use crate::api::http::error::{ApiError, shorten};
use crate::api::http::routing::{Routes, handlers};
use crate::api::http::{answer, body};
use crate::api::state::Api;
use crate::token::principal::Principal;

pub(in crate::api) fn routes() -> Routes {
    Routes::default()
        .under_base(handlers!(get_subscriptions))
        .under_base(handlers!(
            put_subscription,
            get_subscription,
            delete_subscription
        ))
        .under_base(handlers!(post_rotate))
        .under_base(handlers!(post_test))
}

/// Stores a subscription, in place of the one that has its name.
///
/// A new subscription with a URL gets a secret, which only this response has. One that exists keeps its secret, and is
/// resumed if it was paused. All nodes of a cluster follow the change within five seconds.
#[utoipa::path(
    put, path = "/subscriptions/{name}", tag = "subscriptions", operation_id = "put_subscription",
    params(("name" = String, Path, pattern = r"^[A-Za-z_][A-Za-z0-9_-]{0,63}$",
        description = "The name: a letter or `_`, then letters, digits, `_` and `-`, up to 64 characters")),
    request_body = NewSubscription,
    responses(
        (status = CREATED, body = Subscription, description = "The subscription is stored"),
        (status = OK, body = Subscription, description = "The subscription is stored in place of another one"),
    ),
)]
async fn put_subscription(
    auditor: Auditor,
    State(api): State<Api>,
    Named(name): Named,
    request: Request,
) -> Result<Response, ApiError> {
    refuse_late(&api)?;
    let new: NewSubscription = body::read_options(request, api.limits.request_bytes).await?;
    let draft = Draft {
        url: new.url,
        plan: new.plan,
        events: new.events,
        labels: new.labels,
        links: new.links,
    };
    let saved = api.node.runtime().put_subscription(&name, draft).await;
    let saved = saved.map_err(|error| refusal(error, &name))?;
    let detail = "the subscription was stored";
    auditor.record("put_subscription", &subject(&name), detail);
    respond(&api, saved)
}

/// Lists the subscriptions, sorted by name.
#[utoipa::path(
    get, path = "/subscriptions", tag = "subscriptions", operation_id = "list_subscriptions",
    params(
        ("limit" = Option<u8>, Query, minimum = 1, maximum = 100,
            description = "Return at most this many subscriptions; 10 by default"),
        ("before" = Option<String>, Query, pattern = r"^[A-Za-z_][A-Za-z0-9_-]{0,63}$",
            description = "For the next page: the header `x-next` of the last response"),
    ),
    responses((status = OK, body = Vec<Subscription>, description = "The subscriptions of the page", headers(
        ("x-next" = Option<String>, description = "The value for `before` of the next page, if there is one"),
    ))),
)]
async fn get_subscriptions(
    State(api): State<Api>,
    RawQuery(query): RawQuery,
) -> Result<Response, ApiError> {
    let (before, limit) = page_query(query.as_deref(), |name| check_id("name", name).is_ok())?;
    let runtime = api.node.runtime();
    let all = runtime.subscriptions(before.as_deref(), limit + 1).await;
    let all = Vec::from_iter(all.map_err(failed)?.iter().map(|one| view(&api, one)));
    page(all, limit, |one| &one.name)
}

/// Shows a subscription, without its secret.
#[utoipa::path(
    get, path = "/subscriptions/{name}", tag = "subscriptions", operation_id = "get_subscription",
    params(("name" = String, Path, description = "The subscription")),
    responses((status = OK, body = Subscription, description = "The subscription")),
)]
async fn get_subscription(
    State(api): State<Api>,
    Named(name): Named,
) -> Result<Response, ApiError> {
    let found = api.node.runtime().subscription(&name).await;
    let found = found.map_err(|error| refusal(error, &name))?;
    answer::json(StatusCode::OK, &view(&api, &found))
}

/// Deletes a subscription. Its unfinished deliveries fail at their next attempt.
#[utoipa::path(
    delete, path = "/subscriptions/{name}", tag = "subscriptions", operation_id = "delete_subscription",
    params(("name" = String, Path, description = "The subscription")),
    responses((status = OK, body = Subscription, description = "The subscription is deleted")),
)]
async fn delete_subscription(
    auditor: Auditor,
    State(api): State<Api>,
    Named(name): Named,
) -> Result<Response, ApiError> {
    refuse_late(&api)?;
    let removed = api.node.runtime().remove_subscription(&name).await;
    let removed = removed.map_err(|error| refusal(error, &name))?;
    let detail = "the subscription was deleted";
    auditor.record("delete_subscription", &subject(&name), detail);
    answer::json(StatusCode::OK, &view(&api, &removed))
}

/// Gives a subscription a new secret, which only this response has. For 24 hours the old one signs as well.
#[utoipa::path(
    post, path = "/subscriptions/{name}/rotate", tag = "subscriptions", operation_id = "rotate_subscription",
    params(("name" = String, Path, description = "The subscription")),
    responses(
        (status = OK, body = Subscription, description = "The subscription with its new secret"),
        (status = CONFLICT, body = crane_api_types::ApiError, description = "It starts a plan, so it has no secret"),
    ),
)]
async fn post_rotate(
    auditor: Auditor,
    State(api): State<Api>,
    Named(name): Named,
) -> Result<Response, ApiError> {
    refuse_late(&api)?;
    let saved = api.node.runtime().rotate_subscription(&name).await;
    let saved = saved.map_err(|error| refusal(error, &name))?;
    let detail = "the secret was replaced";
    auditor.record("rotate_subscription", &subject(&name), detail);
    respond(&api, saved)
}

/// Sends a message of the type `subscription.test`, also if the subscription is paused. A URL gets one attempt.
#[utoipa::path(
    post, path = "/subscriptions/{name}/test", tag = "subscriptions", operation_id = "test_subscription",
    params(
        ("name" = String, Path, description = "The subscription"),
        ("wait" = Option<String>, Query, example = "20s", pattern = r"^([1-9][0-9]{0,2}ms|[1-9]s|[1-5][0-9]s|60s)$",
            description = "Respond when the delivery has ended, but after this time (1ms to 60s) at the latest"),
    ),
    responses(
        (status = CREATED, body = Run, description = "The run that delivers the message"),
        (status = CONFLICT, body = crane_api_types::ApiError, description = "The `concurrency` of the subscription's plan refuses the run"),
        (status = UNPROCESSABLE_ENTITY, body = crane_api_types::ApiError, description = "The subscription's plan cannot be started"),
        (status = TOO_MANY_REQUESTS, body = crane_api_types::ApiError, description = "Too many runs are waiting"),
    ),
)]
async fn post_test(
    State(api): State<Api>,
    Extension(caller): Extension<Principal>,
    Named(name): Named,
    RawQuery(query): RawQuery,
) -> Result<Response, ApiError> {
    api.admit()?;
    let wait = wait(query.as_deref())?;
    let request = api.node.runtime().test_delivery(&name).await;
    let mut request = request.map_err(|error| refusal(error, &name))?;
    request.by = caller.name;
    accept(&api, request, wait).await
}

/// The response to a write, which no cache may keep.
fn respond(api: &Api, saved: SavedSubscription) -> Result<Response, ApiError> {
    let status = match saved.is_new {
        true => StatusCode::CREATED,
        false => StatusCode::OK,
    };
    let mut shown = view(api, &saved.subscription);
    shown.secret = saved.secret;
    let mut response = answer::json(status, &shown)?;
    let headers = response.headers_mut();
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    Ok(response)
}

fn view(api: &Api, stored: &subscription::Subscription) -> Subscription {
    let (url, plan) = match stored.receiver.clone() {
        Receiver::Url(url) => (Some(url), None),
        Receiver::Plan(plan) => (None, Some(plan)),
    };
    Subscription {
        name: stored.name.clone(),
        url,
        plan,
        events: stored.types().map(str::to_owned).collect(),
        labels: stored.labels.clone(),
        links: stored.links,
        paused: stored.paused.is_some(),
        paused_reason: stored.paused.clone(),
        created_at: stored.created_at,
        updated_at: stored.updated_at,
        old_secret_expires_at: stored.old_secret_expires_at(api.node.runtime().now()),
        secret: None,
    }
}

fn subject(name: &str) -> String {
    format!("subscription {name}")
}

fn refusal(error: SubscriptionError, name: &str) -> ApiError {
    let name = shorten(name);
    let (kind, detail) = match error {
        SubscriptionError::Invalid(findings) => return ApiError::invalid(&findings),
        SubscriptionError::Store(error) => return failed(error),
        SubscriptionError::NotFound => (
            ErrorType::NotFound,
            format!("unknown subscription \"{name}\"; `crane subscriptions list` shows all"),
        ),
        SubscriptionError::NoSecret => (
            ErrorType::Conflict,
            format!("subscription \"{name}\" starts a plan, so it has no secret to rotate"),
        ),
    };
    ApiError::new(kind, detail).with(json!({ "subscription": name }))
}
