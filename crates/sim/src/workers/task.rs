//! The call of a worker's tool, and the delivery of its result.
//!
//! Invariant: an acknowledged result is stored.

use crane_core::Event;
use serde_json::{Value, json};

use super::Worker;
use crate::checks::ledger::Service;
use crate::checks::{Situation, excuses, journal};
use crate::cluster::client::{items, run_id, text};
use crate::cluster::http::Request;
use crate::world::{ensure, now, sleep};

pub(super) async fn carry_out(worker: &Worker, service: Service, task: &Value) {
    let (id, run, step) = (text(&task["task"]), run_id(task), text(&task["step"]));
    let (owner, begun) = (journal::look(run, |journal| journal.owner()), now());
    let time = task["input"]["time"].as_u64().unwrap_or(100);
    let receipt = service.call(run, step, text(&task["key"]), time).await;
    if Some(now() - begun) > task["timeout_ms"].as_u64() {
        excuses::grant(worker.process.machine, 0);
        Request::post(format!("work/{id}/timeout"), "")
            .allow(&[404, 409])
            .send()
            .await;
        let late =
            Request::post(format!("work/{id}/late"), json!({ "output": receipt })).allow(&[409]);
        while !late.send().await.is_ok() {
            sleep(500).await;
        }
        return Situation::ResultLate.count();
    }
    let result = worker.request(json!({ "results": [{ "task": id, "output": receipt }] }));
    if !items(&result.patience(2_500).send().await.json["refused"]).is_empty() {
        return Situation::ResultRefused.count();
    }
    journal::look(run, |journal| {
        let mut entries = journal.of_step(journal.run.find(step).expect("the step has started"));
        let is_stored = entries.any(|entry| {
            matches!(
                entry.record.event,
                Event::StepCompleted { .. } | Event::StepCancelled { late: Some(_), .. }
            )
        });
        ensure!(
            is_stored,
            run,
            "has acknowledged the result of {id}, which is not stored"
        );
        Situation::PaymentOutlivedOwner
            .count_if(service.is_at_most_once && journal.owner() != owner);
    });
}
