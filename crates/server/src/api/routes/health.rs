//! The liveness, readiness and health checks of a node.
//!
//! ```text
//!   life        is it serving, or going down?            ─┐
//!   probe       do shards and journal do their work?     ─┼──> ready (503 when not)
//!   storage     are new runs refused, for want of space? ─┤
//!   breakers    is a tool cut off?                       ─┴──> health (503 when unhealthy)
//! ```
//!
//! The storage and the breakers affect only the health, and not the readiness.
//!
//! A *probe* is a self-test that goes through every shard and through the journal's fdatasync. Its result is shared by
//! all requests for half a second ([`crane_actors::probe`]), so health checks cannot load the disk, and nothing happens
//! while nobody asks. These routes need no token, so their responses name no run, path or address. Only a request with
//! a token also gets the hosts of tools.

use std::thread;

use axum::extract::State;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use crane_actors::probe::{ProbeResult, Probed};
use crane_api_types::{Check, Condition, Health, Live, Ready, System};
use crane_router::condition::{storage_trouble, tool_trouble};
use serde::Serialize;

use crate::api::http::routing::{Routes, handlers};
use crate::api::middleware::NotAFailure;
use crate::api::state::Api;
use crate::cluster::Cluster;
use crate::life::Phase;
use crate::output::{counted, seconds};
use crate::token::Caller;
use crate::token::principal::Principal;
use crate::tool_view::milliseconds;

pub(super) fn routes() -> Routes {
    Routes::default()
        .under_base(handlers!(get_health))
        .under_base(handlers!(get_live))
        .under_base(handlers!(get_ready))
}

/// Checks whether the process responds; needs no token.
#[utoipa::path(get, path = "/health/live", tag = "health", operation_id = "live",
    responses((status = OK, body = Live, description = "The process responds")))]
async fn get_live() -> Json<Live> {
    Json(Live { alive: true })
}

/// Checks whether the node should receive requests; needs no token.
///
/// A node is not ready while it is shutting down, while a shard or its journal does not respond, and
/// while it is not connected with its cluster. A node whose disk is nearly full is ready: it refuses
/// new runs itself, and continues those it has.
#[utoipa::path(
    get, path = "/health/ready", tag = "health", operation_id = "ready",
    responses(
        (status = OK, description = "The node is ready", body = Ready),
        (status = SERVICE_UNAVAILABLE, description = "The node is not ready", body = Ready),
    ),
)]
async fn get_ready(State(api): State<Api>) -> Response {
    let serving = api.life.phase() == Phase::Serving;
    let Probed { shards, journal } = api.node.runtime().probe().await;
    let mut checks = vec![
        ("application", serving),
        ("shards", shards.is_fine()),
        ("journal", journal.is_fine()),
    ];
    if let Some(cluster) = api.node.cluster() {
        checks.push(("cluster", apart(cluster).is_none()));
    }
    let ready = checks.iter().all(|(_, fine)| *fine);
    answer(
        ready,
        Ready {
            ready,
            checks: checks
                .into_iter()
                .map(|(name, fine)| (name.to_owned(), fine))
                .collect(),
        },
    )
}

/// A check that is healthy if there is no `trouble`, and otherwise has `status`.
fn check(trouble: Option<String>, status: Condition) -> Check {
    Check {
        status: match trouble {
            None => Condition::Healthy,
            Some(_) => status,
        },
        detail: trouble,
        duration_ms: None,
    }
}

fn probed(answer: ProbeResult) -> Check {
    Check {
        duration_ms: Some(milliseconds(answer.took)),
        ..check(answer.trouble, Condition::Unhealthy)
    }
}

/// Shows the health of the node, part by part; needs no token.
#[utoipa::path(
    get, path = "/health", tag = "health", operation_id = "health",
    responses(
        (status = OK, description = "Healthy or degraded", body = Health),
        (status = SERVICE_UNAVAILABLE, description = "Unhealthy", body = Health),
    ),
)]
async fn get_health(
    State(api): State<Api>,
    caller: Option<Extension<Principal>>,
    embedder: Option<Extension<Caller>>,
) -> Response {
    // A program that embeds the routes may name the caller itself, with the released type.
    let is_authenticated = caller.is_some() || embedder.is_some();
    let runtime = api.node.runtime();
    let Probed { shards, journal } = runtime.probe().await;
    let tools = tool_trouble(runtime, is_authenticated);
    let mut checks = vec![
        ("application", application(api.life.phase())),
        ("shards", probed(shards)),
        ("journal", probed(journal)),
        (
            "storage",
            check(storage_trouble(runtime), Condition::Degraded),
        ),
        ("tools", check(tools, Condition::Degraded)),
    ];
    if let Some(cluster) = api.node.cluster() {
        let store = api.node.replicated();
        let trouble = apart(cluster)
            .or_else(|| super::replication::view(store?.status()).warning)
            .or_else(|| unconnected(cluster))
            .or_else(|| cluster.warning());
        checks.push(("cluster", check(trouble, Condition::Degraded)));
    }
    if let Some(mark) = runtime.rewinds().shown() {
        let (extent, at) = (mark.extent.as_str(), seconds(mark.at));
        let trouble = format!(
            "the store was marked as rewound ({extent}) at {at}; see crane store rewound --list"
        );
        checks.push(("rewind", check(Some(trouble), Condition::Degraded)));
    }
    let worst = checks.iter().map(|(_, check)| check.status).max();
    let status = worst.unwrap_or(Condition::Healthy);
    answer(
        status != Condition::Unhealthy,
        Health {
            status,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            commit: crate::commit::get().to_owned(),
            node: api.name.clone(),
            system: System {
                os: std::env::consts::OS.to_owned(),
                arch: std::env::consts::ARCH.to_owned(),
                cpus: thread::available_parallelism().map_or(1, usize::from),
                pid: std::process::id(),
                uptime_seconds: runtime.uptime().as_secs_f64(),
                memory_bytes: crane_system::resident_bytes(),
            },
            checks: checks
                .into_iter()
                .map(|(name, check)| (name.to_owned(), check))
                .collect(),
        },
    )
}

fn application(phase: Phase) -> Check {
    let trouble = match phase {
        Phase::Serving => None,
        Phase::Leaving => Some("it is going down: its shards are handed over".to_owned()),
        Phase::Draining => Some("it is going down: running steps may end".to_owned()),
        Phase::Closing => Some("it is going down".to_owned()),
    };
    check(trouble, Condition::Degraded)
}

/// Why the node is cut off from its cluster at the moment, if it is; for readiness and health.
fn apart(cluster: &Cluster) -> Option<String> {
    let apart = why_apart(cluster.has_joined(), cluster.is_working());
    let stands_by = || {
        cluster
            .is_standby()
            .then_some("it stands by: another node owns what is in the database (cluster.listen)")
    };
    let apart = apart.or_else(stands_by).map(str::to_owned);
    apart.or_else(|| cluster.obstacle())
}

/// A warning if this node has no direct connection to some others. Gossip and requests for runs may reach a node
/// through a third one, but workers and reports cannot.
fn unconnected(cluster: &Cluster) -> Option<String> {
    let count = cluster.status().unconnected();
    (count > 0).then(|| {
        format!(
            "it has no connection to {}, so it tries to relay requests through others; see crane cluster status",
            counted(count, "node")
        )
    })
}

fn why_apart(has_joined: bool, is_working: bool) -> Option<&'static str> {
    match (has_joined, is_working) {
        (true, true) => None,
        (false, _) => Some("it has not joined its cluster, or has lost its lease"),
        (true, false) => Some(
            "it is cut off from its cluster: gossip, gateway or ownership has stopped; see the log",
        ),
    }
}

fn answer(fine: bool, body: impl Serialize) -> Response {
    if fine {
        return Json(body).into_response();
    }
    let again = [(header::RETRY_AFTER, HeaderValue::from_static("1"))];
    let body = (Extension(NotAFailure), again, Json(body));
    (StatusCode::SERVICE_UNAVAILABLE, body).into_response()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_why_a_node_is_cut_off_from_its_cluster() {
        let names = |has_joined, is_working, text: &str| {
            why_apart(has_joined, is_working).is_some_and(|why| why.contains(text))
        };
        assert_eq!(why_apart(true, true), None);
        assert!(names(false, true, "has not joined"));
        assert!(names(false, false, "has not joined"));
        assert!(names(true, false, "is cut off"));
    }
}
