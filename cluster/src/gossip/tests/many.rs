//! Many nodes in one process, in virtual time.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use chitchat::transport::ChannelTransport;
use crane_core::{Generation, NodeName};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::Instant;

use crate::gossip::info::NodeInfo;

use crate::gossip::{Gossip, Options};
use crate::metrics::GossipMetrics;
use crate::ownership::protocol::Liveness;
use crate::secret::Secrets;
use crate::tests::simulated_nodes;

fn address(number: usize) -> SocketAddr {
    let port = u16::try_from(10_000 + number).expect("there are few nodes");
    ([127, 0, 0, 1], port).into()
}

async fn start(
    number: usize,
    transport: &ChannelTransport,
    tasks: &mut JoinSet<()>,
) -> (Gossip, AbortHandle) {
    let options = Options {
        cluster: "test".into(),
        node: NodeName::new(format!("node-{number}")),
        generation: Generation(1),
        listen: address(number),
        advertise: address(number),
        seeds: vec![address(0).to_string()],
        secrets: Secrets::none(&[]).expect("nobody listens"),
        info: NodeInfo::default(),
    };
    let metrics = Arc::new(GossipMetrics::new());
    let started = Gossip::start_on(options, Box::new(transport.clone()), metrics).await;
    let (gossip, driver) = started.expect("the address is free");
    (gossip, tasks.spawn(driver))
}

fn alive(gossip: &Gossip) -> usize {
    let members = gossip.members();
    let members = members.borrow();
    let alive = members
        .members
        .iter()
        .filter(|m| m.liveness == Liveness::Alive);
    alive.count()
}

async fn until(what: &str, limit: Duration, done: impl Fn() -> bool) -> Duration {
    let start = Instant::now();
    while !done() {
        assert!(start.elapsed() < limit, "{what}: not within {limit:?}");
        // Virtual time: nothing waits here, the clock is moved on.
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    start.elapsed()
}

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn nodes_see_each_other_and_who_falls_silent() {
    let count = simulated_nodes();
    let transport = ChannelTransport::with_mtu(65_507);
    let mut tasks = JoinSet::new();
    let mut nodes = Vec::new();
    for number in 0..count {
        nodes.push(start(number, &transport, &mut tasks).await);
    }
    let all = count - 1;
    let joined = until("join", Duration::from_secs(30), || {
        nodes.iter().all(|(gossip, _)| alive(gossip) == all)
    })
    .await;

    // The first keys of all nodes are still spreading.
    tokio::time::sleep(Duration::from_secs(15)).await;
    let before = transport.statistics();
    tokio::time::sleep(Duration::from_secs(5)).await;
    let after = transport.statistics();
    let bytes = (after.num_bytes_total - before.num_bytes_total) / count as u64 / 5;
    eprintln!("joined in {joined:?}; {bytes} bytes a second and node");
    assert!(bytes < 80_000, "{bytes}");
    let seen: usize = nodes.iter().map(|(gossip, _)| alive(gossip)).sum();
    assert!(seen >= count * all - 5, "{seen}");

    let (_, victim) = nodes.swap_remove(count / 2);
    victim.abort();
    transport_forget(&transport, count, count / 2).await;
    let detected = until("detection", Duration::from_secs(30), || {
        nodes.iter().all(|(gossip, _)| alive(gossip) < all)
    })
    .await;
    eprintln!("a silent node was found down by all after {detected:?}");
    assert!(detected >= Duration::from_secs(1), "{detected:?}");
}

/// Three nodes that have had nothing to report for a while.
async fn three_at_rest(transport: &ChannelTransport, tasks: &mut JoinSet<()>) -> Vec<Gossip> {
    let mut nodes = Vec::new();
    for number in 0..3 {
        nodes.push(start(number, transport, tasks).await.0);
    }
    tokio::time::sleep(Duration::from_millis(20_300)).await;
    assert!(nodes.iter().all(|gossip| alive(gossip) == 2));
    nodes
}

#[tokio::test(start_paused = true)]
async fn an_idle_cluster_rests_until_something_changes() {
    let (transport, mut tasks) = (ChannelTransport::with_mtu(65_507), JoinSet::new());
    let nodes = three_at_rest(&transport, &mut tasks).await;
    let before = transport.statistics().num_messages_total;
    tokio::time::sleep(Duration::from_secs(10)).await;
    // Fast rounds would be 600 messages.
    let messages = transport.statistics().num_messages_total - before;
    assert!(messages < 180, "{messages}");
    nodes[0].update(|info| info.table_version = 7);
    until("the change arrives", Duration::from_millis(400), || {
        let mut others = nodes[1..].iter();
        others.all(|gossip| gossip.members().borrow().members[0].info.table_version == 7)
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_resting_node_finds_another_one_down() {
    for (is_hurried, limit) in [(false, 2_700), (true, 1_100)] {
        let (transport, mut tasks) = (ChannelTransport::with_mtu(65_507), JoinSet::new());
        let nodes = three_at_rest(&transport, &mut tasks).await;
        transport_forget(&transport, 3, 2).await;
        if is_hurried {
            nodes[0].hurry();
        }
        let is_down = || alive(&nodes[0]) == 1;
        until("detection", Duration::from_millis(limit), is_down).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_cut_link_makes_no_resting_node_look_down() {
    let (transport, mut tasks) = (ChannelTransport::with_mtu(65_507), JoinSet::new());
    let nodes = three_at_rest(&transport, &mut tasks).await;
    transport.remove_link(address(0), address(1)).await;
    for tenth in 0..600 {
        if tenth % 73 == 0 {
            nodes[0].hurry();
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
        assert!(nodes.iter().all(|gossip| alive(gossip) == 2), "{tenth}");
    }
}

/// Aborting the driver leaves chitchat's own task; cut it off instead.
async fn transport_forget(transport: &ChannelTransport, count: usize, victim: usize) {
    for number in 0..count {
        if number != victim {
            let link = transport.remove_link(address(victim), address(number));
            link.await;
        }
    }
}
