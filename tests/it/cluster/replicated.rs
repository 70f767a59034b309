//! Nodes without a database: each has a copy of the store in its data directory. `tests/cluster` kills, wipes and
//! restarts them under load.

use std::collections::BTreeMap;

use rustix::process::{Pid, Signal, kill_process};

use super::operate::completed;
use super::shared::without;
use super::*;

const NAMES: [&str; 3] = ["a", "b", "c"];

/// The ports of three nodes, each of which has all of them as its seeds.
pub(super) struct Ports([u16; 3]);

impl Ports {
    pub(super) fn new() -> Self {
        Self(NAMES.map(|_| free_port()))
    }

    /// Writes the configuration of a node; returns the name of the file.
    pub(super) fn config(&self, name: &str, home: &Home) -> String {
        let seeds = self.0.map(|port| format!("127.0.0.1:{port}"));
        let listen = &seeds[NAMES.iter().position(|known| *known == name).unwrap()];
        let config = format!(
            "[node]\nname = \"{name}\"\n[api]\nlisten = \"127.0.0.1:0\"\n\
             [cluster]\nlisten = \"{listen}\"\nseeds = {seeds:?}\n"
        );
        home.file("crane.toml", config)
    }

    fn start(&self, name: &'static str, home: Home) -> Node {
        let file = self.config(name, &home);
        let serving = Serving::spawn(&home, home.command(["serve", "--config", &file]));
        Node {
            name,
            home,
            serving,
        }
    }

    /// Starts all three at the same time, since each waits for the others.
    fn start_all(&self, homes: impl IntoIterator<Item = Home>) -> Vec<Node> {
        let nodes: Vec<Node> = thread::scope(|scope| {
            let start = |(name, home)| scope.spawn(move || self.start(name, home));
            let starting: Vec<_> = NAMES.into_iter().zip(homes).map(start).collect();
            starting
                .into_iter()
                .map(|node| node.join().unwrap())
                .collect()
        });
        settle(&nodes);
        nodes
    }
}

/// Completes a run that is submitted with `key`; returns the status of the response and the run's id.
fn keyed(serving: &Serving, key: &str) -> (u16, String) {
    let header = format!("idempotency-key: {key}\r\n");
    let answer = serving.post_with(
        "/runs?wait=30s",
        &header,
        &json!({ "prompt": "calculate 1" }),
    );
    let run = answer.json();
    assert_eq!(run["status"], "completed", "{run}");
    (answer.status, run["run_id"].as_str().unwrap().to_owned())
}

/// Submits runs at all nodes until each node has completed one; returns these.
pub(super) fn run_on_each(nodes: &[Node]) -> Vec<String> {
    let (mut by_owner, mut asked) = (BTreeMap::new(), nodes.iter().cycle());
    eventually("each node has completed a run", || {
        let body = json!({ "prompt": "calculate 6 * 7" });
        let run = asked
            .next()
            .unwrap()
            .serving
            .post("/runs?wait=30s", &body)
            .json();
        assert_eq!(run["result"], 42.0, "{run}");
        by_owner.insert(
            run["node"].to_string(),
            run["run_id"].as_str().unwrap().to_owned(),
        );
        by_owner.len() == nodes.len()
    });
    by_owner.into_values().collect()
}

fn all_have(nodes: &[Node], runs: &[String]) {
    for id in runs {
        let run = alike(nodes, "GET", &format!("/runs/{id}"), "", "", 200);
        assert!(run.contains(r#""status":"completed""#), "{run}");
    }
}

/// A data directory with a run of a node that was alone; returns the run's id as well.
fn used_alone(key: &str) -> (Home, String) {
    let home = Home::new();
    let serving = Serving::spawn(&home, home.command(["serve", "--listen", "127.0.0.1:0"]));
    let (_, run) = keyed(&serving, key);
    serving.terminate();
    assert!(serving.end().success());
    (home, run)
}

#[test]
fn every_node_answers_for_every_run() {
    let nodes = Ports::new().start_all(NAMES.map(|_| Home::new()));
    assert_eq!(nodes[0].cluster()["mode"], "replicated");
    let runs = run_on_each(&nodes);
    all_have(&nodes, &runs);
    for id in &runs {
        let stream = alike(&nodes, "GET", &format!("/runs/{id}/events"), "", "", 200);
        assert!(stream.contains("event: run_completed"), "{stream}");
        alike(&nodes, "DELETE", &format!("/runs/{id}"), "", "", 409);
    }
    alike(&nodes, "GET", "/runs?limit=100", "", "", 200);
    let (status, id) = keyed(&nodes[0].serving, "k");
    assert_eq!(status, 201);
    for node in &nodes {
        assert_eq!(keyed(&node.serving, "k"), (200, id.clone()));
        assert_eq!(node.serving.get("/health").json()["status"], "healthy");
    }
    // Commands find the node through its data directory.
    let listed = nodes[1].home.crane("runs list --data crane-data -o ids");
    assert!(listed.stdout.contains(&id), "{listed:?}");
    every_node_can_correct_a_check(&nodes);
    super::warnings::every_node_finds_a_run_with_warnings(&nodes);
    an_mcp_client_may_use_another_node_for_each_call(&nodes);
    the_last_node_serves_reads_and_stops_without_a_majority(nodes, &runs);
}

fn an_mcp_client_may_use_another_node_for_each_call(nodes: &[Node]) {
    let call = |node: usize, name, arguments: Value| {
        crate::mcp::server::call(&nodes[node].serving, "none", name, &arguments)
    };
    let plan = json!({ "steps": [{ "id": "q", "wait": { "ask": "Who?" } }] });
    let id = &call(0, "submit_run", json!({ "plan": plan }))["run_id"];
    call(1, "answer_run", json!({ "run_id": id, "answer": "Ada" }));
    let run = call(2, "wait_for_run", json!({ "run_id": id }));
    assert_eq!(run["result"], "Ada");
}

#[test]
#[ignore = "slow"]
fn a_node_with_runs_grows_to_three() {
    // Not the lowest name, which would found the cluster if no node had runs.
    let (home, run) = used_alone("before");
    let nodes = Ports::new().start_all([Home::new(), Home::new(), home]);
    assert_eq!(keyed(&nodes[0].serving, "before"), (200, run.clone()));
    let (nodes, first) = without(nodes, "c");
    first.serving.terminate();
    assert!(first.serving.end().success());
    settle(&nodes);
    all_have(&nodes, &[run]);
    run_on_each(&nodes);
    // Its copy must not be changed without the others.
    let alone = first
        .home
        .run(["run", "--prompt", "calculate 1", "--data", "crane-data"]);
    assert_eq!(alone.code, Some(1), "{alone:?}");
    assert!(alone.stderr.contains("cluster"), "{alone:?}");
}

fn the_last_node_serves_reads_and_stops_without_a_majority(nodes: Vec<Node>, runs: &[String]) {
    let (others, last) = without(nodes, "c");
    for node in others {
        node.serving.terminate();
        assert!(node.serving.end().success());
    }
    eventually("it is not ready", || {
        last.serving.get("/health/ready").status == 503
    });
    for id in runs {
        completed(&last, id);
    }
    let refused = last
        .serving
        .post("/runs", &json!({ "prompt": "calculate 1" }));
    refused.refused(503, "unavailable");
    last.serving.terminate();
    assert!(last.serving.end().success());
}

#[test]
#[ignore = "slow"]
fn a_node_that_waits_for_its_seeds_stops_at_sigterm() {
    let (ports, home) = (Ports::new(), Home::new());
    let waiting = Waiting::start(&home, &ports.config("a", &home));
    waiting.prints("waiting");
    kill_process(Pid::from_child(&waiting.child), Signal::TERM).unwrap();
    let (code, printed) = waiting.end();
    assert_eq!(code, Some(0), "{printed}");
}

#[test]
fn explains_how_to_move_the_files_of_a_separate_store() {
    let (port, (home, _)) = (free_port(), used_alone("own"));
    std::fs::write(home.path("crane-data/generation"), "1\n").unwrap();
    let file = Node::config(&home, "a", [port, port], "", "");
    let (code, printed) = Waiting::start(&home, &file).end();
    assert_eq!(code, Some(1), "{printed}");
    assert!(
        printed.contains("rm ") && printed.contains("crane-data/generation"),
        "{printed}"
    );
    assert!(!home.path("crane-data/replica").exists());
}

#[test]
#[ignore = "slow"]
fn a_node_with_runs_of_its_own_does_not_join() {
    let seed = free_port();
    let _first = Node::start("a", seed, seed, "");
    let (home, run) = used_alone("own");
    let file = Node::config(&home, "b", [free_port(), seed], "", "");
    let (code, printed) = Waiting::start(&home, &file).end();
    assert_eq!(code, Some(1), "{printed}");
    assert!(
        printed.contains("runs") && printed.contains("empty"),
        "{printed}"
    );
    // They are still there.
    std::fs::remove_file(home.path("crane.toml")).unwrap();
    let listed = home.crane("runs list --data crane-data -o ids");
    assert!(listed.stdout.contains(&run), "{listed:?}");
}
