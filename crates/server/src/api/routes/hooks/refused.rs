//! `GET /refused-hooks`: lists the incoming webhooks that the nodes refused. The entries are stored in the audit log,
//! but `GET /audit` leaves them out.

use axum::extract::{RawQuery, State};
use axum::response::Response;
use crane_actors::activity::{AuditKind, AuditQuery, AuditRecord};
use crane_api_types::{ErrorType, RefusedHook};
use crane_core::limits;
use serde::Serialize;

use crate::api::http::error::ApiError;
use crate::api::http::routing::{Routes, handlers};
use crate::api::http::{answer, query};
use crate::api::routes::audit;
use crate::api::routes::plans::{page, page_query};
use crate::api::state::Api;

pub(super) fn routes() -> Routes {
    Routes::default().under_base(handlers!(get_refused))
}

/// An entry with its place in the list.
#[derive(Serialize)]
struct Listed {
    #[serde(skip)]
    id: String,
    #[serde(flatten)]
    entry: RefusedHook,
}

/// Lists the webhooks that the nodes have refused, newest first.
///
/// The last 2,500 are stored. A node lists at most 20 a minute for each hook and reason; the metric
/// `crane_hooks_refused_total` counts all of them.
#[utoipa::path(
    get, path = "/refused-hooks", tag = "plans", operation_id = "list_refused_hooks",
    params(
        ("hook" = Option<String>, Query, description = "Only those for this stored plan or workflow"),
        ("limit" = Option<u8>, Query, minimum = 1, maximum = 100,
            description = "Return at most this many entries; 10 by default"),
        ("before" = Option<String>, Query, pattern = "^[0-9a-f]{24}$",
            description = "For the next page: the header `x-next` of the last response"),
    ),
    responses(
        (status = OK, description = "The entries of the page", body = Vec<RefusedHook>, headers(
            ("x-next" = Option<String>, description = "The value for `before` of the next page, if there is one"),
            ("x-crane-unreachable" = Option<String>, description = "Nodes that did not respond"),
        )),
        (status = SERVICE_UNAVAILABLE, description = "No node can read its store", body = crane_api_types::ApiError),
    ),
)]
async fn get_refused(
    State(api): State<Api>,
    RawQuery(query): RawQuery,
) -> Result<Response, ApiError> {
    let (before, limit) = page_query(query.as_deref(), audit::is_id)?;
    let [hook] = query::values(query.as_deref(), ["hook"])?;
    let asked = AuditQuery {
        kinds: vec![AuditKind::Hook],
        node: None,
        before,
        limit: hook.as_ref().map_or(limit + 1, |_| limits::AUDIT_ENTRIES),
    };
    let gathered = api.node.router().reports().audit(asked.clone()).await;
    if gathered.reports.is_empty() {
        let detail = "no node can read its store at the moment; try again";
        return Err(ApiError::new(ErrorType::Unavailable, detail));
    }
    let mut records = asked.select(gathered.reports.into_values().flatten().collect());
    records.retain(|record| {
        hook.as_ref()
            .is_none_or(|hook| *hook == record.note.subject)
    });
    let entries = records.into_iter().map(listed).collect();
    let mut response = page(entries, limit, |listed: &Listed| &listed.id)?;
    answer::name_missing(&mut response, &gathered.missing);
    Ok(response)
}

fn listed(AuditRecord { id, at, node, note }: AuditRecord) -> Listed {
    let entry = RefusedHook {
        at,
        node: node.to_string(),
        hook: note.subject,
        reason: note.action,
        detail: note.detail,
    };
    Listed { id, entry }
}
