//! Workers continue through the failures of nodes: no task runs twice, and each result counts.

mod worker;

use super::postgres::Server;
use super::shared::{run_of, store_in, three};
use super::*;
use crate::program::serving::request;
use worker::Worker;

const JSON: &str = "content-type: application/json\r\n";
const RUNS: usize = 50;
const TASKS: usize = 1_000;
const LEASE: Duration = Duration::from_secs(6);

fn declare(node: &Node) {
    let body = json!({ "timeout": "10m", "lease": format!("{LEASE:?}") }).to_string();
    let answer = node
        .serving
        .ask("PUT", &format!("{BASE}/tools/long"), JSON, body.as_bytes());
    assert_eq!(answer.status, 200, "{}", answer.text());
}

/// Steps side by side; every other one is at most once.
fn fan(width: usize) -> Value {
    let deliveries = ["at_least_once", "at_most_once"]
        .into_iter()
        .cycle()
        .take(width)
        .enumerate();
    let steps = deliveries.map(|(n, delivery)| {
        json!({ "id": format!("s{n}"), "tool": "long", "delivery": delivery, "on_error": "continue" })
    });
    json!({ "plan": { "steps": steps.collect::<Vec<_>>() } })
}

/// How many events of a type these runs have.
fn events(node: &Node, runs: &[String], kind: &str) -> usize {
    let of = |id| {
        let path = format!("{BASE}/runs/{id}/events");
        let events = node
            .serving
            .ask("GET", &path, "accept: application/json\r\n", b"");
        events
            .text()
            .matches(&format!("\"type\":\"{kind}\""))
            .count()
    };
    runs.iter().map(of).sum()
}

/// A worker at the first node that holds all tasks of the runs that `submit` starts.
fn loaded(nodes: &[Node], submit: impl Fn(&Value) -> String) -> (Worker, Vec<String>) {
    declare(&nodes[0]);
    let runs: Vec<_> = (0..RUNS).map(|_| submit(&fan(TASKS / RUNS))).collect();
    let mut worker = Worker::at(&nodes[0]);
    eventually("the worker has all tasks", || {
        worker.ask(false) && worker.holding.len() == TASKS
    });
    (worker, runs)
}

fn recorded(node: &Node, runs: &[String]) {
    eventually("all tasks are recorded", || {
        events(node, runs, "step_taken") >= TASKS
    });
}

/// Lets the tasks continue for longer than a lease after all shards have owners.
#[allow(clippy::disallowed_methods, reason = "time is real here")]
fn outlast(node: &Node, gone: &[&str]) {
    eventually("the shards have moved", || {
        let cluster = node.cluster();
        let mut shards = cluster["shards"].as_array().unwrap().iter();
        shards.all(|shard| {
            shard["owner"]
                .as_str()
                .is_some_and(|owner| !gone.contains(&owner))
        })
    });
    let moved = Instant::now();
    eventually("a lease has passed", || {
        moved.elapsed() > LEASE + Duration::from_secs(1)
    });
}

/// Ends all tasks. Returns how many ran twice, and how many have no result.
fn finish(mut worker: Worker, node: &Node, runs: &[String]) -> (usize, usize) {
    eventually("all runs have ended", || {
        worker.ask(true) && events(node, runs, "run_completed") == RUNS
    });
    let twice = worker.begun.values().filter(|count| **count > 1).count();
    (twice, TASKS - events(node, runs, "step_completed"))
}

/// The door is `a`, and `b` owns all runs.
fn survives_the_kill_of(victims: &[&str]) {
    let Some(nodes) = three() else { return };
    let (mut worker, runs) = loaded(&nodes, |plan| run_of(&nodes, "b", plan));
    let (doomed, rest): (Vec<_>, Vec<_>) = nodes
        .into_iter()
        .partition(|node| victims.contains(&node.name));
    worker.during(|| {
        recorded(&rest[0], &runs);
        doomed.into_iter().for_each(|node| node.serving.kill());
        outlast(&rest[0], victims);
    });
    assert_eq!(finish(worker, &rest[0], &runs), (0, 0));
}

#[test]
fn tasks_continue_when_the_door_is_killed() {
    survives_the_kill_of(&["a"]);
}

#[test]
fn tasks_continue_when_the_owner_is_killed() {
    survives_the_kill_of(&["b"]);
}

#[test]
fn tasks_continue_when_door_and_owner_are_killed() {
    survives_the_kill_of(&["a", "b"]);
}

/// The negative control: the same count finds both faults.
#[test]
fn tasks_are_lost_when_the_worker_is_cut_off_as_well() {
    let Some(mut nodes) = three() else { return };
    let (mut worker, runs) = loaded(&nodes, |plan| nodes[0].serving.submit(plan));
    worker.during(|| recorded(&nodes[0], &runs));
    nodes.remove(1).serving.kill();
    eventually("the leases end", || {
        events(&nodes[0], &runs, "step_attempt_lost") == TASKS
    });
    assert_eq!(finish(worker, &nodes[0], &runs), (TASKS / 2, TASKS / 2));
}

#[test]
fn young_tasks_continue_when_their_shards_move() {
    let Some(nodes) = three() else { return };
    let (mut worker, runs) = loaded(&nodes, |plan| nodes[0].serving.submit(plan));
    nodes[0].serving.terminate();
    worker.during(|| outlast(&nodes[1], &["a"]));
    assert_eq!(finish(worker, &nodes[1], &runs), (0, 0));
}

#[test]
fn results_wait_when_the_database_is_away() {
    let Some(server) = Server::start("") else {
        return;
    };
    let port = free_port();
    let nodes = [Node::start(
        "a",
        port,
        port,
        &store_in(&server, &server.database()),
    )];
    eventually("it owns all shards", || {
        nodes[0].serving.get("/health/ready").status == 200 && nodes[0].cluster()["unowned"] == 0
    });
    let (mut worker, runs) = loaded(&nodes, |plan| nodes[0].serving.submit(plan));
    worker.during(|| {
        recorded(&nodes[0], &runs);
        server.stop(true);
    });
    assert!(!worker.ask(true));
    worker.during(|| server.run(""));
    eventually("the results are acknowledged", || worker.ask(true));
    assert_eq!(finish(worker, &nodes[0], &runs), (0, 0));
}

#[test]
fn any_node_takes_any_request_without_a_common_store() {
    let seed = free_port();
    let first = Node::start("a", seed, seed, "");
    let declared = first.serving.ask(
        "PUT",
        &format!("{BASE}/tools/long"),
        JSON,
        br#"{"lease":"1h","timeout":"1h"}"#,
    );
    assert_eq!(declared.status, 200);
    let nodes = [first, Node::start("b", free_port(), seed, "")];
    let (door, owner) = (&nodes[0].serving, &nodes[1].serving);
    eventually("the new node has the tool", || {
        owner.get("/tools/long").status == 200 && nodes[0].company() == 1
    });
    let id = run_of(&nodes, "b", &fan(1));
    let mut stream = door.follow(&id, "");
    let ask = |session| json!({ "session": session, "tools": ["long"], "wait": "20s" });
    let task = door.post("/work", &ask("s")).json()["tasks"][0]["task"].take();
    assert_eq!(
        door.get(&format!("/work/{}/input", task.as_str().unwrap()))
            .json(),
        json!({})
    );

    // A worker dies with its question open: that does not take the hour of its lease.
    let last = json!({ "session": "s", "wait": "20s", "slots": 7, "holding": [task],
        "progress": [{ "task": task, "data": "half" }] });
    let mut connection = door.connect();
    connection.send(&request(
        "POST",
        &format!("{BASE}/work"),
        JSON,
        last.to_string().as_bytes(),
    ));
    while !String::from_utf8(stream.chunk().unwrap())
        .unwrap()
        .contains("half")
    {}
    assert_eq!(owner.get("/workers").json()[0]["slots"], 7);
    drop(connection);
    let next = door.post("/work", &ask("next")).json()["tasks"][0].take();
    assert_eq!(next["attempt"], 2);

    let results = json!({ "results": [{ "task": task, "output": 1 }, { "task": next["task"], "output": 2 }] });
    assert_eq!(
        door.post("/work", &results).json()["refused"],
        json!([{ "task": task, "reason": "stale" }])
    );
    assert_eq!(door.get(&format!("/runs/{id}")).json()["result"], 2);
    assert_eq!(owner.delete("/tools/long").status, 204);
    assert_eq!(door.get("/tools/long").status, 404);
}
