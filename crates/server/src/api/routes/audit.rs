//! `GET /audit`, and the recording of audit entries for commands (*orders*) that concern no run. Commands to runs are
//! recorded from the runs' events.

use std::convert::Infallible;
use std::sync::Arc;

use axum::extract::{FromRequestParts, RawQuery, State};
use axum::http::request::Parts;
use axum::http::{HeaderValue, StatusCode};
use axum::response::Response;
use crane_actors::activity::{AuditKind, AuditLog, AuditNote, AuditQuery, AuditRecord};
use crane_api_types::{AuditEntry, ErrorType, NEXT};
use crane_core::RunId;
use crane_core::{NodeName, limits};

use crate::api::http::error::ApiError;
use crate::api::http::routing::{Routes, handlers};
use crate::api::http::{answer, nodes, query};
use crate::api::state::Api;
use crate::token::principal::Principal;

pub(super) fn routes() -> Routes {
    Routes::default().under_base(handlers!(get_audit))
}

/// Records what the sender of a request has ordered.
#[derive(Debug)]
pub(super) struct Auditor {
    log: Arc<AuditLog>,
    by: Option<Arc<str>>,
}

impl FromRequestParts<Api> for Auditor {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, api: &Api) -> Result<Self, Infallible> {
        Ok(Self {
            log: api.node.runtime().activity().audit.clone(),
            by: parts
                .extensions
                .get::<Principal>()
                .and_then(|caller| caller.name.clone()),
        })
    }
}

impl Auditor {
    /// Records an order that was accepted.
    pub(super) fn record(&self, action: &str, subject: &str, detail: &str) {
        self.record_of(None, action, subject, detail);
    }

    /// Records an order that was accepted. If `run` is given, the entry is erased together with that run.
    pub(super) fn record_of(&self, run: Option<RunId>, action: &str, subject: &str, detail: &str) {
        self.log.record(AuditNote {
            by: self.by.clone(),
            run,
            ..AuditNote::new(AuditKind::Order, action, subject, detail)
        });
    }
}

/// Lists restarts, takeovers, changes of breakers and orders of people on all nodes, newest first.
///
/// The last 2,500 entries of each kind are stored.
#[utoipa::path(
    get, path = "/audit", tag = "operating", operation_id = "audit",
    params(
        ("kind" = Option<Vec<String>>, Query,
            description = "Only entries of this kind: restart, takeover, breaker or order; if repeated, of any of them"),
        ("node" = Option<String>, Query, description = "Only entries that this node has recorded"),
        ("limit" = Option<u8>, Query, minimum = 1, maximum = 100,
            description = "Return at most this many entries; 100 by default"),
        ("before" = Option<String>, Query, pattern = "^[0-9a-f]{24}$",
            description = "For the next page: the header `x-next` of the last response"),
    ),
    responses(
        (status = OK, description = "The entries of the page", body = Vec<AuditEntry>, headers(
            ("x-next" = Option<String>, description = "The value for `before` of the next page, if there is one"),
            ("x-crane-unreachable" = Option<String>, description = "Nodes that did not respond"),
        )),
        (status = NOT_FOUND, description = "Unknown node", body = crane_api_types::ApiError),
        (status = SERVICE_UNAVAILABLE, description = "No node can read its store", body = crane_api_types::ApiError),
    ),
)]
async fn get_audit(
    State(api): State<Api>,
    RawQuery(query): RawQuery,
) -> Result<Response, ApiError> {
    let mut query = read(query.as_deref())?;
    let limit = query.limit;
    // One extra entry shows whether another page follows.
    query.limit += 1;
    let gathered = api.node.router().reports().audit(query.clone()).await;
    if gathered.reports.is_empty() {
        return Err(ApiError::new(
            ErrorType::Unavailable,
            "no node can read its store at the moment; try again",
        ));
    }
    let records = query.select(gathered.reports.into_values().flatten().collect());
    // A node's entries outlive its membership, so an unknown name is an error only if there are none.
    if let Some(node) = query.node.filter(|_| records.is_empty()) {
        nodes::find(&api, node.as_str())?;
    }
    let next = (records.len() > limit).then(|| HeaderValue::from_str(&records[limit - 1].id));
    let entries: Vec<_> = records.into_iter().take(limit).map(entry).collect();
    let mut response = answer::json(StatusCode::OK, &entries)?;
    if let Some(next) = next {
        response
            .headers_mut()
            .insert(NEXT, next.map_err(ApiError::internal)?);
    }
    answer::name_missing(&mut response, &gathered.missing);
    Ok(response)
}

/// Whether a text has the form of an entry's id.
pub(super) fn is_id(id: &str) -> bool {
    let is_digit = |byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
    id.len() == 24 && id.bytes().all(is_digit)
}

fn read(query: Option<&str>) -> Result<AuditQuery, ApiError> {
    let [node, limit, before] = query::values(query, ["node", "limit", "before"])?;
    if !before.iter().all(|id| is_id(id)) {
        return Err(ApiError::parameter(
            "before",
            "must be the header x-next of the last response",
        ));
    }
    let pairs = query::pairs(query.unwrap_or_default())?;
    let names = pairs
        .iter()
        .filter(|(name, _)| name == "kind")
        .flat_map(|(_, value)| value.split(','));
    let names: Vec<_> = names.filter(|name| !name.is_empty()).collect();
    let known = AuditKind::ALL.map(AuditKind::as_str);
    if !names.iter().all(|name| known.contains(name)) {
        return Err(ApiError::parameter(
            "kind",
            format!("must be one of {}", known.join(", ")),
        ));
    }
    let kinds = AuditKind::ALL
        .into_iter()
        .filter(|kind| names.is_empty() || names.contains(&kind.as_str()));
    Ok(AuditQuery {
        kinds: kinds.collect(),
        node: node.map(NodeName::new),
        before,
        limit: limit.map_or(Ok(limits::PAGE_RUNS), |limit| query::limit(Some(limit)))?,
    })
}

fn entry(AuditRecord { at, node, note, .. }: AuditRecord) -> AuditEntry {
    AuditEntry {
        at,
        node: node.to_string(),
        kind: note.kind.as_str().to_owned(),
        action: note.action,
        subject: note.subject,
        detail: note.detail,
        by: note.by.as_deref().map(str::to_owned),
        run_id: note.run,
    }
}
