//! The background tasks that run the gateway and shard ownership, and that pass updates between them and gossip.
//!
//! ```text
//!   members ──> wanted sessions        refused ──> gone (ownership)
//!   table, standing ──> routes, changes
//! ```
//!
//! The gateway keeps a session with each member that gossip lists, and a node that refuses connections is reported to
//! ownership as gone. Ownership's table of shards updates the routing table. A new table or a change of ownership's
//! status (its *standing*) also wakes those who watch the cluster. `boot` is the id of a node's process.

use std::sync::Arc;

use crane_cluster::Owner;
use crane_cluster::clock::boot_time;
use crane_cluster::gateway::{self, Dispatch, Gateway, Refused, Wanted};
use crane_cluster::gossip::members::Member;
use crane_cluster::leases::SharedStore;
use crane_cluster::ownership::Config;
use crane_cluster::ownership::driver::{self, Ownership, Parts};
use crane_cluster::ownership::protocol::{Event, Liveness};
use crane_core::{ShardId, limits};
use crane_store::leases::Leases;
use crane_store::{Error, Fence};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tokio::sync::mpsc;

use super::Cluster;
use super::messenger::GatewayMessenger;
use super::start::Shared;

/// What a gateway is started with, each time.
#[derive(Clone)]
pub(super) struct GatewayParts {
    pub(super) cluster: Cluster,
    pub(super) dispatch: Arc<dyn Dispatch>,
}

/// Starts a gateway. The returned future ends when the gateway has stopped.
pub(super) async fn gateway(parts: GatewayParts) -> Result<BoxFuture<'static, ()>, gateway::Error> {
    let GatewayParts { cluster, dispatch } = parts;
    let (sender, refused) = mpsc::channel(limits::GONE_PROCESSES);
    let options = cluster.0.gateway.clone();
    let (gateway, driver) = Gateway::start(options, dispatch, sender).await?;
    let work = async move {
        tokio::select! {
            () = driver => {}
            () = follow_members(&cluster, &gateway) => {}
            () = note_refused(&cluster, refused) => {}
            () = hurry_gossip(&cluster) => {}
        }
    };
    Ok(work.boxed())
}

/// Tells the gateway to keep sessions with all members that gossip lists, for as long as gossip runs.
async fn follow_members(cluster: &Cluster, gateway: &Gateway) {
    let mut members = cluster.members();
    members.mark_changed();
    while members.changed().await.is_ok() {
        let known = members.borrow_and_update().clone();
        if cluster.is_leaving() {
            // This node is leaving, so it must not reconnect when the others drop it.
            gateway.want(Vec::new());
        } else {
            gateway.want(known.members.iter().map(wanted).collect());
        }
        cluster.note_change();
    }
}

/// Hurries gossip whenever a connection changes, since a closed connection is the first sign of a killed process.
async fn hurry_gossip(cluster: &Cluster) {
    let mut changes = cluster.peers().changes();
    while changes.changed().await.is_ok() {
        cluster.gossip().hurry();
    }
}

fn wanted(member: &Member) -> Wanted {
    Wanted {
        node: member.node.clone(),
        boot: member.info.boot.clone(),
        address: member.info.rpc.clone(),
        down: member.liveness == Liveness::Down,
    }
}

/// Tells ownership that a node is gone when it refuses connections. Its process no longer listens, so the takeover need
/// not wait for its lease to expire.
async fn note_refused(cluster: &Cluster, mut refused: mpsc::Receiver<Refused>) {
    while let Some(Refused { node, boot }) = refused.recv().await {
        let members = cluster.members().borrow().clone();
        let mut lives = members.members.iter();
        let life = lives.find(|member| member.node == node && member.info.boot == boot);
        if let Some(generation) = life.and_then(|member| member.info.lease) {
            tracing::info!(%node, %generation, "a node is gone");
            let owner = Owner { node, generation };
            cluster.0.link.send(Event::Gone { owner });
        }
    }
}

/// Starts ownership. The returned future ends when this node has left, or ownership has failed.
pub(super) fn ownership(cluster: &Cluster, shared: &Shared) -> BoxFuture<'static, ()> {
    let inner = &cluster.0;
    let parts = Parts {
        config: Config::new(inner.options.lease),
        node: inner.me.clone(),
        host: shared.host.clone(),
        store: Arc::new(SharedStore::new(shared.store.clone())),
        messenger: Arc::new(GatewayMessenger(inner.peers.clone())),
        gossip: inner.gossip.clone(),
        clock: boot_time,
    };
    let (ownership, driver) = driver::start(parts);
    inner.link.connect(ownership.clone());
    if inner.link.is_draining() {
        ownership.send(Event::Drain);
    }
    let cluster = cluster.clone();
    let work = async move {
        tokio::select! {
            () = driver => {}
            () = follow_ownership(&cluster, &ownership) => {}
        }
    };
    work.boxed()
}

/// Restarts ownership after it failed. The shards of this incarnation are stopped and released first, since a new state
/// machine must not open them again in the same epoch. The store says which shards to release: the runtime does not
/// list those that it has already closed, and an earlier attempt may have stopped a shard without releasing it.
pub(super) async fn ownership_again(
    cluster: Cluster,
    shared: Shared,
) -> Result<BoxFuture<'static, ()>, String> {
    for fence in (shared.owned)() {
        shared.host.stop_shard(fence.shard, fence.epoch);
    }
    let given_back = give_back(shared.store.as_ref()).await;
    given_back.map_err(|error| error.to_string())?;
    Ok(ownership(&cluster, &shared))
}

async fn give_back(store: &dyn Leases) -> Result<(), Error> {
    let Some(me) = store.owner() else {
        // Without a lease it owns nothing any more.
        return Ok(());
    };
    let rows = (0..).map(ShardId).zip(store.table().await?.shards);
    let mine = rows.filter(|(_, row)| row.owner.as_ref() == Some(&me));
    let mine = mine.map(|(shard, row)| Fence {
        shard,
        epoch: row.epoch,
    });
    store.release(mine.collect()).await
}

/// Merges each shard table that ownership reads into the routing table.
async fn follow_ownership(cluster: &Cluster, ownership: &Ownership) {
    let (mut table, mut standing) = (ownership.table(), ownership.standing());
    loop {
        tokio::select! {
            Ok(()) = table.changed() => {
                let rows = table.borrow_and_update().clone();
                cluster.0.routes.merge(&rows);
                cluster.note_change();
            }
            Ok(()) = standing.changed() => cluster.note_change(),
            // Both channels close when ownership ends, which the caller notices.
            else => std::future::pending().await,
        }
    }
}
