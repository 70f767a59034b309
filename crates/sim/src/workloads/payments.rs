//! Tools under limits: payments with their refunds, a backlog, a narrow gate, and a rate.

use crane_core::{RunId, StepIndex};
use serde_json::json;

use super::steps::{self, cancel, chain, completed, ended_as, submit};
use crate::checks::excuses::Culprit;
use crate::checks::ledger::Service;
use crate::checks::outcomes::was_unknown;
use crate::checks::{Situation, eventually, journal};
use crate::cluster::database;
use crate::cluster::http::Request;
use crate::cluster::tools::{METERED, NARROW};
use crate::faults::retention;
use crate::workers::Program;
use crate::world::{below, ensure, one_in, pick, sleep};

pub(crate) const PAY: Service = Service::at_most_once("pay").capped(3);
pub(crate) const REFUND: Service = Service::at_most_once("refund");
const RENT: Service = Service::at_most_once("rent");
const JOB: Service = Service::idempotent("job").capped(4);

/// A completed run has paid once. Any other has refunded what it has paid, or says that it does not know.
pub(super) async fn payments() {
    Program::Tool {
        service: PAY,
        slots: 4,
        timeout: 9_000,
    }
    .deploy(2)
    .await;
    Program::Tool {
        service: REFUND,
        slots: 4,
        timeout: 2_000,
    }
    .deploy(1)
    .await;
    steps::every(1_500, |number| async move {
        let (time, end) = (below(pick(&[300, 3_000, 8_000])), pick(&["completed", "completed", "failed", "cancelled"]));
        let mut request = chain([
            json!({ "id": "pay", "tool": "pay", "input": { "time": time }, "undo": { "tool": "refund" } }),
            json!({ "id": "book", "tool": "effect", "input": { "fails": (end == "failed").then_some("round") } }),
        ]);
        if one_in(3) {
            request["plan"]["steps"][1]["depends_on"] = json!([]);
        }
        let run = submit(&format!("payments{number}"), &request).await;
        let shown = if end == "cancelled" {
            sleep(below(3_000)).await;
            cancel(run).await;
            ended_as(run, &[end, "completed", "unknown"]).await
        } else {
            ended_as(run, &[end, "unknown"]).await
        };
        let (paid, refunded) = (PAY.count(run), REFUND.count(run));
        let is_right = match shown["status"] == "completed" {
            true => (paid, refunded) == (1, 0),
            // A task that was on its way to a worker may have been paid, so it is undone.
            false => paid == refunded || paid < refunded && was_given_out(run) || was_unknown(run),
        };
        ensure!(is_right, run, "is {}, with {paid} payments and {refunded} refunds", shown["status"]);
        Situation::PaymentUndone.count_if(refunded > 0);
        retention::release(run);
    })
    .await;
}

fn was_given_out(run: RunId) -> bool {
    journal::look(run, |journal| {
        journal
            .of_step(StepIndex(0))
            .any(|entry| entry.record.event.name() == "step_taken")
    })
}

/// After retention, an idempotency key starts a new run, which pays once more.
pub(super) async fn reused_keys() {
    Program::Tool {
        service: RENT,
        slots: 4,
        timeout: 2_000,
    }
    .deploy(1)
    .await;
    steps::every(3_000, |number| async move {
        let time = if one_in(8) { 2_500 } else { 100 };
        let mut request =
            chain([json!({ "id": "rent", "tool": "rent", "input": { "time": time } })]);
        if one_in(3) {
            request["plan"]["concurrency"] = json!({ "key": "rent" });
        }
        for is_first in [true, false] {
            let run = submit(&format!("rent{number}"), &request).await;
            ended_as(run, &["completed", "unknown"]).await;
            ensure!(
                RENT.count(run) == 1 || was_unknown(run),
                run,
                "has completed without its payment"
            );
            if is_first {
                retention::release(run);
                let is_gone = || {
                    retention::sweep();
                    !database::has(run)
                };
                eventually(run, "is never removed", is_gone).await;
            }
        }
        Situation::KeyReused.count();
    })
    .await;
}

/// Long tasks wait for a cap and for busy workers.
pub(super) async fn backlog() {
    Program::Tool {
        service: JOB,
        slots: pick(&[1, 2, 6]),
        timeout: 30_000,
    }
    .deploy(5)
    .await;
    steps::every(4_000, |number| async move {
        let job = |id: &str| json!({ "id": id, "tool": "job", "input": { "time": below(pick(&[1_500, 16_000])) } });
        let request = json!({ "plan": { "steps": [job("a"), job("b"), job("c")] } });
        completed(submit(&format!("backlog{number}"), &request).await).await;
    })
    .await;
}

/// At-most-once calls wait inside the node.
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

/// In any time, no more calls start than the burst and the rate allow.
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
    // A paused node starts late what it was granted in time.
    calls.retain(|call| !Culprit::Only(call.machine).is_excused(call.from, call.from));
    for (at, first) in calls.iter().enumerate() {
        for (last, count) in calls[at..].iter().zip(1..) {
            // A second is left for the way from a grant to its call.
            let time = last.from - first.from;
            ensure!(
                count <= 2 + (time + 1_000) / 500,
                last.run,
                "exceeds the rate, with {count} calls in {time} ms"
            );
        }
    }
}
