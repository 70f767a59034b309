//! Data directories of earlier versions open, and their runs continue. `tests/stores/make` writes them.

#![allow(
    clippy::unwrap_used,
    reason = "helpers of a test may panic like the test"
)]

mod applications;
mod chats;
mod customers;
mod evaluations;
pub(crate) mod format1;
mod release_40949179;
mod threads;
mod values;
mod versions;
mod warnings;
mod workflows;

use std::process::Command;

use serde_json::{Value, json};

use crate::cluster::free_port;
use crate::program::process::eventually;
use crate::program::serving::Serving;
use crate::program::{Home, repository};

/// The archives of single nodes in `tests/stores`, oldest first.
const STORES: [&str; 6] = [
    "loops-and-waits",
    "workers",
    "console",
    "schedules",
    "receipts",
    "doubts",
];

fn unpack(store: &str) -> Home {
    let home = Home::new();
    let mut tar = Command::new("tar");
    tar.current_dir(home.path("")).arg("-xzf");
    tar.arg(repository(&format!("tests/stores/{store}.tar.gz")));
    assert!(tar.status().unwrap().success(), "{store}");
    home
}

/// Completes the two runs of an archive, and a new run of its stored plan.
fn complete_runs(store: &str, home: &Home, node: Serving) {
    let listed = node.get("/runs").json();
    let id = |run: &Value| run["run_id"].as_str().unwrap().to_owned();
    let mut runs = Vec::from_iter(listed.as_array().unwrap().iter().map(id));
    assert_eq!(runs.len(), 2, "{store}");
    runs.push(node.submit(&json!({ "plan_name": "kept" })));
    for id in runs {
        let sent = node.post(&format!("/runs/{id}/signals/go"), &json!({ "more": 1 }));
        assert_eq!(sent.status, 202, "{store}: {}", sent.text());
        node.follow(&id, "").frames();
        let result = node.get(&format!("/runs/{id}/result")).json();
        assert_eq!(result, 20_001, "{store}");
    }
    node.kill();
    assert_eq!(home.crane("check --data d").code, Some(0), "{store}");
}

#[test]
fn runs_of_earlier_versions_continue() {
    for store in STORES {
        let home = unpack(store);
        complete_runs(store, &home, Serving::start(&home));
    }
}

/// The oldest directory founds a cluster, and `cluster` is that of a member with its log.
#[test]
fn runs_of_earlier_versions_continue_in_a_cluster() {
    for store in [STORES[0], "cluster"] {
        let (home, listen) = (unpack(store), format!("127.0.0.1:{}", free_port()));
        let settings = [
            ("CRANE__NODE__NAME", "kept"),
            ("CRANE__CLUSTER__LISTEN", &listen),
        ];
        let node = Serving::with(&home, &settings);
        eventually("the node is ready", || {
            node.get("/health/ready").status == 200
        });
        complete_runs(store, &home, node);
    }
}
