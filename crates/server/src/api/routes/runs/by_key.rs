//! `GET /runs/by-key`: finds the run that was started with an idempotency key.
//!
//! A run's id follows from its key and its tenant, so this needs no index. An SDK hashes a key that a header cannot
//! carry, and the ids of stored runs depend on those hashes. So the route knows both, and every client can ask with the
//! key as the user wrote it.

use axum::extract::{RawQuery, State};
use axum::http::StatusCode;
use axum::response::Response;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use blake2::Blake2b;
use blake2::digest::consts::U12;
use crane_api_types::{ErrorType, RunSummary};
use crane_core::limits::{REQUEST_KEY_BYTES, SOUGHT_KEY_BYTES};
use crane_router::RouteError;
use sha2::{Digest as _, Sha256};

use super::scores::ScoresOfRuns;
use crate::api::access::bound::{Scope, checked_tenant};
use crate::api::http::error::ApiError;
use crate::api::http::{answer, query};
use crate::api::state::Api;

/// Finds a run by its idempotency key.
///
/// A key counts within its tenant. A caller that is bound to a tenant finds only the runs of that tenant.
#[utoipa::path(
    get, path = "/runs/by-key", tag = "runs", operation_id = "find_run",
    params(
        ("key" = String, Query, min_length = 1, max_length = 1024,
            description = "The `Idempotency-Key` of the request that has created the run, or the `key` that an SDK was given"),
        ("tenant" = Option<String>, Query,
            description = "Its tenant, on a node with `[tenants]`; by default that of the runs without the label"),
        ("label" = Option<Vec<String>>, Query,
            description = "Labels as NAME=VALUE, for a caller that does not know which of them names the tenant. The others have no effect"),
    ),
    responses(
        (status = OK, body = RunSummary, description = "The summary of the run"),
        (status = NOT_FOUND, body = crane_api_types::ApiError, description = "No run has the key, or it was removed or erased"),
    ),
)]
pub(super) async fn get_run_by_key(
    State(api): State<Api>,
    scope: Option<Scope>,
    RawQuery(query): RawQuery,
) -> Result<Response, ApiError> {
    let [key, tenant] = query::values(query.as_deref(), ["key", "tenant"])?;
    let key = key.filter(|key| (1..=SOUGHT_KEY_BYTES).contains(&key.len()));
    let rule = || format!("must have 1 to {SOUGHT_KEY_BYTES} bytes");
    let key = key.ok_or_else(|| ApiError::parameter("key", rule()))?;
    let mut labels = query::labels(query.as_deref())?;
    let labeled = (api.node.runtime().tenant_label()).and_then(|label| labels.remove(label));
    let tenant = checked_tenant(&api, scope.as_ref(), tenant.or(labeled))?;
    for sent in sent_forms(&key) {
        let id = Box::pin(api.node.runtime().id_of_key(&sent, tenant.as_deref())).await;
        let id = id.map_err(RouteError::from)?;
        let is_visible = match &scope {
            Some(scope) => scope.owns(id).await?,
            None => true,
        };
        if is_visible && let Some(summary) = api.node.router().summary(id).await? {
            let scores = ScoresOfRuns::read_or_none(&api, vec![id]).await;
            return Ok(answer::respond(StatusCode::OK, scores.add_to(id, summary)));
        }
    }
    Err(not_found(&api, &key, tenant.as_deref()))
}

/// The longest key that the TypeScript SDK sends as it is.
const PLAIN_IN_TYPESCRIPT: usize = 200;

/// The values of `Idempotency-Key` that Python, TypeScript and other clients send for a user's key.
fn sent_forms(key: &str) -> Vec<String> {
    let is_visible_ascii = key.bytes().all(|byte| byte.is_ascii_graphic());
    let mut forms = Vec::new();
    if is_visible_ascii && key.len() <= REQUEST_KEY_BYTES {
        forms.push(key.to_owned());
    } else {
        let hash = Blake2b::<U12>::new_with_prefix("key").chain_update(key);
        forms.push(hex::encode(hash.finalize()));
    }
    if !is_visible_ascii || key.len() > PLAIN_IN_TYPESCRIPT {
        let hash = URL_SAFE_NO_PAD.encode(Sha256::digest(key));
        forms.push(format!("sha256:{hash:.22}"));
    }
    forms
}

fn not_found(api: &Api, key: &str, tenant: Option<&str>) -> ApiError {
    let detail = match (tenant, api.node.runtime().tenant_label()) {
        (Some(tenant), _) => format!("no run of the tenant \"{tenant}\" has the key {key:?}"),
        (None, Some(_)) => format!(
            "no run without a tenant has the key {key:?}; for the run of a tenant, name that tenant too"
        ),
        (None, None) => format!("no run has the key {key:?}"),
    };
    ApiError::new(ErrorType::RunNotFound, detail)
}
