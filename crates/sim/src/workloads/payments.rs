//! Workloads in which workers make at-most-once payments. They check refunds, and idempotency keys that are reused
//! after retention.

use crane_core::{RunId, StepIndex};
use serde_json::json;

use super::steps::{self, cancel, chain, ended_as, submit};
use crate::checks::ledger::Service;
use crate::checks::outcomes::was_unknown;
use crate::checks::{Situation, eventually, journal};
use crate::cluster::database;
use crate::faults::retention;
use crate::workers::Program;
use crate::world::{below, ensure, one_in, pick, sleep};

pub(crate) const PAY: Service = Service::at_most_once("pay").capped(3);
pub(crate) const REFUND: Service = Service::at_most_once("refund");
const RENT: Service = Service::at_most_once("rent");

/// Checks that a completed run paid once, and that any other run refunded what it paid or reports that it does not
/// know.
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
            false => paid == refunded || paid < refunded && was_given_out(run) || shown["undo"]["failed"] == 1,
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
