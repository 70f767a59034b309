//! The cluster as this node sees it.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::{Path, State};
use crane_api_types::{Cluster, ErrorType, Member, MemberLoad, RemovedMember, ShardOwner};
use crane_cluster::ownership::protocol::{Liveness, Phase as Standing};
use crane_core::ids::SHARD_COUNT;
use crane_core::{NodeName, ShardId};
use serde_json::json;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::audit::Auditor;
use super::error::{ApiError, shorten};
use super::openapi::under_base;
use super::state::Api;
use crate::cluster::{MemberStatus, Mode, ShardStatus, Status};
use crate::life::Phase;

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new()
        .routes(under_base(routes!(get_cluster)))
        .routes(under_base(routes!(delete_member)))
}

/// What it means for a run, by mode.
const ALONE: &str = "This node is alone: its runs are in its own data directory.";
const SHARED: &str =
    "The nodes share a database: a run continues on another node when its own node ends.";
const HOME: &str = "Each node keeps the runs that it has accepted in its own data directory: when a \
    node is down, its runs wait until it is back with its disk. Nobody else can take them over. What \
    the tool todo_store keeps is each node's own as well, and so are stored plans.";

/// Lists the nodes with their state and load, and the owners of shards, as this node knows them.
#[utoipa::path(
    get, path = "/cluster", tag = "operating", operation_id = "cluster",
    responses((status = OK, description = "The cluster", body = Cluster)),
)]
async fn get_cluster(State(api): State<Api>) -> Json<Cluster> {
    Json(match api.node.cluster() {
        Some(cluster) => {
            let mut status = cluster.status();
            let router = api.node.router();
            // Gossip lists a node for an hour after its end, an operator has removed it for good.
            let is_of_use =
                |one: &MemberStatus| one.liveness != Liveness::Down || router.remembers(&one.node);
            status.members.retain(is_of_use);
            Cluster::from(status)
        }
        None => alone(&api),
    })
}

/// Removes a node that will never come back, in a cluster whose nodes keep their own runs.
///
/// Its runs are lost, and requests with an Idempotency-Key no longer wait for it.
#[utoipa::path(
    delete, path = "/cluster/members/{name}", tag = "operating", operation_id = "remove_member",
    params(("name" = String, Path, description = "The node")),
    responses(
        (status = OK, description = "The node is removed", body = RemovedMember),
        (status = NOT_FOUND, description = "Unknown node", body = crane_api_types::ApiError),
        (status = CONFLICT, description = "The node is alive, or nodes of this cluster need not be removed", body = crane_api_types::ApiError),
    ),
)]
async fn delete_member(
    auditor: Auditor,
    State(api): State<Api>,
    Path(name): Path<String>,
) -> Result<Json<RemovedMember>, ApiError> {
    if !api
        .node
        .router()
        .remove_member(NodeName::new(name.clone()))
        .await?
    {
        let shown = shorten(&name);
        let error = ApiError::new(
            ErrorType::NotFound,
            format!("a node {shown} was never seen in this cluster"),
        );
        return Err(error.with(json!({ "node": shown })));
    }
    tracing::warn!(node = name, "a member was removed for good");
    auditor.record(
        "remove_member",
        &format!("node {name}"),
        "the member was removed",
    );
    Ok(Json(RemovedMember { node: name }))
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
    }
}

impl From<Status> for Cluster {
    fn from(status: Status) -> Self {
        let about = match status.mode {
            Mode::Shared => SHARED,
            Mode::Home => HOME,
        };
        let me = status.me;
        let unowned = status.shards.iter().filter(|shard| shard.owner.is_none());
        Self {
            id: Some(status.id),
            mode: status.mode.as_str().to_owned(),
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
        }
    }
}

impl From<MemberStatus> for Member {
    fn from(member: MemberStatus) -> Self {
        let info = member.info;
        let phase = match member.phase.as_str() {
            "left" => "left",
            // What it reported last no longer holds.
            _ if member.liveness == Liveness::Down => "down",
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
                runs: info.load.runs,
                queued: info.load.queued,
                cpu: info.load.cpu,
            },
            open_breakers: info.breakers.keys().cloned().collect(),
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
