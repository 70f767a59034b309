//! `GET /versions`: the workers and the open runs of each code version.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use crane_api_types::CodeVersion;
use crane_core::RunStatus;
use crane_core::replay::is_replay_group;
use crane_core::run::view::Search;
use crane_router::RouteError;
use crane_store::Filter;
use crane_store::figures::{Figures, Grouping, Query};

use crate::api::http::answer;
use crate::api::http::error::ApiError;
use crate::api::http::routing::{Routes, handlers};
use crate::api::state::Api;

pub(super) fn routes() -> Routes {
    Routes::default().under_base(handlers!(get_versions))
}

/// Lists the code versions that workers or open runs have, in the whole cluster.
#[utoipa::path(
    get, path = "/versions", tag = "workers", operation_id = "list_code_versions",
    responses((status = OK, body = Vec<CodeVersion>,
        description = "First those that take new runs, then the others that have workers, each by their open runs")),
)]
async fn get_versions(State(api): State<Api>) -> Result<Response, ApiError> {
    let mut all: BTreeMap<String, CodeVersion> = BTreeMap::new();
    for session in api.node.runtime().task_service().sessions() {
        if let Some(name) = session.code_version
            && session.workflow_slots.is_some()
            && session.state != "closing"
            && !is_replay_group(session.group.as_deref())
        {
            let version = all.entry(name.to_string()).or_default();
            version.workers += 1;
            version.new_runs |= session.takes_new_runs;
        }
    }
    let figures = open_runs(&api, None).await?;
    // The statistics list a limited number of groups. If some were cut off, count each version that has workers
    // separately, so that it does not seem to have no runs.
    for (name, version) in all.iter_mut().filter(|_| figures.more_groups > 0) {
        version.open_runs = open_runs(&api, Some(name.clone())).await?.total.runs;
    }
    for (name, tally) in figures.groups {
        if let Some(name) = name {
            all.entry(name).or_default().open_runs = tally.runs;
        }
    }
    for (name, version) in all
        .iter_mut()
        .filter(|(_, it)| it.workers > 0 && !it.new_runs)
    {
        let tasks = api.node.runtime().task_service();
        let further = tasks.further_runs_of(name).await;
        version.open_runs += further.map_err(RouteError::from)? as u64;
    }
    let mut all = Vec::from_iter(all.into_iter().map(|(name, mut version)| {
        version.code_version = name;
        version
    }));
    all.sort_by_key(|one| Reverse((one.new_runs, one.workers > 0, one.open_runs)));
    answer::json(StatusCode::OK, &all)
}

/// The runs that have not ended, by version: all, or those of one.
async fn open_runs(api: &Api, code_version: Option<String>) -> Result<Figures, ApiError> {
    let statuses = RunStatus::ALL.into_iter();
    let query = Query {
        filter: Filter {
            statuses: statuses.filter(|status| !status.is_ended()).collect(),
            code_version,
            ..Filter::default()
        },
        by: Some(Grouping::CodeVersion),
        ..Query::default()
    };
    let (router, search) = (api.node.router(), Search::default());
    Ok(Box::pin(router.figures(query, &search)).await?.0)
}
