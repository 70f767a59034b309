//! A workflow that races an inner workflow or a child run against a timer, and goes on after it has dropped the loser.

use crane_core::RunStatus;
use serde_json::{Value, json};

use super::{any_sdk, millis, pause, undo, work};
use crate::checks::{Situation, drops, journal};
use crate::cluster::tools::EFFECT;
use crate::workers::{End, Racer, Sdk, WORK};
use crate::workloads::steps::{completed, submit};
use crate::world::{Millis, below, ensure, one_in, pick};

/// The id of the call that may be dropped.
const CALL: &str = "errand";
/// A rest behind which a child has certainly heard of its drop.
const LONG_REST: Millis = drops::ORDER + 40_000;

pub(super) async fn dispatch(racer: &mut Racer, input: &Value) -> Option<End> {
    let mut errand = json!({ "id": CALL, "workflow": "errand", "input": input });
    errand["input"]["caller"] = json!({ "run_id": racer.task()["run_id"], "call": CALL });
    if input["child"] == true {
        errand["options"] = json!({ "child_runs": true });
    }
    let (_, end) = racer
        .race(&[errand, pause("patience", millis(&input["patience"]))])
        .await?;
    _ = racer.call(pause("linger", 2_000)).await?;
    Some(end)
}

pub(super) async fn errand(racer: &mut Racer, input: &Value) -> Option<End> {
    let mut prepare = work("prepare", millis(&input["time"]));
    prepare["options"]["undo"] = undo();
    let rest = pause("rest", millis(&input["rest"]));
    for call in [prepare, rest, work("pay", 300), work("thank", 300)] {
        if let failed @ Err(_) = racer.call(call).await? {
            return Some(failed);
        }
    }
    Some(Ok(json!("done")))
}

pub(crate) struct Case {
    pub(crate) sdk: Sdk,
    pub(crate) is_child: bool,
    /// How long the caller waits for the errand.
    pub(crate) patience: Millis,
    /// How long the first step of the errand takes, and the rest behind it.
    pub(crate) times: (Millis, Millis),
}

impl Case {
    pub(super) fn draw() -> Self {
        let sdk = any_sdk();
        // Under the earlier rules, the errand would take all of its rest.
        let rests_long = sdk == Sdk::Dropping && one_in(3);
        Self {
            sdk,
            is_child: one_in(2),
            patience: 1 + below(pick(&[100, 3_000])),
            times: (
                below(1_500),
                if rests_long {
                    LONG_REST
                } else {
                    1 + below(1_500)
                },
            ),
        }
    }

    /// A dropped child undoes its steps. Those of an inner workflow stand, since their run completes.
    pub(crate) async fn play(self, number: usize) {
        let (name, (time, rest)) = (format!("errands{number}"), self.times);
        let input = json!({ "sdk": self.sdk.to_string(), "child": self.is_child, "patience": self.patience, "time": time, "rest": rest });
        let request =
            json!({ "workflow": "dispatch", "input": input, "labels": { "family": name } });
        let run = submit(&name, &request).await;
        completed(run).await;
        ensure!(
            EFFECT.count(run) == 0,
            run,
            "has completed, and undone a step"
        );
        let is_dropped = drops::dropped_at(run, CALL).is_some();
        Situation::WorkflowDropped.count_if(is_dropped && WORK.count(run) > 0);
        for child in journal::labeled("family", &name)
            .into_iter()
            .filter(|it| *it != run)
        {
            let status = journal::look(child, |journal| journal.run.status());
            ensure!(status.is_ended(), child, "outlives its parent {run}");
            if status != RunStatus::Completed && WORK.count(child) > 0 {
                ensure!(
                    EFFECT.count(child) > 0,
                    child,
                    "was dropped, and has not undone its step"
                );
                Situation::ChildDropped.count();
            }
        }
    }
}
