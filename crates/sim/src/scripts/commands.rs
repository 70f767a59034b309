//! Scripts that check that a command to a run takes effect exactly once, despite a panic or a handover.

use futures_util::future::join_all;
use serde_json::json;

use crate::checks::journal;
use crate::cluster::database::{self, Fate};
use crate::cluster::http::Request;
use crate::faults::acts;
use crate::scenario::begin;
use crate::workloads::steps::{chain, completed, ended_as, submit};
use crate::world::setup::{START, Setup};
use crate::world::{ensure, sleep, sleep_until};

/// The run's actor dies between the write of a command and its answer.
pub(super) async fn a_panic_does_not_repeat_a_command() {
    begin(Setup::of(1)).await;
    for (path, wait) in [
        ("skip-timer", json!("1h")),
        ("signals/go", json!({ "signal": "go" })),
    ] {
        let run = submit(
            path,
            &chain(["a", "b"].map(|id| json!({ "id": id, "wait": wait }))),
        )
        .await;
        database::set_trap(|node, statement| {
            acts::panic_actor(node, database::appends(statement).next()?.run, false);
            Some(Fate::PROMPT)
        });
        let _ = Request::post(format!("runs/{run}/{path}"), "").at(1).await;
        sleep(1_000).await;
        let ended = journal::look(run, |journal| journal.count("step_completed"));
        ensure!(ended == 1, run, "has ended {ended} waits for one {path}");
    }
}

/// A shard closes while it loads the run for a retry. The next owner takes that retry.
pub(super) async fn a_handover_fails_no_retry() {
    begin(Setup {
        is_orderly: true,
        store_delay: 100,
        ..Setup::of(2)
    })
    .await;
    let request = &chain([json!({ "id": "a", "tool": "effect", "input": { "fails": "round" } })]);
    let retry = |number: u64| async move {
        sleep_until(START).await;
        let run = submit(&format!("run{number}"), request).await;
        ended_as(run, &["failed"]).await;
        sleep_until(2 * START + 10 * number).await;
        let _ = Request::post(format!("runs/{run}/retry"), "{}").at(2).await;
        completed(run).await;
    };
    let drain = async {
        sleep_until(2 * START).await;
        acts::drain(1);
    };
    tokio::join!(join_all((0..150).map(retry)), drain);
}
