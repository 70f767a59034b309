//! Runs a second: one node on its own store, three on the replicated store, one and three on PostgreSQL.

use std::net::SocketAddr;
use std::process::Stdio;

use serde_json::{Value, json};

use super::{figure, medians, name_of, samples, seconds};
use crate::fleet::{Fleet, Shape, Store};
use crate::node::{API, Node};
use crate::system;
use crate::wire::TOKEN;

/// Runs that are open at a time, over all nodes.
const CONCURRENCY: usize = 192;
const SHAPE: &str = "chain:10";

/// Loads all nodes at once; returns the report of `crane bench` for each.
pub(super) fn bench(fleet: &Fleet, nodes: &[SocketAddr]) -> Vec<Value> {
    let started = nodes.iter().map(|node| {
        fleet
            .network
            .client(&system::crane())
            .args(["bench", "-o", "json", "--shape", SHAPE])
            .args(["--server", &format!("http://{node}")])
            .args(["--concurrency", &(CONCURRENCY / nodes.len()).to_string()])
            .args(["--duration", &format!("{}s", seconds().as_secs())])
            .env("CRANE_TOKEN", TOKEN)
            .stdout(Stdio::piped())
            .spawn()
            .unwrap()
    });
    let started: Vec<_> = started.collect();
    let info = started.into_iter().map(|bench| {
        let output = bench.wait_with_output().unwrap();
        serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"))
    });
    info.collect()
}

/// All nodes together.
fn total(benches: &[Value]) -> Value {
    let sum = |name: &str| -> f64 { benches.iter().filter_map(|one| one[name].as_f64()).sum() };
    let most = |name: &str| {
        benches
            .iter()
            .filter_map(|one| one[name].as_f64())
            .fold(0.0, f64::max)
    };
    json!({
        "runs_per_second": sum("runs_per_second"), "steps_per_second": sum("steps_per_second"),
        "errors": sum("errors"), "p50_ms": most("p50_ms"), "p99_ms": most("p99_ms"),
    })
}

fn embedded() -> Value {
    let fleet = Fleet::prepare(Shape {
        nodes: 0,
        spare: 1,
        ..Shape::default()
    });
    let address = fleet.network.address(0);
    // On the disk that PostgreSQL is on.
    let directory = tempfile::TempDir::new().unwrap();
    let place = (fleet.network.space(0), address);
    let mut node = Node::new("alone", place, directory.path().to_owned());
    node.variable("CRANE__API__LISTEN", &format!("{address}:{API}"));
    node.variable("CRANE__API__TOKENS", TOKEN);
    node.variable("CRANE__LOG__FILTER", "warn");
    node.start();
    system::until("the node is ready", system::PATIENCE, || node.is_ready());
    total(&bench(&fleet, &[node.api()]))
}

fn shared((store, nodes): (Store, usize)) -> Value {
    let fleet = Fleet::start(Shape {
        store,
        nodes,
        ..Shape::replicated()
    });
    fleet.balanced();
    let addresses: Vec<SocketAddr> = fleet.nodes.iter().map(Node::api).collect();
    if store == Store::Replicated {
        return total(&bench(&fleet, &addresses));
    }
    let count = |sql: &str| -> f64 { fleet.database().sql(sql).parse().unwrap() };
    let commits =
        || count("SELECT xact_commit FROM pg_stat_database WHERE datname = current_database()");
    let events = || count("SELECT coalesce(sum(seq - after), 0) FROM journal");
    let (commits_before, events_before) = (commits(), events());
    let mut total = total(&bench(&fleet, &addresses));
    // The statistics of other connections are a second late.
    std::thread::sleep(std::time::Duration::from_secs(2));
    let commits = commits() - commits_before;
    let events = events() - events_before;
    total["transitions"] = json!(events);
    total["commits"] = json!(commits);
    total["transitions_per_commit"] = json!((events / commits * 100.0).round() / 100.0);
    total
}

/// Stores and their numbers of nodes; `None` is one node on its own store.
const STORES: [Option<(Store, usize)>; 4] = [
    None,
    Some((Store::Replicated, 3)),
    Some((Store::Postgres, 1)),
    Some((Store::Postgres, 3)),
];

/// Each has its turn in each round, so that a machine that changes is the same to all.
#[test]
#[ignore = "benchmark: prints a figure"]
fn figures_of_throughput() {
    let _turn = system::turn();
    let mut measured = STORES.map(|_| Vec::new());
    for round in 1..=samples() {
        for (nodes, rounds) in STORES.into_iter().zip(&mut measured) {
            let one = nodes.map_or_else(embedded, shared);
            println!("round {round}, {nodes:?}, {one}");
            rounds.push(one);
        }
    }
    for (nodes, rounds) in STORES.into_iter().zip(&measured) {
        figure(
            "throughput",
            json!({
                "store": nodes.map_or("embedded", |(store, _)| name_of(store)),
                "nodes": nodes.map_or(1, |(_, nodes)| nodes),
                "shape": SHAPE, "concurrency": CONCURRENCY, "rounds": rounds.len(),
                "each": medians(rounds),
            }),
        );
    }
}
