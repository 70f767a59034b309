//! A workload in which one task keeps killing its worker, beside others that take up to a minute. All are calls of a
//! tool, or all are functions with one local step.
//!
//! Invariants: the killer is poisoned. Another task is poisoned only after ten losses in a row, and not at all unless
//! faults have added to the killer's work.

use crane_core::limits::WORKER_LOSSES;
use crane_core::{Event, RunId};
use futures_util::future::join_all;
use serde_json::json;

use super::steps::{chain, ended, submit};
use crate::checks::ledger::Service;
use crate::checks::{Situation, journal};
use crate::workers::{Attempt, Program};
use crate::world::setup::START;
use crate::world::{below, ensure, one_in, pick, setup, sleep, sleep_until};

const CONVERT: Service = Service::idempotent("convert");
const RENDER: Service = Service::idempotent("render");

const TOOL: Program = Program::Tool {
    service: CONVERT,
    slots: 16,
    timeout: 600_000,
};
const WORKFLOW: Program = Program::Workflow {
    name: "report",
    thread: None,
    function: |attempt| Box::pin(report(attempt)),
};

async fn report(attempt: &mut Attempt) -> Option<()> {
    let input = attempt.task["input"].clone();
    if let Some(time) = input["kills_after"].as_u64() {
        sleep(time).await;
        return attempt.kill_worker().await;
    }
    let (options, longest) = (json!({ "timeout": "10m" }), input["time"].as_u64()?);
    match attempt.step(RENDER, input, options, longest).await? {
        Ok(_) => attempt.end(json!({ "output": null })).await,
        Err(error) => attempt.raise(&error.to_string()).await,
    }
}

pub(super) async fn run() {
    let is_tool = one_in(2);
    let program = if is_tool { TOOL } else { WORKFLOW };
    program.deploy(pick(&[1, 1, 3])).await;
    sleep_until(START).await;
    let (count, longest) = (2 + below(10), pick(&[3_000, 60_000]));
    let killer = below(count);
    let cases = (0..count).map(|number| async move {
        let input = match number == killer {
            true => json!({ "kills_after": 100 + below(2_000) }),
            false => json!({ "time": 1 + below(longest) }),
        };
        let request = match is_tool {
            true => chain([json!({ "id": "a", "tool": CONVERT.name, "input": input })]),
            false => json!({ "workflow": "report", "input": input }),
        };
        sleep(below(1_000)).await;
        let run = submit(&format!("killers{number}"), &request).await;
        let shown = ended(run).await;
        let (losses, excused) = losses(run);
        Situation::LossExcused.count_if(excused > 0);
        if number == killer {
            ensure!(
                shown["reason"] == "poisoned",
                run,
                "is not poisoned: {shown}"
            );
            Situation::KillerPoisoned.count();
        } else {
            // A profile with the default limit has no faults of workers.
            let may_fail = setup().lost_attempts >= WORKER_LOSSES && losses >= WORKER_LOSSES;
            ensure!(
                shown["status"] == "completed" || may_fail && shown["reason"] == "poisoned",
                run,
                "is a bystander, and fails after {losses} losses: {}",
                shown["error"]
            );
        }
    });
    join_all(cases).await;
}

/// How many attempts the run's task has lost, and how many of those did not count against it.
fn losses(run: RunId) -> (u32, u32) {
    journal::look(run, |journal| {
        let (mut losses, mut excused) = (0, 0);
        for entry in &journal.entries {
            if let Event::StepAttemptLost { suspected } = entry.record.event
                && let Some((step, _)) = entry.record.step
                && !journal.run.executor(step).is_inline()
            {
                (losses, excused) = (losses + 1, excused + u32::from(!suspected));
            }
        }
        (losses, excused)
    })
}
