//! Scripts that check that undos (compensations, such as a refund) match the effects that really happened.

use serde_json::json;

use crate::checks::ledger::Service;
use crate::cluster::http::Request;
use crate::scenario::begin;
use crate::workers::Program;
use crate::workloads::payments::{PAY, REFUND};
use crate::workloads::steps::{cancel, chain, completed, ended_as, submit};
use crate::world::setup::Setup;
use crate::world::{ensure, sleep};

fn program(service: Service) -> Program {
    Program::Tool {
        service,
        slots: 4,
        timeout: 2_000,
    }
}

/// A run ends while its payment is waiting for a worker, because of a cancel, another step's failure or a time budget.
/// This happens before the wait is recorded, after that, or when the run is no longer loaded. Nothing may be refunded,
/// and a retry pays once.
pub(super) async fn a_payment_that_no_worker_took_is_not_refunded() {
    begin(Setup::of(1)).await;
    program(PAY).deploy(0).await;
    program(REFUND).deploy(1).await;
    let mut retried = Vec::new();
    for time in [100, 2_000, 7_000] {
        for cause in ["cancel", "step", "budget"] {
            let mut request = chain([
                json!({ "id": "rest", "wait": format!("{time}ms") }),
                json!({ "id": "other", "tool": "effect", "input": { "fails": (cause == "step").then_some("round") } }),
                json!({ "id": "pay", "tool": "pay", "undo": { "tool": "refund" } }),
            ]);
            request["plan"]["steps"][2]["depends_on"] = json!([]);
            if cause == "budget" {
                request["plan"]["budget"] = json!({ "time": format!("{time}ms") });
            }
            let run = submit(&format!("{cause}{time}"), &request).await;
            if cause == "cancel" {
                sleep(time).await;
                // Declaring the tool again, still as at-most-once, must change nothing.
                let declaration = json!({ "idempotent": false, "description": time.to_string() });
                Request::put("tools/pay", declaration).send().await;
                cancel(run).await;
            }
            ended_as(run, &["cancelled", "failed"]).await;
            ensure!(
                REFUND.count(run) == 0,
                run,
                "refunds what was never paid, after {time} ms and a {cause}"
            );
            retried.extend((cause != "budget").then_some(run));
        }
    }
    program(PAY).deploy(1).await;
    for run in retried {
        Request::post(format!("runs/{run}/retry"), "{}")
            .send()
            .await;
        completed(run).await;
        ensure!(
            PAY.count(run) == 1,
            run,
            "has completed without its payment"
        );
    }
}

/// A payment outlasts its timeout, so it is refunded before its result arrives. The run must still show that late
/// result.
pub(super) async fn a_late_result_outlasts_the_undo() {
    begin(Setup::of(1)).await;
    program(PAY).deploy(1).await;
    program(REFUND).deploy(1).await;
    let step = json!({ "id": "pay", "tool": "pay", "input": { "time": 60_000 }, "undo": { "tool": "refund" } });
    let run = submit("late", &chain([step])).await;
    sleep(61_000).await;
    let shown = Request::get(format!("runs/{run}")).send().await.json;
    let is_shown = !shown["late_results"][0].is_null();
    ensure!(
        REFUND.count(run) == 1 && is_shown,
        run,
        "does not show its late result: {shown}"
    );
}
