//! `GET /cluster`: the cluster as this node sees it.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::{RawQuery, State};
use crane_api_types::{Cluster, Member, MemberLoad, MemberReport, ShardOwner, WaitingCalls};
use crane_cluster::ownership::protocol::{Liveness, Phase as Standing};
use crane_core::ids::SHARD_COUNT;
use crane_core::{NodeName, ShardId};
use crane_router::condition::NodeCondition;

use super::replication;
use crate::api::http::error::ApiError;
use crate::api::http::query;
use crate::api::http::routing::{Routes, handlers};
use crate::api::state::Api;
use crate::cluster::{MemberStatus, ShardStatus, Status, StoreKind};
use crate::life::Phase;

pub(in crate::api) fn routes() -> Routes {
    Routes::default().under_base(handlers!(get_cluster))
}

/// The texts that explain, for each mode of the node, what it means for runs.
const ALONE: &str = "This node is alone: its runs are in its own data directory.";
const SHARED: &str =
    "The nodes share a database: a run continues on another node when its own node ends.";
const REPLICATED: &str = "Each node has a copy of all runs: a run continues on another node when its \
    own node ends, as long as a majority of the nodes is up.";

/// Lists the nodes with their state and load, the owners of shards and the copies of the store, as this node knows them.
#[utoipa::path(
    get, path = "/cluster", tag = "operating", operation_id = "cluster",
    params(("reports" = Option<bool>, Query,
        description = "Also ask each node for its waiting calls and degraded checks; this can take 2 seconds")),
    responses((status = OK, description = "The cluster", body = Cluster)),
)]
async fn get_cluster(
    State(api): State<Api>,
    RawQuery(query): RawQuery,
) -> Result<Json<Cluster>, ApiError> {
    let [reports] = query::values(query.as_deref(), ["reports"])?;
    let mut conditions = match query::flag("reports", reports)? {
        Some(true) => api.node.router().reports().conditions().await.reports,
        Some(false) | None => BTreeMap::new(),
    };
    let mut cluster = match api.node.cluster() {
        Some(cluster) => Cluster::from(cluster.status()),
        None => alone(&api),
    };
    if let Some(store) = api.node.replicated() {
        let replication = replication::view(store.status());
        // Gossip lists a node for an hour after it stopped, even one that was removed for good.
        let has_copy = |node: &str| replication.members.iter().any(|one| one.node == node);
        let is_listed = |one: &Member| one.state != "down" || has_copy(&one.node);
        cluster.members.retain(is_listed);
        cluster.replication = Some(replication);
    }
    for member in &mut cluster.members {
        member.report = conditions
            .remove(&NodeName::new(member.node.as_str()))
            .map(report);
    }
    Ok(Json(cluster))
}

fn report(condition: NodeCondition) -> MemberReport {
    let waiting = condition.waiting.into_iter();
    let waiting = waiting.map(|(tool, kind, count)| WaitingCalls {
        tool,
        kind: kind.map(|kind| kind.as_str().to_owned()),
        count,
    });
    MemberReport {
        waiting: waiting.collect(),
        degraded: condition.degraded,
    }
}

fn alone(api: &Api) -> Cluster {
    let runtime = api.node.runtime();
    let epochs: BTreeMap<ShardId, u64> = runtime
        .owned()
        .into_iter()
        .map(|fence| (fence.shard, fence.epoch.0))
        .collect();
    let tree = runtime.supervision();
    let count = |runs: usize| u32::try_from(runs).unwrap_or(u32::MAX);
    let phase = match api.life.phase() {
        Phase::Serving => Standing::Up,
        Phase::Leaving | Phase::Draining | Phase::Closing => Standing::Draining,
    };
    let open = runtime.breakers_open().into_iter();
    let member = Member {
        node: api.name.clone(),
        this: true,
        state: "alive".to_owned(),
        phase: phase.as_str().to_owned(),
        generation: None,
        shards: epochs.len(),
        connected: true,
        store_ok: runtime.refusing().is_none(),
        gateway: String::new(),
        gossip: String::new(),
        api: String::new(),
        zone: String::new(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        load: MemberLoad {
            runs: count(tree.shards.iter().map(|shard| shard.runs).sum()),
            queued: count(tree.shards.iter().map(|shard| shard.waiting).sum()),
            cpu: 0,
        },
        open_breakers: open.map(|(tool, _)| tool).collect(),
        report: None,
    };
    let shards = (0..SHARD_COUNT).map(ShardId).map(|shard| ShardOwner {
        shard: shard.0,
        owner: epochs.get(&shard).map(|_| api.name.clone()),
        generation: None,
        epoch: epochs.get(&shard).copied().unwrap_or(0),
    });
    Cluster {
        id: None,
        mode: "single".to_owned(),
        about: ALONE.to_owned(),
        node: api.name.clone(),
        members: vec![member],
        unowned: usize::from(SHARD_COUNT) - epochs.len(),
        shards: shards.collect(),
        replication: None,
    }
}

impl From<Status> for Cluster {
    fn from(status: Status) -> Self {
        let about = match status.store {
            StoreKind::Postgres => SHARED,
            StoreKind::Replicated => REPLICATED,
        };
        let me = status.me;
        let unowned = status.shards.iter().filter(|shard| shard.owner.is_none());
        Self {
            id: Some(status.id),
            mode: status.store.as_str().to_owned(),
            about: about.to_owned(),
            node: me.to_string(),
            unowned: unowned.count(),
            members: status
                .members
                .into_iter()
                .map(|member| Member {
                    this: member.node == me,
                    ..Member::from(member)
                })
                .collect(),
            shards: status.shards.into_iter().map(ShardOwner::from).collect(),
            replication: None,
        }
    }
}

impl From<MemberStatus> for Member {
    fn from(member: MemberStatus) -> Self {
        let info = member.info;
        // The last report of a node that is down is out of date.
        let is_down = member.liveness == Liveness::Down;
        let phase = match member.phase.as_str() {
            "left" => "left",
            _ if is_down => "down",
            phase => phase,
        };
        Self {
            node: member.node.to_string(),
            this: false,
            state: member.liveness.as_str().to_owned(),
            phase: phase.to_owned(),
            generation: member.generation.map(|generation| generation.0),
            shards: member.shards,
            connected: member.connected,
            store_ok: info.store_ok,
            gateway: info.rpc.clone(),
            gossip: member.gossip,
            api: info.http.clone(),
            zone: info.zone.clone(),
            version: info.version.clone(),
            load: MemberLoad {
                runs: if is_down { 0 } else { info.load.runs },
                queued: if is_down { 0 } else { info.load.queued },
                cpu: info.load.cpu,
            },
            open_breakers: info.breakers.keys().cloned().collect(),
            report: None,
        }
    }
}

impl From<ShardStatus> for ShardOwner {
    fn from(shard: ShardStatus) -> Self {
        let owner = shard.owner;
        Self {
            shard: shard.shard.0,
            generation: owner.as_ref().map(|owner| owner.generation.0),
            owner: owner.map(|owner| owner.node.to_string()),
            epoch: shard.epoch.0,
        }
    }
}
