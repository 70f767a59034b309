//! The cluster as one of its nodes sees it, for the API and the command line.

use std::collections::BTreeMap;
use std::sync::Arc;

use crane_cluster::Owner;
use crane_cluster::gossip::info::NodeInfo;
use crane_cluster::ownership::protocol::{Liveness, Phase};
use crane_core::{Epoch, Generation, NodeName, ShardId};

use super::{Cluster, StoreKind};

/// The cluster as one of its nodes sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    /// Id of the cluster.
    pub id: String,
    /// The kind of store that the nodes share.
    pub store: StoreKind,
    /// The node that reports it.
    pub me: NodeName,
    /// All nodes, by name, this one among them.
    pub members: Vec<MemberStatus>,
    /// All shards.
    pub shards: Vec<ShardStatus>,
}

/// A node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberStatus {
    /// Its name.
    pub node: NodeName,
    /// Whether gossip considers the node alive.
    pub liveness: Liveness,
    /// The lifecycle phase that the node publishes.
    pub phase: Phase,
    /// The generation of its lease.
    pub generation: Option<Generation>,
    /// How many shards the node's current incarnation owns, as far as is known.
    pub shards: usize,
    /// Whether this node has a session with it.
    pub connected: bool,
    /// Where it gossips.
    pub gossip: String,
    /// What it publishes about itself.
    pub info: Arc<NodeInfo>,
}

/// A shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShardStatus {
    /// The shard's id.
    pub shard: ShardId,
    /// Who owns it.
    pub owner: Option<Owner>,
    /// The shard's ownership epoch.
    pub epoch: Epoch,
}

/// The cluster as the node of `cluster` sees it.
pub(super) fn of(cluster: &Cluster) -> Status {
    let inner = &cluster.0;
    let rows = inner.routes.rows();
    let mut owned: BTreeMap<Owner, usize> = BTreeMap::new();
    for owner in rows.iter().filter_map(|row| row.owner.clone()) {
        *owned.entry(owner).or_default() += 1;
    }
    let count = |node: &NodeName, generation: Option<Generation>| {
        let node = node.clone();
        let owner = generation.map(|generation| Owner { node, generation });
        owner
            .and_then(|owner| owned.get(&owner).copied())
            .unwrap_or(0)
    };
    let connected = inner.peers.connected();
    let known = inner.gossip.members().borrow().clone();
    let mut members: Vec<MemberStatus> = known
        .members
        .iter()
        .map(|member| MemberStatus {
            node: member.node.clone(),
            liveness: member.liveness,
            phase: member.info.phase,
            generation: member.info.lease,
            shards: count(&member.node, member.info.lease),
            connected: connected.contains(&member.node),
            gossip: member.address.to_string(),
            info: member.info.clone(),
        })
        .collect();
    let info = inner.gossip.info();
    members.push(MemberStatus {
        node: inner.me.clone(),
        liveness: Liveness::Alive,
        phase: info.phase,
        generation: info.lease,
        shards: count(&inner.me, info.lease),
        connected: true,
        gossip: inner.address.clone(),
        info: Arc::new(info),
    });
    members.sort_by(|a, b| a.node.cmp(&b.node));
    let shards = (0..).map(ShardId).zip(rows);
    Status {
        id: inner.options.config.id.clone(),
        store: inner.options.store,
        me: inner.me.clone(),
        members,
        shards: shards
            .map(|(shard, row)| ShardStatus {
                shard,
                owner: row.owner,
                epoch: row.epoch,
            })
            .collect(),
    }
}

impl Status {
    /// The number of other nodes that are alive and own shards, but have no session with this one.
    pub fn unconnected(&self) -> usize {
        let is_owner =
            |member: &&MemberStatus| member.liveness == Liveness::Alive && member.shards > 0;
        let owners = self.members.iter().filter(is_owner);
        owners
            .filter(|member| member.node != self.me && !member.connected)
            .count()
    }
}

impl Cluster {
    /// The URLs of the nodes that are up, this one first.
    pub fn urls(&self) -> Vec<String> {
        let (own, known) = (
            self.0.gossip.info(),
            self.0.gossip.members().borrow().clone(),
        );
        let alive = known
            .members
            .iter()
            .filter(|member| member.liveness == Liveness::Alive);
        let all = std::iter::once(&own).chain(alive.map(|member| &*member.info));
        all.filter(|info| info.phase == Phase::Up)
            .map(url)
            .collect()
    }
}

/// A node that listens on all interfaces is reached at the host of its gateway.
fn url(info: &NodeInfo) -> String {
    let host = info.rpc.rsplit_once(':').map_or("", |(host, _)| host);
    let reached = format!("//{host}:");
    info.http
        .replace("//0.0.0.0:", &reached)
        .replace("//[::]:", &reached)
}
