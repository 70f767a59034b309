//! The replicated store: how long runs pause when a node fails, and what a joining node costs.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::json;

use super::failover::owners;
use super::throughput::bench;
use super::{figure, number, samples, seconds, spread};
use crate::effects::Effects;
use crate::fleet::{Fleet, Shape};
use crate::load::effect;
use crate::node::Node;
use crate::system::{self, until};
use crate::wire;

/// Runs in progress, which stand for all shards.
const RUNS: usize = 36;
/// How long an effect takes.
const STEP_MS: u64 = 50;
/// How long a node stays away.
const AWAY: Duration = Duration::from_secs(6);

/// How a node fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Failure {
    Kill,
    Pause,
    StalledDisk,
}

/// Submits chains of effects that outlast `AWAY`. Each effect waits until the one before is committed,
/// so the gaps between effects are the pauses of writes.
fn submit(fleet: &Fleet, effects: &Effects) -> Vec<String> {
    let steps = (0..(AWAY.as_secs() + 5) * 1000 / STEP_MS).map(|n| {
        let after = Vec::from_iter(n.checked_sub(1).map(|n| format!("s{n}")));
        effect(&format!("s{n}"), &effects.url(STEP_MS), &after)
    });
    let body = json!({ "plan": { "steps": Vec::from_iter(steps) } }).to_string();
    let nodes = fleet.nodes.iter().cycle().take(RUNS);
    let ids = nodes.map(|node| {
        let answer = wire::ask(node.api(), "POST", "/api/v1/runs", &[], &body).unwrap();
        assert_eq!(answer.status, 201, "{answer:?}");
        answer.json()["run_id"].as_str().unwrap().to_owned()
    });
    ids.collect()
}

/// Makes a node fail. Returns the longest time without an effect among the runs of the other nodes,
/// and among its own.
fn fail(fleet: &mut Fleet, victim: usize, failure: Failure) -> (Duration, Duration) {
    let effects = Effects::start(fleet.network.host());
    let runs = submit(fleet, &effects);
    thread::sleep(Duration::from_secs(1));
    let owners = owners(fleet, &runs);
    let from = Instant::now();
    let mut stall = None;
    match failure {
        Failure::Kill => fleet.nodes[victim].kill(),
        Failure::Pause => fleet.nodes[victim].pause(),
        Failure::StalledDisk => stall = Some(fleet.disks[victim].stall()),
    }
    thread::sleep(AWAY);
    let (made, to) = (effects.made(), Instant::now());
    let mut longest: BTreeMap<bool, Duration> = BTreeMap::new();
    for (run, owner) in &owners {
        let own = made.iter().filter(|effect| effect.key.starts_with(run));
        let mut instants = Vec::from_iter(own.map(|effect| effect.at).filter(|at| *at > from));
        instants.extend([from, to]);
        instants.sort();
        let gap = instants.windows(2).map(|pair| pair[1] - pair[0]).max();
        let longest = longest.entry(*owner == fleet.nodes[victim].name);
        let longest = longest.or_default();
        *longest = gap.unwrap().max(*longest);
    }
    match failure {
        Failure::Kill => fleet.nodes[victim].start(),
        Failure::Pause => fleet.nodes[victim].resume(),
        Failure::StalledDisk => drop(stall),
    }
    fleet.calm();
    for run in runs {
        let path = format!("/api/v1/runs/{run}");
        wire::ask(fleet.any_ready().api(), "DELETE", &path, &[], "").unwrap();
    }
    fleet.balanced();
    (longest[&false], longest[&true])
}

/// Prints the figures of one kind of failure, of the leader or of a follower.
fn failures(is_leader: bool, failure: Failure) {
    let _turn = system::turn();
    let mut fleet = Fleet::start(Shape {
        has_disks: failure == Failure::StalledDisk,
        ..Shape::replicated()
    });
    fleet.balanced();
    let (others, own): (Vec<_>, Vec<_>) = (0..samples())
        .map(|_| {
            let victim = (fleet.leader() + usize::from(!is_leader)) % fleet.nodes.len();
            fail(&mut fleet, victim, failure)
        })
        .unzip();
    let all = others.iter().zip(&own).map(|(one, other)| *one.max(other));
    figure(
        if is_leader {
            "leader_fails"
        } else {
            "follower_fails"
        },
        json!({
            "store": "replicated", "failure": format!("{failure:?}"),
            "gap_without_a_failure_ms": STEP_MS,
            "until_all_shards_write": spread(all.collect()),
            "longest_gap_on_other_nodes": spread(others), "until_its_runs_continue": spread(own),
        }),
    );
}

#[test]
#[ignore = "benchmark: prints a figure"]
fn figures_of_a_leader_that_is_killed() {
    failures(true, Failure::Kill);
}

#[test]
#[ignore = "benchmark: prints a figure"]
fn figures_of_a_leader_that_is_paused() {
    failures(true, Failure::Pause);
}

#[test]
#[ignore = "benchmark: prints a figure"]
fn figures_of_a_leader_whose_disk_stalls() {
    failures(true, Failure::StalledDisk);
}

#[test]
#[ignore = "benchmark: prints a figure"]
fn figures_of_a_follower_that_is_killed() {
    failures(false, Failure::Kill);
}

#[test]
#[ignore = "benchmark: prints a figure"]
fn figures_of_a_follower_that_is_paused() {
    failures(false, Failure::Pause);
}

#[test]
#[ignore = "benchmark: prints a figure"]
fn figures_of_a_follower_whose_disk_stalls() {
    failures(false, Failure::StalledDisk);
}

/// Submits runs and waits for their ends while `meanwhile` runs. Returns the time of each run that has
/// completed, and the number of the others.
fn latencies(nodes: &[SocketAddr], meanwhile: impl FnOnce()) -> (Vec<Duration>, usize) {
    /// Also ends the clients after a panic.
    struct Stop<'a>(&'a AtomicBool);
    impl Drop for Stop<'_> {
        fn drop(&mut self) {
            self.0.store(true, Ordering::Relaxed);
        }
    }
    let is_over = AtomicBool::new(false);
    let client = |node: SocketAddr| {
        let body = r#"{"plan":{"steps":[{"id":"a","tool":"echo"}]}}"#;
        let mut times = Vec::new();
        while !is_over.load(Ordering::Relaxed) {
            let begun = Instant::now();
            let answer = wire::ask(node, "POST", "/api/v1/runs?wait=30s", &[], body);
            let is_done = answer.is_ok_and(|answer| answer.json()["status"] == "completed");
            times.push(is_done.then(|| begun.elapsed()));
            thread::sleep(Duration::from_millis(10));
        }
        times
    };
    let times: Vec<_> = thread::scope(|scope| {
        let stop = Stop(&is_over);
        let nodes = nodes.iter().cycle().take(12);
        let clients = Vec::from_iter(nodes.map(|node| scope.spawn(|| client(*node))));
        meanwhile();
        drop(stop);
        let times = clients.into_iter().flat_map(|one| one.join().unwrap());
        times.collect()
    });
    let failed = times.iter().filter(|time| time.is_none()).count();
    (times.into_iter().flatten().collect(), failed)
}

#[test]
#[ignore = "benchmark: prints a figure"]
fn figures_of_copying_a_history() {
    let _turn = system::turn();
    let fleet = Fleet::start(Shape {
        spare: 1,
        ..Shape::replicated()
    });
    fleet.balanced();
    let nodes = Vec::from_iter(fleet.nodes.iter().map(Node::api));
    let history = || fleet.nodes[0].metric("crane_storage_bytes", "history") / f64::from(1 << 20);
    while history() < number("CRANE_HISTORY_MIB", 256).into() {
        bench(&fleet, &nodes);
        println!("{:.0} MiB of history", history());
    }
    let (before, failed_before) = latencies(&nodes, || thread::sleep(seconds()));
    let (mut new, begun) = (fleet.node(3), Instant::now());
    let (during, failed_during) = latencies(&nodes, || {
        new.start();
        until("it is ready", Duration::from_secs(3600), || new.is_ready());
    });
    figure(
        "copy",
        json!({
            "store": "replicated", "history_mib": history().round(), "seconds_to_ready": begun.elapsed().as_secs_f64(),
            "run_before": spread(before), "run_during": spread(during),
            "failed_before": failed_before, "failed_during": failed_during,
        }),
    );
}
