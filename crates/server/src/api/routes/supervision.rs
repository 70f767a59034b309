//! The live supervision tree.

use axum::Json;
use axum::extract::{RawQuery, State};
use crane_actors::metrics::Failure;
use crane_actors::supervision::{KindView, ShardView};
use crane_api_types::{ActorKind, LastFailure, RestartBudget, ShardActor, Supervision};
use crane_core::restart::RestartPolicy;

use crate::api::http::error::ApiError;
use crate::api::http::routing::{Routes, handlers};
use crate::api::http::{nodes, query};
use crate::api::state::Api;

pub(super) fn routes() -> Routes {
    Routes::default().under_base(handlers!(get_supervision))
}

/// Shows the supervision tree: actors by kind, with their failures, restarts and waiting messages.
#[utoipa::path(
    get, path = "/supervision", tag = "operating", operation_id = "supervision",
    params(("node" = Option<String>, Query, description = "Another node of the cluster")),
    responses(
        (status = OK, description = "The tree", body = Supervision),
        (status = NOT_FOUND, description = "Unknown node", body = crane_api_types::ApiError),
        (status = SERVICE_UNAVAILABLE, description = "The node cannot be reached", body = crane_api_types::ApiError),
    ),
)]
async fn get_supervision(
    State(api): State<Api>,
    RawQuery(query): RawQuery,
) -> Result<Json<Supervision>, ApiError> {
    let [name] = query::values(query.as_deref(), ["node"])?;
    let node = nodes::find(&api, name.as_ref().unwrap_or(&api.name))?;
    let report = api.node.router().reports().supervision(&node).await;
    let (uptime, tree) = report.ok_or_else(|| nodes::unreachable(&node))?;
    Ok(Json(Supervision {
        node: node.to_string(),
        uptime_seconds: uptime.as_secs_f64(),
        kinds: tree.kinds.into_iter().map(actor_kind).collect(),
        shards: tree.shards.into_iter().map(shard_actor).collect(),
    }))
}

fn actor_kind(view: KindView) -> ActorKind {
    let reasons = [
        ("failed", view.restarts_failed),
        ("store", view.restarts_store),
    ];
    ActorKind {
        kind: view.kind.as_str().to_owned(),
        parent: view.kind.parent().map(|kind| kind.as_str().to_owned()),
        alive: view.alive,
        spawned: view.spawned,
        restarts: view.restarts_failed + view.restarts_store,
        restarts_by_reason: reasons.map(|(name, count)| (name.to_owned(), count)).into(),
        failures: view.failures,
        given_up: view.given_up,
        mailbox_depth: view.mailbox_depth,
        last_failure: view.last_failure.map(last_failure),
        restart_budget: view.restart_policy.as_ref().map(restart_budget),
    }
}

fn shard_actor(view: ShardView) -> ShardActor {
    ShardActor {
        shard: view.shard,
        alive: view.alive,
        runs: view.runs,
        waiting: view.waiting,
        mailbox_depth: view.mailbox_depth,
        restarts: view.restarts,
        last_failure: view.last_failure.map(last_failure),
    }
}

fn last_failure(failure: Failure) -> LastFailure {
    LastFailure {
        at: failure.at,
        actor: failure.actor,
        run_id: failure.run,
        reason: failure.reason,
    }
}

fn restart_budget(policy: &RestartPolicy) -> RestartBudget {
    RestartBudget {
        restarts: policy.intensity,
        period_seconds: policy.period.as_secs_f64(),
        initial_backoff_seconds: policy.backoff.initial.as_secs_f64(),
        longest_backoff_seconds: policy.backoff.max.as_secs_f64(),
    }
}
