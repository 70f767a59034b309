//! The routes for tools: list what steps can call, try a tool outside of any run, and control the circuit breakers.

use axum::Extension;
use axum::extract::{FromRequestParts, Path, RawQuery, Request, State};
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::response::Response;
use crane_actors::runtime::ToolView;
use crane_api_types::{Breaker, BreakerOrder, Tool, ToolTrial};
use crane_core::breaker::Mode;
use crane_core::plan::Finding;
use serde_json::Value;

use super::audit::Auditor;
use super::bodies;
use crate::api::access::roles;
use crate::api::http::error::ApiError;
use crate::api::http::routing::{Routes, handlers};
use crate::api::http::{answer, body, query};
use crate::api::state::Api;
use crate::life::Phase;
use crate::plan_file::Grammar;
use crate::token::principal::Principal;
use crate::token::role::Role;
use crate::tool_view;

pub(in crate::api) fn routes() -> Routes {
    Routes::default()
        .under_base(handlers!(get_tools))
        .under_base(handlers!(get_tool))
        .under_base(handlers!(post_test))
        .under_base(handlers!(post_breaker))
}

/// The tool that a path names.
pub(super) struct Named(pub(super) String);

impl FromRequestParts<Api> for Named {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, api: &Api) -> Result<Self, ApiError> {
        match Path::from_request_parts(parts, api).await {
            Ok(Path(name)) => Ok(Self(name)),
            Err(_) => Err(ApiError::tool_not_found("(not UTF-8)")),
        }
    }
}

pub(super) fn find(api: &Api, name: &str) -> Result<ToolView, ApiError> {
    let tool = api.node.runtime().tool(name);
    tool.ok_or_else(|| ApiError::tool_not_found(name))
}

/// The role `work` reads only the tools that it may declare.
fn permit_reading(caller: &Principal, tool: &ToolView) -> Result<(), ApiError> {
    match tool.declared.is_some() && caller.may_serve(&tool.spec.name) {
        true => Ok(()),
        false => roles::permit(caller, Role::Read),
    }
}

/// Lists the tools and the state of their breakers.
///
/// A token with only the role `work` gets the tools that it may declare.
#[utoipa::path(
    get, path = "/tools", tag = "tools", operation_id = "list_tools",
    responses((status = OK, body = Vec<Tool>, description = "The tools, sorted by name")),
)]
async fn get_tools(
    State(api): State<Api>,
    Extension(caller): Extension<Principal>,
) -> Result<Response, ApiError> {
    let mut tools = api.node.runtime().tools();
    tools.retain(|tool| permit_reading(&caller, tool).is_ok());
    let tools: Vec<_> = tools.iter().map(bodies::tools::Tool::of).collect();
    answer::json(StatusCode::OK, &tools)
}

/// Shows a tool: its input, its limits and its breaker.
#[utoipa::path(
    get, path = "/tools/{name}", tag = "tools", operation_id = "get_tool",
    params(("name" = String, Path, description = "The tool")),
    responses((status = OK, body = Tool, description = "The tool")),
)]
async fn get_tool(
    State(api): State<Api>,
    Extension(caller): Extension<Principal>,
    Named(name): Named,
) -> Result<Response, ApiError> {
    let tool = find(&api, &name)?;
    permit_reading(&caller, &tool)?;
    answer::json(StatusCode::OK, &bodies::tools::Tool::of(&tool))
}

/// Calls a tool once, outside any run. The body is its input.
#[utoipa::path(
    post, path = "/tools/{name}/test", tag = "tools", operation_id = "test_tool",
    params(("name" = String, Path, description = "The tool")),
    request_body(content = Value, content_type = "application/json"),
    responses((status = OK, body = ToolTrial, description = "The outcome of the call, also if it failed")),
)]
async fn post_test(
    State(api): State<Api>,
    Named(name): Named,
    request: Request,
) -> Result<Response, ApiError> {
    if api.life.phase() >= Phase::Draining {
        return Err(ApiError::stopping());
    }
    find(&api, &name)?;
    let input = document(&api, request).await?;
    let tried = api.node.runtime().try_tool(&name, input).await;
    let tried = tried.ok_or_else(|| ApiError::tool_not_found(&name))?;
    answer::json(StatusCode::OK, &tool_view::tried(tried))
}

/// Forces the breaker of a tool open or closed, or lets it follow its own rules again.
///
/// `auto` also ends a pause that a service has asked for with status 429, and wakes the steps that sleep through it.
/// `llm` and `agent` stand for the breakers of all models.
#[utoipa::path(
    post, path = "/tools/{name}/breaker", tag = "tools", operation_id = "force_breaker",
    params(
        ("name" = String, Path, description = "The tool"),
        ("all_nodes" = Option<bool>, Query, description = "Also on the other nodes of the cluster"),
    ),
    request_body(content = BreakerOrder, content_type = "application/json"),
    responses((status = OK, body = Breaker, description = "The new state of the breaker", headers(
        ("x-crane-unreachable" = Option<String>, description = "Nodes that did not respond"),
    ))),
)]
async fn post_breaker(
    auditor: Auditor,
    RawQuery(query): RawQuery,
    State(api): State<Api>,
    Named(name): Named,
    request: Request,
) -> Result<Response, ApiError> {
    find(&api, &name)?;
    let document = document(&api, request).await?;
    let mode = mode(&document)?;
    let [all_nodes] = query::values(query.as_deref(), ["all_nodes"])?;
    let all_nodes = query::flag("all_nodes", all_nodes)? == Some(true);
    let detail = match mode {
        Mode::ForcedOpen => "calls are blocked: the breaker was forced open",
        Mode::ForcedClosed => "all calls are let through: the breaker was forced closed",
        Mode::Auto => "the breaker follows its own rules again",
    };
    auditor.record("force_breaker", &format!("tool {name}"), detail);
    let missing = if all_nodes {
        api.node
            .router()
            .reports()
            .force_breaker(&name, mode)
            .await
            .missing
    } else {
        api.node.runtime().force_breaker(&name, mode);
        [].into()
    };
    let tool = find(&api, &name)?;
    let mut response = answer::json(StatusCode::OK, &tool_view::breaker(&tool.breaker))?;
    answer::name_missing(&mut response, &missing);
    Ok(response)
}

async fn document(api: &Api, request: Request) -> Result<Value, ApiError> {
    let (parts, body) = request.into_parts();
    let limit = api.limits.request_bytes;
    let read = body::read(&parts.headers, body, &[Grammar::Json], limit).await;
    read.map(|(_, value)| value)
}

fn mode(document: &Value) -> Result<Mode, ApiError> {
    let mut findings = Vec::new();
    let mut refuse = |path: &str, message: &str| {
        findings.push(Finding {
            path: path.to_owned(),
            message: message.to_owned(),
        });
    };
    let mut mode = Mode::Auto;
    match document {
        Value::Object(fields) => {
            match fields.get("state").map(Value::as_str) {
                Some(Some("auto")) => {}
                Some(Some("open")) => mode = Mode::ForcedOpen,
                Some(Some("closed")) => mode = Mode::ForcedClosed,
                Some(_) => refuse("state", "must be open, closed or auto"),
                None => refuse("state", "is missing; give open, closed or auto"),
            }
            for name in fields.keys().filter(|name| *name != "state") {
                refuse(
                    &crate::api::http::error::shorten(name),
                    "unknown field (known is state)",
                );
            }
        }
        _ => refuse("", "must be an object with \"state\""),
    }
    if findings.is_empty() {
        return Ok(mode);
    }
    Err(ApiError::invalid(&findings))
}
