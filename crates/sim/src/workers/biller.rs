//! The worker's side of [bills]: the body of the step `pay`, its look-up, and the tool `credit`, which refunds.

use crane_core::RunId;
use crane_core::run::Safeguard;
use serde_json::{Value, json};

use super::Worker;
use super::payer::{End, result};
use crate::checks::bills::{self, Try, listing};
use crate::cluster::client::{run_id, text};
use crate::world::{below, sleep};

/// Runs the body of the local call that `start` begins.
pub(super) async fn pay(run: RunId, call: &Value, start: &Value) -> End {
    let safeguard = match &call["options"] {
        options if options["reconcile"].is_string() => Safeguard::Reconcile,
        options if options["idempotent"] == false => Safeguard::AtMostOnce,
        _ => Safeguard::None,
    };
    let of = Try::new(run, &start["step"], &start["attempt"]);
    bills::pay(of, text(&start["key"]), safeguard).await
}

/// Carries out the task of a look-up or of a refund.
pub(super) async fn carry_out(worker: &Worker, task: &Value) {
    let (run, input) = (run_id(task), &task["input"]);
    sleep(below(1_000)).await;
    let end = match text(&task["step"]).strip_suffix(":undo") {
        Some(step) => bills::refund(run, step, text(&input["key"])),
        None if input["input"]["hidden"] == true => Ok(json!({ "nothing": "not found" })),
        None => Ok(look_up(&Try::new(run, &task["step"], &task["attempt"]))),
    };
    let results = [result(json!({ "task": task["task"] }), end)];
    let report = worker.request(json!({ "results": results }));
    report.patience(2_500).send().await;
}

fn look_up(of: &Try) -> Value {
    if bills::find_or_void(of) {
        return json!({ "found": bills::receipt() });
    }
    listing::note_answer(of);
    json!({ "no_effect": "voided" })
}
