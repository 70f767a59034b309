//! Scripts that check that erasing a run leaves no copy of it, not even a fork that is created at the same moment.

use crane_store::RunStore;
use serde_json::json;

use super::outages::fail_reads;
use crate::checks::{eventually, journal};
use crate::cluster::database::{self, Fate, STORE};
use crate::cluster::http::Request;
use crate::faults::acts;
use crate::scenario::begin;
use crate::workloads::steps::{chain, completed, effect, submit};
use crate::world::setup::Setup;
use crate::world::{ensure, sleep};

/// A run is erased while the first write of its fork is on its way. Then `fault` strikes, and the caller gives up.
async fn fork_comes_late(fault: fn()) {
    begin(Setup::of(1)).await;
    let mut request = chain([effect("a"), effect("b")]);
    request["labels"] = json!({ "erased": "soon" });
    let source = submit("source", &request).await;
    completed(source).await;
    database::set_trap(|_, statement| {
        database::appends(statement).next()?;
        Some(Fate {
            before: 200,
            ..Fate::PROMPT
        })
    });
    let fork = Request::post(format!("runs/{source}/fork"), json!({ "from": ["b"] }));
    let _ = fork.patience(190).at(1).await;
    let erased = STORE.contents().erase(vec![source]).await;
    fault();
    sleep(500).await;
    let runs = journal::labeled("erased", "soon");
    ensure!(
        erased.is_ok() && runs.iter().any(|run| *run != source),
        source,
        "has no late fork"
    );
    for run in runs {
        eventually(run, "outlives its erasure", || !database::has(run)).await;
    }
}

pub(super) async fn a_late_fork_is_erased_after_an_outage() {
    fork_comes_late(fail_reads).await;
}

pub(super) async fn a_late_fork_is_erased_after_a_kill() {
    fork_comes_late(|| acts::kill(1)).await;
}
