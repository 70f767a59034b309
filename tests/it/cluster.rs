//! Several nodes, as processes on this machine: whichever is asked, the answer is the same.

#![allow(
    clippy::unwrap_used,
    reason = "helpers of a test may panic like the test"
)]

mod agents;
mod connections;
mod damaged;
mod evaluations;
mod format1;
mod label_budgets;
mod names;
mod operate;
#[allow(dead_code, reason = "another test binary uses the rest of it")]
#[path = "../../crates/store/src/postgres/tests/server.rs"]
mod postgres;
mod replicated;
mod shared;
mod standbys;
mod text;
mod tls;
mod traces;
mod warnings;
mod workers;

use std::fs::File;
use std::net::TcpListener;
use std::path::PathBuf;
use std::process::{Child, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use crane_core::ids::SHARD_COUNT;
use serde_json::{Value, json};

use crate::program::Home;
use crate::program::process::eventually;
use crate::program::serving::{BASE, Serving};

/// A node of a cluster, in a directory of its own.
struct Node {
    name: &'static str,
    home: Home,
    serving: Serving,
}

/// A port that was free a moment ago. It is below those that the system hands out, and no other test gets it while
/// this process lives, so it also stays free while its node is down.
pub(crate) fn free_port() -> u16 {
    static TAKEN: AtomicU32 = AtomicU32::new(0);
    let next =
        || 20_000 + (std::process::id() * 101 + TAKEN.fetch_add(1, Ordering::Relaxed)) % 12_000;
    let mut ports = std::iter::repeat_with(next).map(|port| u16::try_from(port).unwrap());
    ports
        .find(|port| reserve(*port) && TcpListener::bind(("127.0.0.1", *port)).is_ok())
        .unwrap()
}

/// Locks a file for the port until this process ends, since nextest gives each test a process of its own.
fn reserve(port: u16) -> bool {
    let path = format!("{}/port-{port}", env!("CARGO_TARGET_TMPDIR"));
    let file = File::create(path).unwrap();
    let is_reserved = file.try_lock().is_ok();
    if is_reserved {
        std::mem::forget(file);
    }
    is_reserved
}

impl Node {
    /// Starts a node that gossips at `port`, knows the one at `seed`, and has these settings of the
    /// store.
    fn start(name: &'static str, port: u16, seed: u16, store: &str) -> Self {
        let home = Home::new();
        let serving = Self::serve(&home, name, port, seed, store);
        Self {
            name,
            home,
            serving,
        }
    }

    fn serve(home: &Home, name: &str, port: u16, seed: u16, store: &str) -> Serving {
        let file = Self::config(home, name, [port, seed], store, "");
        Serving::spawn(home, home.command(["serve", "--config", &file]))
    }

    /// Writes its configuration; gives the name of the file.
    fn config(
        home: &Home,
        name: &str,
        [port, seed]: [u16; 2],
        store: &str,
        cluster: &str,
    ) -> String {
        let config = format!(
            "[node]\nname = \"{name}\"\n[api]\nlisten = \"127.0.0.1:0\"\n{store}\n[cluster]\n\
             listen = \"127.0.0.1:{port}\"\nseeds = [\"127.0.0.1:{seed}\"]\n{cluster}"
        );
        home.file("crane.toml", config)
    }

    /// The cluster as it sees it.
    fn cluster(&self) -> Value {
        self.serving.get("/cluster").json()
    }

    /// How many other nodes are alive and connected, as it sees it.
    fn company(&self) -> usize {
        let cluster = self.cluster();
        let members = cluster["members"].as_array().unwrap().iter();
        members
            .filter(|m| m["this"] == false && m["state"] == "alive")
            .filter(|m| m["connected"] == true && m["phase"] == "up")
            .count()
    }
}

/// Waits until the nodes are connected, each owns at least half its share of the shards, and no shard moves any more.
fn settle(nodes: &[Node]) {
    // Balancing pauses while gossip doubts a node, as on a busy machine, and that pause looks like rest.
    let least = u64::from(SHARD_COUNT) / (2 * nodes.len() as u64);
    for node in nodes {
        eventually("all are connected, and each owns its part", || {
            let cluster = node.cluster();
            let members = cluster["members"].as_array().unwrap().iter();
            let owners = members.filter(|member| member["shards"].as_u64() >= Some(least));
            node.company() == nodes.len() - 1
                && cluster["unowned"] == 0
                && owners.count() == nodes.len()
        });
    }
    shared::rest(nodes);
}

/// A `crane serve` that is not expected to greet; it is killed when the test is done with it.
struct Waiting {
    child: Child,
    log: PathBuf,
}

impl Waiting {
    fn start(home: &Home, file: &str) -> Self {
        let log = home.path("log");
        let mut command = home.command(["serve", "--config", file]);
        command
            .stdout(Stdio::null())
            .stderr(File::create(&log).unwrap());
        let child = command.spawn().unwrap();
        Self { child, log }
    }

    /// Waits until its error output contains `text`.
    #[track_caller]
    fn prints(&self, text: &str) {
        eventually(text, || {
            std::fs::read_to_string(&self.log).unwrap().contains(text)
        });
    }

    /// Waits for its end; returns its exit code and error output.
    #[track_caller]
    fn end(mut self) -> (Option<i32>, String) {
        eventually("the node has ended", || {
            self.child.try_wait().unwrap().is_some()
        });
        let code = self.child.wait().unwrap().code();
        (code, std::fs::read_to_string(&self.log).unwrap())
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        // The process may have ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Steps that sleep, one after the other.
fn chain(steps: usize, milliseconds: u64) -> Value {
    let steps: Vec<Value> = (0..steps)
        .map(|n| {
            let after = n.checked_sub(1).map(|before| format!("s{before}"));
            json!({ "id": format!("s{n}"), "tool": "sleep",
                "input": { "milliseconds": milliseconds },
                "depends_on": Vec::from_iter(after) })
        })
        .collect();
    json!({ "plan": { "steps": steps } })
}

/// Holds that all nodes answer a request alike; gives the body.
#[track_caller]
fn alike(
    nodes: &[Node],
    method: &str,
    path: &str,
    headers: &str,
    body: &str,
    status: u16,
) -> String {
    let mut all = answers(nodes, method, path, headers, body, status).into_iter();
    let first = all.next().unwrap();
    for (node, other) in nodes[1..].iter().zip(all) {
        assert_eq!(other, first, "{method} {path} at {}", node.name);
    }
    first.1
}

/// Marks an unknown outcome as checked on each node in turn; the first node returns the latest mark.
fn every_node_can_correct_a_check(nodes: &[Node]) {
    let step = json!({ "id": "pay", "tool": "sleep", "input": { "milliseconds": 600_000 },
        "timeout": "1s", "delivery": "at_most_once" });
    let (first, body) = (&nodes[0].serving, json!({ "plan": { "steps": [step] } }));
    let path = format!("/runs/{}", first.submit(&body));
    eventually(&path, || first.get(&path).json()["status"] == "failed");
    for node in nodes {
        let body = json!({ "comment": node.name });
        let marked = node.serving.post(&format!("{path}/mark-checked"), &body);
        for run in [marked.json(), first.get(&path).json()] {
            assert_eq!(run["outcomes_checked"]["comment"], node.name, "{run}");
        }
    }
}

/// Waits until all nodes return the same: a run in progress may be moving to another node.
#[track_caller]
fn alike_in_the_end(nodes: &[Node], path: &str) {
    eventually(path, || {
        let all = answers(nodes, "GET", path, "", "", 200);
        all.iter().all(|answer| *answer == all[0])
    });
}

/// What each node answers: headers and body.
#[track_caller]
fn answers(
    nodes: &[Node],
    method: &str,
    path: &str,
    headers: &str,
    body: &str,
    status: u16,
) -> Vec<(Vec<(String, String)>, String)> {
    let path = format!("{BASE}{path}");
    let mut all = Vec::new();
    for node in nodes {
        let answer = node.serving.ask(method, &path, headers, body.as_bytes());
        let text = answer.text();
        let at = &node.name;
        assert_eq!(answer.status, status, "{method} {path} at {at}: {text}");
        let mut head = answer.head;
        head.retain(|(name, _)| !["x-request-id", "date"].contains(&name.as_str()));
        all.push((head, text));
    }
    all
}
