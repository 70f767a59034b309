//! The routes that put, list, show and delete *caps*, which are cluster-wide limits.

use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use crane_api_types::{Cap, CapSettings, ErrorType};
use crane_core::cap::{self, Per, Settings};
use crane_core::limits;
use crane_core::plan::{self, Finding};
use crane_router::CapUsage;
use serde_json::json;

use super::audit::Auditor;
use super::plans::{Named, failed, refuse_late};
use crate::api::http::error::{ApiError, shorten};
use crate::api::http::routing::{Routes, handlers};
use crate::api::http::{answer, body};
use crate::api::state::Api;

pub(in crate::api) fn routes() -> Routes {
    Routes::default()
        .under_base(handlers!(get_caps))
        .under_base(handlers!(put_cap, get_cap, delete_cap))
}

/// Stores a cap under a name, in place of the one that has it.
///
/// It holds on this node at once, and on all others within 5 seconds. A new cap starts with full buckets; a changed
/// one keeps what is in them.
#[utoipa::path(
    put, path = "/caps/{name}", tag = "caps", operation_id = "put_cap",
    params(("name" = String, Path, pattern = r"^[A-Za-z0-9_][A-Za-z0-9_.-]{0,63}$",
        description = "The name: letters, digits and `_`, then also `.` and `-`, up to 64 characters")),
    request_body = CapSettings,
    responses(
        (status = CREATED, body = Cap, description = "The cap is stored"),
        (status = OK, body = Cap, description = "The cap is stored in place of another one, or was stored already"),
        (status = CONFLICT, body = crane_api_types::ApiError, description = "A node is of a version without caps, or there are 1,000 caps"),
    ),
)]
async fn put_cap(
    auditor: Auditor,
    State(api): State<Api>,
    Named(name): Named,
    request: Request,
) -> Result<Response, ApiError> {
    refuse_late(&api)?;
    let document = body::read_json(request, api.limits.request_bytes).await?;
    check_name(&name)?;
    let settings = Settings::read(&document.unwrap_or_default());
    let settings = settings.map_err(|findings| ApiError::invalid(&findings))?;
    let link = api.node.router().caps();
    let outdated = link.announce().await;
    if let Some(node) = outdated.first() {
        let detail = format!(
            "node {node} is of a version that would ignore caps; upgrade all nodes before you put one"
        );
        return Err(ApiError::new(ErrorType::Conflict, detail).with(json!({ "nodes": outdated })));
    }
    let put = api.node.runtime().put_cap(&name, &settings).await;
    let (stored, is_new) = put.map_err(failed)?.ok_or_else(|| {
        let most = limits::CAPS;
        let detail = format!("there are {most} caps; delete one, or use one cap with per: tenant");
        ApiError::new(ErrorType::Conflict, detail)
    })?;
    auditor.record("put_cap", &format!("cap {name}"), "the cap was stored");
    link.announce().await;
    let status = match is_new {
        true => StatusCode::CREATED,
        false => StatusCode::OK,
    };
    answer::json(status, &view(&name, &stored, link.usage().await.as_ref()))
}

/// Lists all caps with their present use, sorted by name.
#[utoipa::path(
    get, path = "/caps", tag = "caps", operation_id = "list_caps",
    responses((status = OK, body = Vec<Cap>, description = "All caps")),
)]
async fn get_caps(State(api): State<Api>) -> Result<Response, ApiError> {
    let stored = api.node.runtime().stored_caps().await.map_err(failed)?;
    let usage = match stored.is_empty() {
        true => None,
        false => api.node.router().caps().usage().await,
    };
    let caps = stored.iter();
    let caps = caps.map(|(name, cap)| view(name, cap, usage.as_ref()));
    answer::json(StatusCode::OK, &caps.collect::<Vec<_>>())
}

/// Shows a cap with its present use.
#[utoipa::path(
    get, path = "/caps/{name}", tag = "caps", operation_id = "get_cap",
    params(("name" = String, Path, description = "The cap")),
    responses((status = OK, body = Cap, description = "The cap")),
)]
async fn get_cap(State(api): State<Api>, Named(name): Named) -> Result<Response, ApiError> {
    let stored = api.node.runtime().stored_caps().await.map_err(failed)?;
    let Some(cap) = stored.get(name.as_str()) else {
        return Err(not_found(&api, &name).await);
    };
    let usage = api.node.router().caps().usage().await;
    answer::json(StatusCode::OK, &view(&name, cap, usage.as_ref()))
}

/// Deletes a cap. The calls that wait for it go on.
#[utoipa::path(
    delete, path = "/caps/{name}", tag = "caps", operation_id = "delete_cap",
    params(("name" = String, Path, description = "The cap")),
    responses((status = NO_CONTENT, description = "The cap is deleted")),
)]
async fn delete_cap(
    auditor: Auditor,
    State(api): State<Api>,
    Named(name): Named,
) -> Result<Response, ApiError> {
    refuse_late(&api)?;
    let runtime = api.node.runtime();
    if check_name(&name).is_err() || !runtime.delete_cap(&name).await.map_err(failed)? {
        return Err(not_found(&api, &name).await);
    }
    auditor.record("delete_cap", &format!("cap {name}"), "the cap was deleted");
    api.node.router().caps().announce().await;
    Ok(StatusCode::NO_CONTENT.into_response())
}

fn check_name(name: &str) -> Result<(), ApiError> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "_.-".contains(c);
    if (1..=64).contains(&name.len())
        && name.chars().all(is_allowed)
        && !name.starts_with(['.', '-'])
    {
        return Ok(());
    }
    Err(ApiError::invalid(&[Finding {
        path: "name".to_owned(),
        message: format!(
            "invalid name {:?}; use up to 64 letters, digits, _, . and -, and begin with none of the last two",
            shorten(name)
        ),
    }]))
}

async fn not_found(api: &Api, name: &str) -> ApiError {
    let (name, stored) = (shorten(name), api.node.runtime().stored_caps().await);
    let stored = stored.unwrap_or_default();
    let nearest = plan::nearest(&name, stored.keys().map(|known| &**known));
    let detail = format!("there is no cap {name:?}{nearest}");
    ApiError::new(ErrorType::NotFound, detail).with(json!({ "cap": name }))
}

fn view(name: &str, cap: &cap::Cap, usage: Option<&CapUsage>) -> Cap {
    let settings = &cap.settings;
    let used = usage.map(|(_, all)| all.get(name).copied().unwrap_or_default());
    let per = match settings.per {
        Per::Cluster => "cluster",
        Per::Tenant => "tenant",
    };
    Cap {
        name: name.to_owned(),
        on: settings.on.clone(),
        per: per.to_owned(),
        parallel: settings.parallel,
        rate: settings.rate.as_ref().map(ToString::to_string),
        burst: settings.burst,
        tokens: settings.tokens.as_ref().map(ToString::to_string),
        token_burst: settings.token_burst,
        created_at: cap.created_at.to_string(),
        updated_at: cap.updated_at.to_string(),
        owner: usage.map(|(owner, _)| owner.to_string()),
        running: used.map(|used| used.running),
        waiting_tenants: used.map(|used| used.waiting_tenants),
    }
}
