//! Workloads for the basics of runs: submission, event streams, child runs and signals.

use serde_json::json;

use super::steps::{self, cancel, chain, completed, effect, ended_as, follow, submission, submit};
use crate::checks::{Situation, journal};
use crate::cluster::http::Request;
use crate::cluster::tools::EFFECT;
use crate::faults::retention;
use crate::world::{below, ensure, one_in, pick, setup, sleep};

/// Runs steps with effects before and after a timer, with a retry and a value that may be large enough to be stored as
/// a payload.
pub(super) async fn effects(number: usize) {
    let message = "text ".repeat(pick(&[1, 400]));
    let request = chain([
        json!({ "id": "a", "tool": "effect", "input": { "fails": one_in(6).then_some("attempt") } }),
        json!({ "id": "b", "tool": "echo", "input": { "message": message } }),
        json!({ "id": "c", "wait": pick(&["50ms", "400ms", "6s"]) }),
        effect("d"),
        json!({ "id": "e", "tool": "echo", "input": { "message": "${steps.b.output.message}" } }),
    ]);
    let run = submit(&format!("effects{number}"), &request).await;
    if one_in(2) {
        follow(run).await;
    }
    let shown = completed(run).await;
    ensure!(
        shown["result"]["message"] == message,
        run,
        "has another result: {}",
        shown["result"]
    );
    ensure!(
        EFFECT.count(run) >= 2,
        run,
        "has completed without its effects"
    );
    retention::release(run);
}

/// Two clients send the same request at almost the same time. The first gives up after one try.
pub(super) async fn twins(number: usize) {
    let request = submission(&format!("twins{number}"), &chain([effect("a")]));
    let twin = async {
        sleep(below(4 * setup().store_delay)).await;
        request.send().await.run()
    };
    let (first, run) = tokio::join!(request.at(setup().any_node()), twin);
    match first {
        Ok(first) => ensure!(first.run() == run, run, "has the twin {}", first.run()),
        Err(_) => Situation::TwinMetFailure.count(),
    }
    completed(run).await;
}

/// Checks that a request without an idempotency key creates at most one run, even if nodes resend it to each other.
pub(super) async fn unkeyed() {
    let case = |number: usize| async move {
        let mut request = chain([effect("a")]);
        request["labels"] = json!({ "unkeyed": number.to_string() });
        if let Ok(answer) = Request::post("runs?view=summary", request)
            .patience(15_000)
            .at(setup().any_node())
            .await
        {
            completed(answer.run()).await;
        }
    };
    for number in 0..steps::count_every(600, case).await {
        let runs = journal::labeled("unkeyed", &number.to_string());
        ensure!(
            runs.len() <= 1,
            runs[0],
            "is not the only run of its request: {runs:?}"
        );
    }
}

/// A step has one child run, which ends before its parent.
pub(super) async fn children(number: usize) {
    let (name, cancels) = (format!("children{number}"), one_in(4));
    let step = json!({ "id": "a", "tool": "effect", "undo": { "tool": "effect" } });
    let mut request =
        chain([json!({ "id": "each", "for_each": [1, 2, 3], "child_runs": 2, "steps": [step] })]);
    request["labels"] = json!({ "family": name });
    let run = submit(&name, &request).await;
    if cancels {
        sleep(below(400)).await;
        cancel(run).await;
        ended_as(run, &["completed", "cancelled"]).await;
    } else {
        completed(run).await;
    }
    let family = journal::labeled("family", &name);
    ensure!(
        family.len() == 3 || cancels && family.len() < 3,
        run,
        "has the family {family:?}"
    );
    for member in family {
        let has_ended = journal::look(member, |journal| journal.run.status().is_ended());
        ensure!(has_ended, member, "outlives its parent {run}");
    }
}

/// Each acknowledged signal ends one wait.
pub(super) async fn signals(number: usize) {
    let wait = |id: &str| json!({ "id": id, "wait": { "signal": "go" } });
    let mut request = chain([wait("a"), effect("b"), wait("c")]);
    request["plan"]["output"] = json!("${[steps.a.output, steps.c.output]}");
    let run = submit(&format!("signals{number}"), &request).await;
    for count in 1..=2 {
        sleep(below(pick(&[10, 1_000, 7_000]))).await;
        Request::post(format!("runs/{run}/signals/go"), count)
            .key(count)
            .send()
            .await;
        let stored = journal::look(run, |journal| journal.count("signal_received"));
        ensure!(
            stored == count,
            run,
            "has acknowledged {count} signals, and stored {stored}"
        );
    }
    let shown = completed(run).await;
    ensure!(
        shown["result"] == json!([1, 2]),
        run,
        "has taken the signals {}",
        shown["result"]
    );
    retention::release(run);
}
