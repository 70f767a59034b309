//! The routes for a *rewound* store, which lost acknowledged writes, for example in the restore of a backup. They show
//! its rewind marks and the affected runs, and clear the mark.

use axum::extract::{RawQuery, State};
use axum::http::{HeaderValue, StatusCode};
use axum::response::Response;
use axum::{Extension, Json};
use crane_api_types::{NEXT, RunSummary, StoreRewind};
use crane_core::{Timestamp, limits};
use crane_router::RouteError;
use crane_store::{Position, rewinds};
use futures_util::future::try_join_all;
use futures_util::stream;

use super::audit::Auditor;
use super::plans::failed;
use crate::api::http::answer::{self, Named};
use crate::api::http::error::ApiError;
use crate::api::http::query;
use crate::api::http::routing::{Routes, handlers};
use crate::api::state::Api;
use crate::token::principal::Principal;

/// The action of both kinds of clearing in the audit log.
const CLEAR: &str = "clear-rewind";

pub(in crate::api) fn routes() -> Routes {
    Routes::default()
        .under_base(handlers!(get_rewind))
        .under_base(handlers!(get_rewound_runs))
        .under_base(handlers!(post_clear))
        .under_base(handlers!(post_clear_run))
}

/// Shows whether the store is marked as having lost what it had acknowledged, as after a restore.
#[utoipa::path(
    get, path = "/rewind", tag = "operating", operation_id = "get_rewind",
    responses((status = OK, body = StoreRewind, description = "The marks")),
)]
async fn get_rewind(State(api): State<Api>) -> Result<Json<StoreRewind>, ApiError> {
    marks(&api).await.map(Json)
}

async fn marks(api: &Api) -> Result<StoreRewind, ApiError> {
    let marks = rewinds::read(api.node.store()).await;
    Ok(StoreRewind::from(&marks.map_err(RouteError::from)?))
}

/// Lists the open runs whose rewind is not cleared, newest first, child runs included.
///
/// A page may be short or empty although more follow.
#[utoipa::path(
    get, path = "/rewind/runs", tag = "operating", operation_id = "list_rewound_runs",
    params(
        ("limit" = Option<u8>, Query, minimum = 1, maximum = 100,
            description = "Return at most this many runs; 10 by default"),
        ("before" = Option<String>, Query, pattern = r"^[0-9]{1,18}\.[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$",
            description = "For the next page: the header `x-next` of the last response"),
    ),
    responses((status = OK, body = Vec<RunSummary>, description = "The runs of the page", headers(
        ("x-next" = Option<String>, description = "The value for `before` of the next page, if there is one"),
    ))),
)]
async fn get_rewound_runs(
    State(api): State<Api>,
    RawQuery(query): RawQuery,
) -> Result<Response, ApiError> {
    let [limit, before] = query::values(query.as_deref(), ["limit", "before"])?;
    let before = before.as_deref().map(position).transpose()?;
    let page = api
        .node
        .runtime()
        .rewound_runs(before, query::limit(limit)?);
    let (ids, next) = Box::pin(page).await.map_err(failed)?;
    let mut runs = Vec::new();
    for ids in ids.chunks(limits::PARALLEL_READS) {
        let reads = Vec::from_iter(ids.iter().map(|id| api.node.router().summary(*id)));
        runs.extend(try_join_all(reads).await?.into_iter().flatten().map(Ok));
    }
    let mut response = answer::array(stream::iter(runs)).await?;
    if let Some((at, id)) = next {
        let next = HeaderValue::try_from(format!("{}.{id}", at.0)).map_err(ApiError::internal)?;
        response.headers_mut().insert(NEXT, next);
    }
    Ok(response)
}

fn position(text: &str) -> Result<Position, ApiError> {
    let is_time = |at: &str| at.len() <= 18 && at.bytes().all(|it| it.is_ascii_digit());
    let parts = text.split_once('.').filter(|(at, _)| is_time(at));
    parts
        .and_then(|(at, id)| Some((Timestamp(at.parse().ok()?), answer::run_id(id).ok()?)))
        .ok_or_else(|| {
            ApiError::parameter("before", "must be the header x-next of the last response")
        })
}

/// Clears the rewind for all runs. Their undos go on, and deadlines that have passed expire. Their calls stay in doubt.
///
/// Without a rewind it changes nothing.
#[utoipa::path(
    post, path = "/rewind/clear", tag = "operating", operation_id = "clear_rewind",
    responses((status = OK, body = StoreRewind, description = "It is saved, and the runs follow within seconds")),
)]
async fn post_clear(
    auditor: Auditor,
    State(api): State<Api>,
) -> Result<Json<StoreRewind>, ApiError> {
    api.admit()?;
    if let Some(mark) = marks(&api).await?.shown {
        Box::pin(api.node.runtime().clear_rewinds())
            .await
            .map_err(failed)?;
        let detail = format!("the {} rewind of {} was cleared", mark.extent, mark.at);
        auditor.record(CLEAR, "store", &detail);
    }
    marks(&api).await.map(Json)
}

/// Clears the rewind for one run and its child runs, as `POST /rewind/clear` does for all.
///
/// A run without a rewind does not change.
#[utoipa::path(
    post, path = "/runs/{id}/clear-rewind", tag = "runs", operation_id = "clear_run_rewind",
    params(("id" = String, Path, format = "uuid", description = "The run")),
    responses((status = OK, body = RunSummary, description = "It is saved")),
)]
async fn post_clear_run(
    auditor: Auditor,
    State(api): State<Api>,
    Extension(caller): Extension<Principal>,
    Named(id): Named,
) -> Result<Response, ApiError> {
    api.admit()?;
    let run = Box::pin(api.node.router().clear_rewind(id, caller.name)).await?;
    let detail = "the run was told to clear its rewind";
    auditor.record_of(Some(id), CLEAR, &format!("run {id}"), detail);
    Ok(answer::respond(StatusCode::OK, run))
}
