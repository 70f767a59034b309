//! The worker's side of payments at the simulated [bank]: calls with `reconcile`, and the *look-ups* that find out
//! whether such a call took effect. A payment that outlasts its timeout keeps running, and its outcome is then sent as
//! a *late* result.

use std::pin::pin;

use serde_json::{Value, json};

use super::{Attempt, Worker};
use crate::checks::bank;
use crate::cluster::client::{run_id, text};
use crate::cluster::http::Request;
use crate::world::{below, sleep, timeout};

pub(super) type End = Result<Value, &'static str>;

/// Carries out the task of a look-up, or of the tool that pays.
pub(super) async fn carry_out(worker: &Worker, task: &Value) {
    let (id, attempt) = (text(&task["task"]), task["attempt"].as_u64().unwrap_or(0));
    let end = if text(&task["tool"]).starts_with("reconcile:") {
        sleep(below(1_500)).await;
        Ok(bank::look_up(&task["input"]["input"], attempt))
    } else {
        let mut body = pin!(bank::pay(run_id(task), &task["input"], attempt));
        let Some(end) = timeout(bank::TIMEOUT, &mut body).await else {
            Request::post(format!("work/{id}/timeout"), "")
                .allow(&[404, 409])
                .send()
                .await;
            return send_late(id, json!({}), body.await).await;
        };
        end
    };
    let results = [result(json!({ "task": id }), end)];
    worker
        .request(json!({ "results": results }))
        .patience(2_500)
        .send()
        .await;
}

/// Makes a payment as a *local call*, a step that runs in the workflow's own worker. `start` is the node's instruction
/// to start that step.
pub(super) async fn run_local(
    function: &mut Attempt,
    input: &Value,
    start: &Value,
) -> Option<Value> {
    let (id, attempt) = (&start["id"], start["attempt"].as_u64()?);
    let mut sent = json!({ "id": id, "attempt": attempt });
    let mut body = pin!(bank::pay(function.run_id(), input, attempt));
    if let Some(end) = timeout(bank::TIMEOUT, &mut body).await {
        return function
            .send(json!({ "results": [result(sent, end)] }))
            .await;
    }
    sent["error"] = json!({ "kind": "timeout" });
    let answer = function
        .send(json!({ "results": [sent], "overdue": [id] }))
        .await;
    let late = json!({ "call": id, "attempt": attempt });
    send_late(text(&function.task["task"]), late, body.await).await;
    answer?;
    function.send(json!({})).await
}

pub(super) fn result(mut sent: Value, end: End) -> Value {
    match end {
        Ok(output) => sent["output"] = output,
        Err(message) => sent["error"] = json!({ "kind": "transient", "message": message }),
    }
    sent
}

pub(super) async fn send_late(task: &str, mut sent: Value, end: End) {
    match end {
        Ok(output) => sent["output"] = output,
        Err(message) => sent["error"] = json!(message),
    }
    let request = Request::post(format!("work/{task}/late"), sent).allow(&[409]);
    while !request.send().await.is_ok() {
        sleep(500).await;
    }
}
