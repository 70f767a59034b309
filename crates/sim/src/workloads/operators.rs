//! Workloads that act as operators: they declare tools, retry, pause and cancel runs, and read the console's pages.

use serde_json::json;

use super::steps::{cancel, chain, completed, effect, ended_as, submit};
use crate::checks::{in_time, journal};
use crate::cluster::http::Request;
use crate::world::{below, ensure, one_in, pick, sleep};

/// Checks that every node knows a declaration once one node has acknowledged it.
pub(super) async fn declarations(number: usize) {
    let name = format!("new{number}");
    let (path, declaration, request) = match below(3) {
        0 => (
            "tools",
            json!({}),
            chain([json!({ "id": "a", "tool": name })]),
        ),
        1 => (
            "tools",
            json!({ "workflow": {} }),
            json!({ "workflow": name }),
        ),
        _ => (
            "plans",
            json!({ "steps": [{ "id": "a", "wait": "1h" }] }),
            json!({ "plan_name": name }),
        ),
    };
    Request::put(format!("{path}/{name}"), declaration)
        .send()
        .await;
    let run = submit(&name, &request).await;
    sleep(below(2_000)).await;
    cancel(run).await;
    ended_as(run, &["cancelled"]).await;
}

/// A failed run is retried once, and completes.
pub(super) async fn retries(number: usize) {
    let mut request = chain([
        json!({ "id": "a", "tool": "effect", "undo": { "tool": "effect" } }),
        json!({ "id": "b", "tool": "effect", "input": { "fails": "round" } }),
    ]);
    if one_in(4) {
        request["plan"]["concurrency"] = json!({ "key": "again", "limit": 2 });
    }
    let run = submit(&format!("retries{number}"), &request).await;
    ended_as(run, &["failed"]).await;
    let answer = Request::post(format!("runs/{run}/retry"), "{}")
        .allow(&[409])
        .send()
        .await;
    ensure!(
        answer.is_ok() || answer.is_repeat,
        run,
        "refuses its first retry: {}",
        answer.json
    );
    let retries = journal::look(run, |journal| journal.count("run_reopened"));
    ensure!(
        retries == 1,
        run,
        "has stored {retries} retries after the answer {}",
        answer.json
    );
    completed(run).await;
}

/// Whatever commands a run gets, it can be brought to its end.
pub(super) async fn commands(number: usize) {
    let name = format!("commands{number}");
    let family = json!({ "id": "c", "for_each": [1, 2], "child_runs": 1, "steps": [effect("a")] });
    let mut request = chain([
        json!({ "id": "a", "tool": "effect", "undo": { "tool": "effect" } }),
        json!({ "id": "b", "wait": "700ms" }),
        if one_in(3) { family } else { effect("c") },
    ]);
    request["labels"] = json!({ "commanded": name });
    let run = submit(&name, &request).await;
    let command = |verb: &str| Request::post(format!("runs/{run}/{verb}"), "").allow(&[409]);
    for _ in 0..4 {
        sleep(below(600)).await;
        match pick(&[
            "pause",
            "resume",
            "retry",
            "skip-timer",
            "undo",
            "cancel",
            "bulk",
        ]) {
            "cancel" => cancel(run).await,
            "bulk" => {
                let order = json!({ "action": "cancel", "filter": { "label": [format!("commanded={name}")] }, "expect": 1 });
                let answer = Request::post("runs/bulk", order).allow(&[409]).send().await;
                if answer.is_ok() {
                    completed(answer.run()).await;
                }
            }
            verb => {
                let (answer, event) = (command(verb).send().await, recorded_as(verb));
                let is_stored = event
                    .is_none_or(|event| journal::look(run, |journal| journal.count(event) > 0));
                ensure!(
                    is_stored || !answer.is_ok(),
                    run,
                    "has acknowledged a {verb}, which is not stored"
                );
            }
        }
    }
    // A pause whose sender has given up may still arrive.
    let resuming = async {
        while !journal::look(run, |journal| journal.run.status().is_ended()) {
            command("resume").send().await;
            sleep(3_000).await;
        }
    };
    in_time(run, "never ends", resuming).await;
    let has_failed = journal::look(run, |journal| journal.count("run_failed") > 0);
    ensure!(!has_failed, run, "has failed after an operator's commands");
}

fn recorded_as(verb: &str) -> Option<&'static str> {
    match verb {
        "pause" => Some("run_paused"),
        "retry" => Some("run_reopened"),
        "skip-timer" => Some("step_retry_requested"),
        _ => None,
    }
}

/// Checks that the console's pages always answer. The health page is left out, since it contains the real process id.
pub(super) async fn views(_number: usize) {
    let page = pick(&[
        "runs?limit=5",
        "runs?limit=5&waiting_for=all_busy",
        "waits",
        "cluster?reports=true",
        "stats",
        "supervision",
        "workers",
        "tools",
        "caps",
        "threads",
        "audit",
    ]);
    Request::get(page).patience(30_000).send().await;
}
