//! Nodes that have nothing to do, and nodes that come.

use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::{figure, medians, samples, seconds, spread};
use crate::fleet::{Fleet, Shape};
use crate::node::Node;
use crate::system::{self, PATIENCE, until};

#[test]
#[ignore = "benchmark: prints a figure"]
fn figures_of_joining() {
    let _turn = system::turn();
    let mut fleet = Fleet::start(super::shape());
    let (mut serves, mut ready, mut owns) = (Vec::new(), Vec::new(), Vec::new());
    for _ in 0..samples() {
        fleet.nodes[2].stop();
        thread::sleep(Duration::from_secs(1));
        let begun = Instant::now();
        fleet.nodes[2].start();
        let node = &fleet.nodes[2];
        until("it answers", PATIENCE, || {
            node.ask("/api/v1/runs?limit=1").is_ok()
        });
        serves.push(begun.elapsed());
        until("it is ready", PATIENCE, || node.is_ready());
        ready.push(begun.elapsed());
        until("it owns shards", PATIENCE, || {
            node.metric("crane_shards_owned", "") > 0.0
        });
        owns.push(begun.elapsed());
        fleet.calm();
    }
    figure(
        "join",
        json!({
            "nodes": 3, "to_answering": spread(serves), "to_ready": spread(ready),
            "to_first_shard": spread(owns),
        }),
    );
}

/// What a node of `fleet` takes while nobody asks for anything, on average over all of them,
/// and the processor time of the busiest one.
fn idle(fleet: &Fleet) -> Value {
    let nodes = fleet.nodes.len();
    let measure = || {
        let bytes = (0..nodes).map(|node| fleet.network.bytes(node));
        let (received, sent) = bytes.fold((0, 0), |sum, one| (sum.0 + one.0, sum.1 + one.1));
        let processor = Vec::from_iter(fleet.nodes.iter().map(Node::processor));
        let written: u64 = fleet.nodes.iter().map(Node::written).sum();
        (received, sent, processor, written)
    };
    let begun = Instant::now();
    let before = measure();
    thread::sleep(seconds());
    let after = measure();
    let elapsed = begun.elapsed().as_secs_f64();
    let taken = Vec::from_iter(
        after
            .2
            .iter()
            .zip(&before.2)
            .map(|(after, before)| after - before),
    );
    let each = elapsed * f64::from(u32::try_from(nodes).unwrap());
    let rate = |bytes: u64| (f64::from(u32::try_from(bytes).unwrap()) / each).round();
    json!({
        "received_bytes_per_second": rate(after.0 - before.0),
        "sent_bytes_per_second": rate(after.1 - before.1),
        "written_bytes_per_second": rate(after.3 - before.3),
        "processor_percent": (taken.iter().sum::<f64>() / each * 1e4).round() / 100.0,
        "most_processor_percent": (taken.iter().copied().fold(0.0, f64::max) / elapsed * 1e4).round() / 100.0,
    })
}

#[test]
#[ignore = "benchmark: prints a figure"]
fn figures_of_idleness() {
    let _turn = system::turn();
    for nodes in [3, 5] {
        let fleet = Fleet::start(Shape {
            nodes,
            ..super::shape()
        });
        fleet.balanced();
        until("no shard moves any more", PATIENCE, || {
            let before = fleet.shards();
            thread::sleep(Duration::from_secs(3));
            fleet.shards() == before
        });
        let windows: Vec<Value> = (0..samples()).map(|_| idle(&fleet)).collect();
        let each = medians(&windows);
        figure(
            "idle_node",
            json!({ "nodes": nodes, "windows": windows.len(), "each": each }),
        );
    }
}
