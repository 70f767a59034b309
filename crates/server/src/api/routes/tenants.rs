//! The routes for tenants: their load and costs over all nodes, and their weights.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::convert::Infallible;

use axum::extract::{FromRequestParts, Path, RawQuery, Request, State};
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::response::Response;
use crane_actors::runtime::TenantFigures;
use crane_api_types::{ErrorType, Tenant as TenantView, TenantSettings};
use crane_core::money::Usd;
use crane_core::plan::Finding;
use crane_core::tenant::Tenant;
use crane_core::{NodeName, limits};
use serde_json::Value;

use super::audit::Auditor;
use super::plans::{failed, refuse_late};
use crate::api::http::error::ApiError;
use crate::api::http::routing::{Routes, handlers};
use crate::api::http::{answer, body, query};
use crate::api::state::Api;

pub(in crate::api) fn routes() -> Routes {
    Routes::default()
        .under_base(handlers!(get_tenants))
        .under_base(handlers!(get_tenant, put_tenant))
}

/// Lists the tenants that have a load, a cost today or a weight.
///
/// The list is empty on a node without `[tenants]`.
#[utoipa::path(
    get, path = "/tenants", tag = "tenants", operation_id = "list_tenants",
    params(
        ("sort" = Option<String>, Query, pattern = "^(name|wait|runs|cost)$",
            description = "By name (the default), or with the longest wait, the most runs or the highest cost first"),
        ("limit" = Option<u32>, Query, minimum = 1, maximum = 100_000,
            description = "Return at most this many tenants; 1000 by default"),
    ),
    responses((status = OK, body = Vec<crane_api_types::Tenant>, description = "The first tenants", headers(
        ("x-total-count" = u64, description = "The number of tenants without the limit"),
        ("x-crane-unreachable" = Option<String>, description = "Nodes that did not respond"),
    ))),
)]
async fn get_tenants(
    State(api): State<Api>,
    RawQuery(query): RawQuery,
) -> Result<Response, ApiError> {
    let [sort, limit] = query::values(query.as_deref(), ["sort", "limit"])?;
    let most = limits::MOST_LISTED_TENANTS;
    let limit = query::number(limit, limits::LISTED_TENANTS)
        .filter(|limit| (1..=most).contains(limit))
        .ok_or_else(|| ApiError::parameter("limit", format!("must be from 1 to {most}")))?;
    let rank: fn(&TenantView) -> u64 = match sort.as_deref() {
        None | Some("name") => |_| 0,
        Some("wait") => |tenant| tenant.oldest_wait_ms.map_or(0, |wait| wait + 1),
        Some("runs") => |tenant| (tenant.active_runs + tenant.pending_runs) as u64,
        Some("cost") => |tenant| Usd::from_dollars(tenant.cost_today_usd).map_or(0, |usd| usd.0),
        Some(_) => {
            return Err(ApiError::parameter(
                "sort",
                "must be name, wait, runs or cost",
            ));
        }
    };
    let (mut tenants, missing) = match api.node.runtime().tenant_label() {
        Some(_) => Box::pin(views(&api, None)).await?,
        None => Default::default(),
    };
    tenants.sort_by_key(|tenant| Reverse(rank(tenant)));
    let total = tenants.len();
    tenants.truncate(limit);
    let mut response = answer::json(StatusCode::OK, &tenants)?;
    response.headers_mut().insert("x-total-count", total.into());
    answer::name_missing(&mut response, &missing);
    Ok(response)
}

/// Shows a tenant. A tenant need not be created, so any name has figures.
#[utoipa::path(
    get, path = "/tenants/{name}", tag = "tenants", operation_id = "get_tenant",
    params(("name" = String, Path, description = "The value of the tenant label")),
    responses(
        (status = OK, body = crane_api_types::Tenant, description = "The tenant", headers(
            ("x-crane-unreachable" = Option<String>, description = "Nodes that did not respond"),
        )),
        (status = CONFLICT, body = crane_api_types::ApiError, description = "The node has no `[tenants]`"),
    ),
)]
async fn get_tenant(
    State(api): State<Api>,
    TenantName(name): TenantName,
) -> Result<Response, ApiError> {
    Box::pin(respond(&api, &find(&api, &name)?)).await
}

/// Sets the weight of a tenant.
///
/// It holds at once on this node and within five seconds on the others, also for what is waiting already.
#[utoipa::path(
    put, path = "/tenants/{name}", tag = "tenants", operation_id = "put_tenant",
    params(("name" = String, Path, description = "The value of the tenant label")),
    request_body = TenantSettings,
    responses(
        (status = OK, body = crane_api_types::Tenant, description = "The weight is saved"),
        (status = CONFLICT, body = crane_api_types::ApiError, description = "The node has no `[tenants]`, or too many tenants have a weight"),
    ),
)]
async fn put_tenant(
    auditor: Auditor,
    State(api): State<Api>,
    TenantName(name): TenantName,
    request: Request,
) -> Result<Response, ApiError> {
    refuse_late(&api)?;
    let weight = weight(&body::read_options(request, api.limits.request_bytes).await?)?;
    let tenant = find(&api, &name)?;
    let set = api.node.runtime().set_tenant_weight(&name, weight).await;
    if !set.map_err(failed)? {
        let most = limits::WEIGHTED_TENANTS;
        let detail = format!("{most} tenants have a weight already; set another one back to 1");
        return Err(ApiError::new(ErrorType::Conflict, detail));
    }
    let detail = format!("the weight was set to {weight}");
    auditor.record("put_tenant", &format!("tenant {name}"), &detail);
    Box::pin(respond(&api, &tenant)).await
}

/// The weight in the body of a request.
fn weight(settings: &Value) -> Result<u32, ApiError> {
    let refuse = |path: &str, message: String| {
        let path = format!("{path:.64}");
        ApiError::invalid(&[Finding { path, message }])
    };
    let mut fields = settings.as_object().into_iter().flatten();
    if let Some((other, _)) = fields.find(|(field, _)| *field != "weight") {
        let message = "unknown field; a tenant has only a weight. Limit its money with [budgets.labels], and its calls with a cap";
        return Err(refuse(other, message.to_owned()));
    }
    let most = limits::TENANT_WEIGHT;
    let weight = settings["weight"].as_u64();
    weight
        .and_then(|weight| u32::try_from(weight).ok())
        .filter(|weight| (1..=most).contains(weight))
        .ok_or_else(|| refuse("weight", format!("must be a whole number from 1 to {most}")))
}

/// The name in a path. One that is not UTF-8 is empty, since any other text could name a tenant.
pub(super) struct TenantName(pub(super) String);

impl FromRequestParts<Api> for TenantName {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, api: &Api) -> Result<Self, Infallible> {
        let name = Path::<String>::from_request_parts(parts, api).await;
        Ok(Self(name.map(|Path(name)| name).unwrap_or_default()))
    }
}

/// The tenant with the name in a path.
pub(super) fn find(api: &Api, name: &str) -> Result<Tenant, ApiError> {
    if api.node.runtime().tenant_label().is_none() {
        let detail = "this node has no tenants; set [tenants] label in its configuration";
        return Err(ApiError::new(ErrorType::Conflict, detail));
    }
    Tenant::named(name)
        .map_err(|rule| ApiError::new(ErrorType::NotFound, format!("no such tenant; {rule}")))
}

async fn respond(api: &Api, tenant: &Tenant) -> Result<Response, ApiError> {
    let (mut found, missing) = views(api, Some(tenant)).await?;
    let idle = || view(tenant, 1, &TenantFigures::default());
    let mut response = answer::json(StatusCode::OK, &found.pop().unwrap_or_else(idle))?;
    answer::name_missing(&mut response, &missing);
    Ok(response)
}

/// All tenants by name, or only one, and the nodes whose figures are missing.
async fn views(
    api: &Api,
    only: Option<&Tenant>,
) -> Result<(Vec<TenantView>, BTreeSet<NodeName>), ApiError> {
    let mut weights = api.node.runtime().tenant_weights().await.map_err(failed)?;
    weights.retain(|tenant, _| only.is_none_or(|only| only == tenant));
    let (mut all, missing) = api.node.router().reports().tenants(only).await?;
    for tenant in weights.keys() {
        all.entry(tenant.clone()).or_default();
    }
    let weight = |tenant: &Tenant| weights.get(tenant).copied().unwrap_or(1);
    let views = all
        .iter()
        .map(|(tenant, figures)| view(tenant, weight(tenant), figures));
    Ok((views.collect(), missing))
}

fn view(tenant: &Tenant, weight: u32, figures: &TenantFigures) -> TenantView {
    let wait = figures.oldest_wait;
    TenantView {
        name: tenant.name().map(str::to_owned),
        weight,
        active_runs: figures.active_runs,
        pending_runs: figures.pending_runs,
        running_calls: figures.running_calls,
        waiting_calls: figures.waiting_calls,
        oldest_wait_ms: wait.and_then(|wait| u64::try_from(wait.as_millis()).ok()),
        cost_today_usd: Usd(figures.used.cost).dollars(),
        tokens_today: figures.used.tokens,
    }
}
