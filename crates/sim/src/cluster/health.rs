//! Checks that the cluster heals after the faults end: nodes can call each other, each node owns at least half of its
//! fair share of the shards, and no slot (*place*) of a cluster-wide limit (*cap*) is still taken.

use crane_cluster::ownership::protocol::Liveness;
use crane_core::ids::SHARD_COUNT;

use super::client::items;
use super::http::Request;
use super::nodes;
use crate::world::conditions::Condition;
use crate::world::{Machine, ensure, now, setup, sleep};

/// Waits until the cluster has healed, as far as lasting faults allow.
pub(crate) async fn until_healed() {
    while let Err((node, trouble)) = examine().await {
        ensure!(
            now() < setup().deadline(),
            format!("n{node}"),
            "does not heal: {trouble}"
        );
        sleep(1_000).await;
    }
}

async fn examine() -> Result<(), (Machine, String)> {
    let living = Vec::from_iter(
        setup()
            .all_nodes()
            .filter(|node| !Condition::Down(*node).holds()),
    );
    let mut owned = 0;
    for node in &living {
        owned += share_of(*node, &living).map_err(|trouble| (*node, trouble))?;
    }
    if owned != usize::from(SHARD_COUNT) {
        return Err((living[0], format!("the cluster serves {owned} shards")));
    }
    for node in &living {
        ask(*node, &living)
            .await
            .map_err(|trouble| (*node, trouble))?;
    }
    Ok(())
}

fn peers(node: Machine, living: &[Machine]) -> impl Iterator<Item = String> {
    let peers = living
        .iter()
        .filter(move |peer| **peer != node && !Condition::Cut(node, **peer).holds());
    peers.map(|peer| format!("n{peer}"))
}

/// How many shards a node serves, or what keeps it from being a healthy member.
fn share_of(node: Machine, living: &[Machine]) -> Result<usize, String> {
    let server = nodes::server(node).ok_or("it does not serve")?;
    let (cluster, owned) = (server.cluster(), server.node.runtime().owned().len());
    let members = cluster.members().borrow().clone();
    for peer in peers(node, living) {
        let member = members
            .members
            .iter()
            .find(|member| member.node.as_str() == peer);
        let member = member.filter(|member| member.liveness == Liveness::Alive);
        let member = member.ok_or_else(|| format!("it takes {peer} for down"))?;
        if !cluster.peers().connected().contains(&member.node) {
            return Err(format!("it has no link to {peer}"));
        }
    }
    let is_whole = peers(node, living).count() + 1 == living.len();
    if is_whole && owned < usize::from(SHARD_COUNT) / living.len() / 2 {
        return Err(format!("it has only {owned} shards"));
    }
    Ok(owned)
}

async fn ask(node: Machine, living: &[Machine]) -> Result<(), String> {
    for peer in peers(node, living) {
        let answer = Request::get(format!("supervision?node={peer}"))
            .allow(&[404, 503])
            .at(node)
            .await;
        if !answer.is_ok_and(|answer| answer.json["node"] == peer) {
            return Err(format!("its link to {peer} carries no call"));
        }
    }
    let caps = Request::get("caps")
        .at(node)
        .await
        .map_err(|_| "it lists no caps")?;
    match items(&caps.json)
        .iter()
        .find(|cap| cap["running"].as_u64() > Some(0))
    {
        Some(cap) => Err(format!("a place stays taken: {cap}")),
        None => Ok(()),
    }
}
