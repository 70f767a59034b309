//! `POST /runs/{id}/erase` and `POST /tenants/{name}/erase`. Each starts a job, which is a run.

use axum::Extension;
use axum::extract::{RawQuery, State};
use axum::http::StatusCode;
use axum::response::Response;
use crane_api_types::Run;
use crane_core::limits;

use super::runs::submit::{respond, wait};
use super::tenants::TenantName;
use crate::api::http::answer::Named;
use crate::api::http::error::ApiError;
use crate::api::http::routing::{Routes, handlers};
use crate::api::state::Api;
use crate::token::principal::Principal;

pub(in crate::api) fn routes() -> Routes {
    Routes::default()
        .under_base(handlers!(post_erase_run))
        .under_base(handlers!(post_erase_tenant))
}

/// Erases an ended run, with its children, forks and deliveries, and the files that only they name.
///
/// Any of these runs that has not ended is stopped without undos. A new run does the work, and can be followed like any
/// other. Its result is `{runs, stopped, files, note}`.
#[utoipa::path(
    post, path = "/runs/{id}/erase", tag = "runs", operation_id = "erase_run",
    params(
        ("id" = String, Path, format = "uuid", description = "The run"),
        ("wait" = Option<String>, Query, example = "30s", pattern = r"^([1-9][0-9]{0,2}ms|[1-9]s|[1-5][0-9]s|60s)$", description = "Respond when the new run has ended, but after this time (1ms to 60s) at the latest. The default is 10s"),
    ),
    responses(
        (status = ACCEPTED, body = Run, description = "The run that erases", headers(("location" = String, description = "URL path of that run"))),
        (status = CONFLICT, body = crane_api_types::ApiError, description = "The run or its parent has not ended"),
    ),
)]
async fn post_erase_run(
    State(api): State<Api>,
    Extension(caller): Extension<Principal>,
    Named(id): Named,
    RawQuery(query): RawQuery,
) -> Result<Response, ApiError> {
    api.admit()?;
    let wait = api.wait(wait(query.as_deref())?.unwrap_or(limits::ERASURE_WAIT));
    let job = Box::pin(api.node.router().erase_run(id, caller.name, Some(wait))).await?;
    Ok(respond(job, StatusCode::ACCEPTED))
}

/// Erases a tenant: its runs, files, todos, subscriptions and settings.
///
/// Its unfinished runs are stopped without undos, and its new runs are refused until the work is done. A new run does
/// that work, and can be followed like any other. Its result is `{runs, stopped, files, note}`.
#[utoipa::path(
    post, path = "/tenants/{name}/erase", tag = "tenants", operation_id = "erase_tenant",
    params(
        ("name" = String, Path, description = "The value of the tenant's label"),
        ("wait" = Option<String>, Query, example = "30s", pattern = r"^([1-9][0-9]{0,2}ms|[1-9]s|[1-5][0-9]s|60s)$", description = "Respond when the new run has ended, but after this time (1ms to 60s) at the latest"),
    ),
    responses(
        (status = ACCEPTED, body = Run, description = "The run that erases", headers(("location" = String, description = "URL path of that run"))),
        (status = OK, body = Run, description = "The run that is erasing this tenant already"),
        (status = CONFLICT, body = crane_api_types::ApiError, description = "`tenants.label` is not set"),
    ),
)]
async fn post_erase_tenant(
    State(api): State<Api>,
    Extension(caller): Extension<Principal>,
    TenantName(name): TenantName,
    RawQuery(query): RawQuery,
) -> Result<Response, ApiError> {
    api.admit()?;
    super::tenants::find(&api, &name)?;
    let wait = wait(query.as_deref())?.map(|wait| api.wait(wait));
    let job = Box::pin(api.node.router().erase_tenant(&name, caller.name, wait)).await?;
    Ok(respond(job, StatusCode::ACCEPTED))
}
