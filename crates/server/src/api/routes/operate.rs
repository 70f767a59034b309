//! The routes with which an operator changes the log filter, or shuts a node down.

use axum::Json;
use axum::body::Body;
use axum::extract::{RawQuery, State};
use axum::http::{HeaderMap, StatusCode};
use crane_api_types::{Draining, ErrorType, LogLevel};
use crane_core::NodeName;
use crane_core::plan::Finding;
use serde_json::{Value, json};

use super::audit::Auditor;
use crate::api::http::error::{ApiError, shorten};
use crate::api::http::routing::{Routes, handlers};
use crate::api::http::{body, query};
use crate::api::state::Api;
use crate::cluster::OrderError;
use crate::life::Phase;
use crate::plan_file::Grammar;
use crate::telemetry;

/// The largest body of an operator's command, in bytes. Filters, addresses and paths are short.
pub(super) const BODY_BYTES: usize = 16 << 10;

pub(super) fn routes() -> Routes {
    Routes::default()
        .under_base(handlers!(put_log_level))
        .under_base(handlers!(post_drain))
}

/// Changes the log filter, until the node stops or the filter is changed again.
#[utoipa::path(
    put, path = "/admin/log-level", tag = "operating", operation_id = "set_log_level",
    request_body = LogLevel,
    responses(
        (status = OK, description = "The new log filter", body = LogLevel),
    ),
)]
async fn put_log_level(
    auditor: Auditor,
    headers: HeaderMap,
    body: Body,
) -> Result<Json<LogLevel>, ApiError> {
    let (_, document) = body::read(
        &headers,
        body,
        &[Grammar::Json],
        body::BodyLimit::fixed(BODY_BYTES),
    )
    .await?;
    let filter = filter_of(&document).map_err(|(path, message)| invalid(path, message))?;
    telemetry::set_filter(filter).map_err(|error| match &error {
        telemetry::Error::Filter { reason, .. } => invalid("filter", reason.as_str()),
        telemetry::Error::NotStarted | telemetry::Error::Start(_) => ApiError::internal(error),
    })?;
    tracing::warn!(filter, "what is logged was changed");
    auditor.record(
        "log_level",
        "log filter",
        &format!("the log filter was set to {filter}"),
    );
    Ok(Json(LogLevel {
        filter: filter.to_owned(),
    }))
}

/// The filter in a document, or where it is wrong and how.
fn filter_of(document: &Value) -> Result<&str, (&str, String)> {
    let Value::Object(members) = document else {
        return Err(("", "must be an object with a filter".to_owned()));
    };
    if let Some(unknown) = members.keys().find(|name| *name != "filter") {
        let shown = shorten(unknown);
        return Err((unknown, format!("unknown field \"{shown}\"; use filter")));
    }
    match members.get("filter") {
        Some(Value::String(filter)) => Ok(filter),
        Some(_) => Err(("filter", "must be a string".to_owned())),
        None => Err(("filter", "is missing".to_owned())),
    }
}

/// The error for one field of a body.
pub(super) fn invalid(path: &str, message: impl Into<String>) -> ApiError {
    ApiError::invalid(&[Finding {
        path: path.to_owned(),
        message: message.into(),
    }])
}

/// Stops the node after its running steps, or after `node.drain_timeout`.
///
/// In a cluster other nodes take over its runs and new requests. A single node refuses new runs from now
/// on, and continues unfinished ones after its next start.
#[utoipa::path(
    post, path = "/admin/drain", tag = "operating", operation_id = "drain",
    params(("node" = Option<String>, Query,
        description = "The node to stop, which may be another one of the cluster")),
    responses(
        (status = ACCEPTED, description = "The node is stopping", body = Draining),
        (status = NOT_FOUND, description = "Unknown node", body = crane_api_types::ApiError),
        (status = CONFLICT, description = "The node has already stopped", body = crane_api_types::ApiError),
        (status = SERVICE_UNAVAILABLE, description = "The other node cannot be reached", body = crane_api_types::ApiError),
    ),
)]
async fn post_drain(
    auditor: Auditor,
    State(api): State<Api>,
    RawQuery(query): RawQuery,
    body: Body,
) -> Result<(StatusCode, Json<Draining>), ApiError> {
    no_body(body).await?;
    let mut node = None;
    for (name, value) in query::pairs(query.as_deref().unwrap_or_default())? {
        query::once(&mut node, &name, value)?;
    }
    let subject = format!("node {}", node.as_ref().unwrap_or(&api.name));
    let record = || auditor.record("drain", &subject, "the node was ordered to drain");
    let phase = match node.filter(|node| *node != api.name) {
        Some(node) => {
            pass_on(&api, node).await?;
            record();
            "draining"
        }
        None => {
            record();
            api.life.advance(match api.node.cluster() {
                Some(_) => Phase::Leaving,
                None => Phase::Draining,
            });
            match api.life.phase() {
                Phase::Serving | Phase::Leaving | Phase::Draining => "draining",
                Phase::Closing => "closing",
            }
        }
    };
    let phase = phase.to_owned();
    Ok((StatusCode::ACCEPTED, Json(Draining { phase })))
}

/// Refuses a request with a body: the body may name another node, and nothing reads it.
async fn no_body(body: Body) -> Result<(), ApiError> {
    let sent = axum::body::to_bytes(body, BODY_BYTES).await;
    if sent.is_ok_and(|sent| matches!(sent.trim_ascii(), b"" | b"{}")) {
        return Ok(());
    }
    Err(invalid(
        "",
        "must be empty; name another node in the query, as ?node=NAME",
    ))
}

/// Tells another node to shut down.
async fn pass_on(api: &Api, node: String) -> Result<(), ApiError> {
    let unknown = || {
        let shown = shorten(&node);
        ApiError::new(ErrorType::NotFound, format!("there is no node {shown}"))
            .with(json!({ "node": shown }))
    };
    let Some(cluster) = api.node.cluster() else {
        return Err(unknown());
    };
    let ordered = cluster.order_drain(&NodeName::new(node.clone())).await;
    ordered.map_err(|error| match error {
        OrderError::Unknown(_) => unknown(),
        OrderError::Gone(_) => {
            ApiError::new(ErrorType::Conflict, error.to_string()).with(json!({ "node": node }))
        }
        OrderError::NotReached { .. } => ApiError::new(ErrorType::Unavailable, error.to_string()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_is_taken_from_an_object_that_holds_nothing_else() {
        let filter = "warn,crane_actors::run=trace";
        assert_eq!(filter_of(&json!({ "filter": filter })), Ok(filter));
        for (document, place) in [
            (json!("info"), ""),
            (json!([]), ""),
            (json!({}), "filter"),
            (json!({ "filter": 3 }), "filter"),
            (json!({ "filter": "info", "level": "x" }), "level"),
        ] {
            assert_eq!(filter_of(&document).unwrap_err().0, place, "{document}");
        }
    }
}
