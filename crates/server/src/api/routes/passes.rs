//! `POST /passes`: a backend creates a *pass*, the encrypted token with which its web page uses [`super::chat`]. The
//! request for a pass is an `Order`, and its `sight` says what the page may see of the thread's runs.

use axum::Extension;
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::response::Response;
use crane_actors::passes::Order;
use crane_api_types::{ChatPass, ErrorType, NewChatPass};
use crane_core::limits;
use crane_core::plan::Finding;
use crane_router::RouteError;
use serde_json::{Map, Value};

use super::follow_links::ttl;
use super::runs::people::person;
use crate::api::access::bound::Scope;
use crate::api::http::error::ApiError;
use crate::api::http::routing::{Routes, handlers};
use crate::api::http::{answer, body};
use crate::api::state::Api;
use crate::token::principal::Principal;

pub(super) fn routes() -> Routes {
    Routes::default().under_base(handlers!(post_pass))
}

/// Makes a pass with which a page of any origin chats with one thread.
///
/// The pass fixes the workflow, the labels and all inputs but `text` and `files`. It is stored nowhere, and only
/// erasing its thread or its tenant revokes it before it expires.
#[utoipa::path(
    post, path = "/passes", tag = "chat", operation_id = "create_chat_pass",
    request_body = NewChatPass,
    responses(
        (status = OK, body = ChatPass, description = "The pass"),
        (status = CONFLICT, body = crane_api_types::ApiError, description = "The tenant is being erased"),
    ),
)]
async fn post_pass(
    State(api): State<Api>,
    scope: Option<Scope>,
    Extension(caller): Extension<Principal>,
    request: Request,
) -> Result<Response, ApiError> {
    let asked: Map<_, _> = body::read_options(request, api.limits.request_bytes).await?;
    let asked = serde_path_to_error::deserialize(Value::Object(asked));
    let asked: NewChatPass = asked.map_err(|error| {
        let (path, message) = (error.path().to_string(), error.inner().to_string());
        ApiError::invalid(&[Finding { path, message }])
    })?;
    if asked.workflow.is_empty() {
        let path = "workflow".to_owned();
        let message = "no workflow is given; name the one that gets the messages".to_owned();
        return Err(ApiError::invalid(&[Finding { path, message }]));
    }
    let ttl = ttl(
        asked.ttl.as_deref(),
        limits::PASS_TTL,
        limits::LONGEST_PASS_TTL,
    )?;
    let runtime = api.node.runtime();
    let expires_at = runtime.now().after(ttl);
    let mut order = Order::new(asked.workflow.into(), expires_at);
    order.maker = caller.name;
    let named = asked.on_behalf_of.map(|name| person("on_behalf_of", &name));
    order.on_behalf_of = named
        .transpose()
        .map_err(|found| ApiError::invalid(&[found]))?;
    order.labels = asked.labels.unwrap_or_default();
    order.regenerate = asked.regenerate.unwrap_or(false);
    order.sight.steps = asked.steps;
    order.sight.tools = asked.tools.unwrap_or_default();
    order.sight.confirm = asked.confirm.unwrap_or_default();
    order.sight.unstreamed = asked.unstreamed.unwrap_or(false);
    order.sight.sources = asked.sources.unwrap_or(false);
    order.sight.reasoning = asked.reasoning.unwrap_or(false);
    order.sight.fixed = asked.input.unwrap_or_default();
    if let Some(scope) = &scope {
        scope.set_labels(&mut order.labels)?;
        scope.check_workflow(&order.workflow).await?;
    }
    if api.node.router().runs_move() {
        runtime.check_upgraded().await.map_err(RouteError::from)?;
    }
    let token = Box::pin(runtime.make_pass(order)).await;
    let token = token.map_err(RouteError::from)?;
    let pass = ChatPass::new(token, public_url(&api).await?, expires_at);
    answer::json(StatusCode::OK, &pass)
}

/// Where pages reach this node.
pub(super) async fn public_url(api: &Api) -> Result<String, ApiError> {
    let url = api.node.runtime().public_url().await;
    url.as_deref().map(str::to_owned).ok_or_else(|| {
        let detail = "no page could use the pass, since this node does not listen; use a server (crane serve)";
        ApiError::new(ErrorType::Unavailable, detail)
    })
}
