//! A workload for large values that the store deduplicates into shared chunks. A thread's large state grows in each of
//! its runs (*turns*), and is also the argument of a call. All these values must stay intact while earlier turns are
//! erased or removed by retention.

use crane_core::RunId;
use crane_core::proxy::fingerprint;
use serde_json::{Value, json};

use super::steps::{completed, submit};
use crate::cluster::client::items;
use crate::cluster::http::Request;
use crate::faults::retention;
use crate::workers::{Attempt, Program};
use crate::world::setup::START;
use crate::world::{below, ensure, now, one_in, setup, sleep, sleep_until};

const PROGRAM: Program = Program::Workflow {
    name: "diary",
    thread: Some("${input.book}"),
    function: |attempt| Box::pin(write(attempt)),
};

/// The state that a turn sets: about 18 KB, and 2 KB more at the start, in the middle and at the end with each turn.
fn pages(turn: u64) -> Value {
    let line = |number: u64| format!("{:032x}", fingerprint(&number.to_le_bytes()));
    let lines = 170 + 20 * turn;
    let numbers = (0..lines)
        .rev()
        .chain(10_000..10_000 + lines)
        .chain(20_000..20_000 + lines);
    numbers.map(line).collect()
}

async fn write(attempt: &mut Attempt) -> Option<()> {
    let turn = attempt.task["input"]["turn"].as_u64()?;
    let given = &attempt.task["workflow"]["thread"]["state"];
    ensure!(
        *given == turn.checked_sub(1).map_or(Value::Null, pages),
        attempt.run_id(),
        "gets a wrong state of {} lines",
        items(given).len()
    );
    let state = pages(turn);
    let call = json!({ "id": "print", "tool": "effect", "input": { "pages": state } });
    let _ = attempt.call(call).await?;
    attempt.end(json!({ "output": turn, "state": state })).await
}

pub(super) async fn run() {
    PROGRAM.deploy(1).await;
    sleep_until(START).await;
    let mut previous = None;
    for turn in (0..).take_while(|_| now() < setup().end) {
        let request = json!({ "workflow": "diary", "input": { "book": "a", "turn": turn } });
        let run = submit(&format!("diaries{turn}"), &request).await;
        completed(run).await;
        if let Some(previous) = previous.replace(run) {
            remove(previous).await;
        }
        sleep(below(4_000)).await;
        let path = format!("runs/{run}/steps/diary.effect.1/input");
        let input = Request::get(path).send().await.json;
        ensure!(
            input["pages"] == pages(turn),
            run,
            "has lost the input of its call"
        );
    }
}

async fn remove(run: RunId) {
    if !one_in(3) {
        return retention::release(run);
    }
    let job = Request::post(format!("runs/{run}/erase"), "")
        .allow(&[404])
        .send()
        .await;
    if job.is_ok() {
        completed(job.run()).await;
    }
}
