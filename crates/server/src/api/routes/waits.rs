//! `GET /waits`: the open waits of all runs that can be answered from outside, such as signals and approvals.

use axum::extract::{RawQuery, State};
use axum::http::{HeaderValue, StatusCode};
use axum::response::Response;
use crane_api_types::{NEXT, OpenWait};
use crane_core::event::WaitKind;
use crane_core::run::OpenWaits;
use crane_router::{WaitPosition, WaitQuery};

use super::{approvals, models};
use crate::api::access::bound::Scope;
use crate::api::access::decider::Decider;
use crate::api::http::error::ApiError;
use crate::api::http::routing::{Routes, handlers};
use crate::api::http::{answer, query};
use crate::api::state::Api;

pub(in crate::api) fn routes() -> Routes {
    Routes::default().under_base(handlers!(get_waits))
}

/// Lists the steps that wait for a signal, an approval or an answer, and held workflows, those of the newest run first.
///
/// The role `approve` gets only the approvals of its groups, without labels.
#[utoipa::path(
    get, path = "/waits", tag = "runs", operation_id = "list_waits",
    params(
        ("kind" = Option<Vec<models::WaitFilter>>, Query,
            description = "Only waits of this kind; if repeated, of any of them. An empty value means any kind but `outcome`"),
        ("outcomes" = Option<bool>, Query, description = "Also the questions about the outcomes of calls in doubt"),
        ("all_doubts" = Option<bool>, Query,
            description = "Every call in doubt as a wait of the kind `outcome`: also those of ended runs, those without `reconcile`, and undos. A page may then be short although another follows"),
        ("label" = Option<Vec<models::LabelFilter>>, Query,
            description = "Only waits of runs with this label, written NAME=VALUE; if repeated, with all of them"),
        ("limit" = Option<u8>, Query, minimum = 1, maximum = 100,
            description = "Return at most this many waits; 10 by default"),
        ("before" = Option<String>, Query,
            pattern = r"^[0-9]{1,18}\.[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}\.[A-Za-z0-9_.:-]{1,1000}$",
            description = "For the next page: the header `x-next` of the last response"),
    ),
    responses((status = OK, body = Vec<OpenWait>, description = "The waits of the page", headers(
        ("x-next" = Option<String>, description = "The value for `before` of the next page, if there is one"),
    ))),
)]
async fn get_waits(
    State(api): State<Api>,
    decider: Decider,
    RawQuery(query): RawQuery,
) -> Result<Response, ApiError> {
    let (query, all_doubts) = read(query.as_deref().unwrap_or_default())?;
    if decider.only_approves() {
        return Box::pin(approvals::inbox::list(&api, &decider, query)).await;
    }
    let label = decider.scope.as_ref().map(Scope::label);
    let mut page = (api
        .node
        .router()
        .waits_with_doubts(query, label, all_doubts))
    .await?;
    approvals::name_arguments(&api, &mut page.waits).await?;
    approvals::name_excluded(&api, &decider, &mut page.waits).await?;
    let mut response = answer::json(StatusCode::OK, &page.waits)?;
    let next = page.next.map(|next| next.to_string());
    if let Some(next) = next.and_then(|next| HeaderValue::try_from(next).ok()) {
        response.headers_mut().insert(NEXT, next);
    }
    Ok(response)
}

/// The query, and whether it asks for all calls in doubt.
fn read(query: &str) -> Result<(WaitQuery, bool), ApiError> {
    let (mut limit, mut before, mut outcomes, mut all_doubts) = (None, None, None, None);
    let mut wanted = WaitQuery::default();
    for (name, value) in query::pairs(query)? {
        match name.as_str() {
            "limit" => query::once(&mut limit, "limit", value)?,
            "before" => query::once(&mut before, "before", value)?,
            "outcomes" => query::once(&mut outcomes, "outcomes", value)?,
            "all_doubts" => query::once(&mut all_doubts, "all_doubts", value)?,
            "label" => query::label(&mut wanted.labels, &value)?,
            "kind" => {
                for kind in value.split(',').filter(|kind| !kind.is_empty()) {
                    wanted.kinds.push(known_kind(kind)?);
                }
            }
            _ => {}
        }
    }
    let all_doubts = is_set("all_doubts", all_doubts.as_deref())?;
    match is_set("outcomes", outcomes.as_deref())? || all_doubts {
        false => {}
        true if wanted.kinds.is_empty() => wanted.kinds = OpenWaits::KINDS.to_vec(),
        true => wanted.kinds.push(OpenWaits::OUTCOME),
    }
    wanted.limit = query::limit(limit)?;
    let position = before.map(|text| {
        let detail = "must be the header x-next of the last response";
        WaitPosition::parse(&text).ok_or_else(|| ApiError::parameter("before", detail))
    });
    wanted.before = position.transpose()?;
    Ok((wanted, all_doubts))
}

fn is_set(name: &'static str, value: Option<&str>) -> Result<bool, ApiError> {
    match value {
        None | Some("false") => Ok(false),
        Some("true") => Ok(true),
        Some(_) => Err(ApiError::parameter(name, "must be true or false")),
    }
}

fn known_kind(text: &str) -> Result<WaitKind, ApiError> {
    let mut all = OpenWaits::KINDS.into_iter();
    all.find(|kind| OpenWaits::name(*kind) == text)
        .ok_or_else(|| {
            let names = OpenWaits::KINDS.map(OpenWaits::name).join(", ");
            ApiError::parameter("kind", format!("must be one of {names}"))
        })
}
