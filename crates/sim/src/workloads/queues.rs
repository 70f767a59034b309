//! Workloads whose calls have to queue: for busy workers, for a cluster-wide concurrency limit (a *cap*), for a tool's
//! limit on one node (its *gate*), or for a rate limit.

use serde_json::json;

use super::steps::{self, chain, completed, ended_as, submit};
use crate::checks::excuses::Culprit;
use crate::checks::ledger::Service;
use crate::checks::outcomes::was_unknown;
use crate::cluster::http::Request;
use crate::cluster::tools::{METERED, NARROW};
use crate::workers::Program;
use crate::world::{below, ensure, pick};

pub(super) const JOB: Service = Service::idempotent("job");
pub(super) const CAPPED_JOB: Service = Service::idempotent("capped_job").capped(4);
pub(super) const TRANSFER: Service = Service::at_most_once("transfer").capped(4);

/// Submits more tasks than can run at once, some of which last longer than a takeover.
pub(super) async fn backlog(service: Service) {
    let (slots, workers) = if service.parallel.is_some() {
        pick(&[(1, 5), (6, 2)])
    } else {
        (8, 1)
    };
    Program::Tool {
        service,
        slots,
        timeout: 60_000,
    }
    .deploy(workers)
    .await;
    steps::every(3_000, |number| async move {
        let step = |id: &str| json!({ "id": id, "tool": service.name, "input": { "time": below(pick(&[1_500, 20_000])) } });
        let request = json!({ "plan": { "steps": [step("a"), step("b")] } });
        ended_as(submit(&format!("{}{number}", service.name), &request).await, &["completed", "unknown"]).await;
    })
    .await;
}

/// Makes at-most-once calls queue inside the node, for a tool that runs one call at a time.
pub(super) async fn gate(number: usize) {
    let step = json!({ "id": "a", "tool": "narrow", "input": { "longest": 2_500 } });
    let request = chain([json!({ "id": "each", "for_each": [1, 2], "steps": [step] })]);
    let run = submit(&format!("gate{number}"), &request).await;
    ended_as(run, &["completed", "unknown"]).await;
    ensure!(
        NARROW.count(run) == 2 || was_unknown(run),
        run,
        "has completed without its calls"
    );
}

/// Checks that in every interval, no more calls start than the burst and the rate allow.
pub(super) async fn rates() {
    let cap =
        json!({ "on": [METERED.name], "parallel": METERED.parallel, "rate": "2/1s", "burst": 2 });
    Request::put("caps/metered", cap).send().await;
    steps::every(1_000, |number| async move {
        let request =
            chain([json!({ "id": "a", "tool": METERED.name, "input": { "longest": 1_200 } })]);
        completed(submit(&format!("rates{number}"), &request).await).await;
    })
    .await;
    let mut calls = METERED.calls();
    // A paused node may start a call long after it was granted, so such calls are left out.
    calls.retain(|call| !Culprit::Only(call.machine).is_excused(call.from, call.from));
    for (at, first) in calls.iter().enumerate() {
        for (last, count) in calls[at..].iter().zip(1..) {
            // Allow one second between a grant and the start of its call.
            let time = last.from - first.from;
            ensure!(
                count <= 2 + (time + 1_000) / 500,
                last.run,
                "exceeds the rate, with {count} calls in {time} ms"
            );
        }
    }
}
