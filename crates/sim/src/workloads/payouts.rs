//! A workload that makes approved payments at a [bank] without idempotency keys, both as steps and as tools, and
//! retries every failed run. A *claim* is one amount to be paid, and a *look-up* is the `reconcile` call that finds out
//! whether it was. An *order* is a request by which a person approves, rejects, answers or retries. A run's *round* is
//! 1 until the run is retried.
//!
//! Invariants: every approved claim is paid and no other is, a person is asked only if the look-up cannot tell, and
//! nothing is undone while the outcome of a call is in doubt.

use crane_core::event::Settled;
use crane_core::{Run, RunId, RunStatus, StepIndex};
use serde_json::{Value, json};

use super::steps::{self, cancel, submit};
use crate::checks::ledger::Service;
use crate::checks::{Situation, bank, in_time, journal};
use crate::cluster::client::text;
use crate::cluster::http::Request;
use crate::workers::{Attempt, Program};
use crate::world::scheduler::Process;
use crate::world::{below, ensure, one_in, pick, sleep};

const RESERVE: Service = Service::idempotent("reserve");
const PROGRAM: Program = Program::Payer {
    names: &["wire", "payout"],
    function: |attempt| Box::pin(payout(attempt)),
};

async fn payout(attempt: &mut Attempt) -> Option<()> {
    let input = attempt.task["input"].clone();
    let undo = json!({ "undo": { "tool": "effect" } });
    _ = attempt.step(RESERVE, json!({}), undo, 100).await?;
    let options = json!({ "reconcile": "look_up", "approve": { "text": "Pay?" } });
    let call = match input["by_tool"] == true {
        true => json!({ "id": "pay", "tool": "wire", "input": input }),
        false => json!({ "id": "pay", "step": "wire", "input": input, "options": options }),
    };
    let end = attempt.call(call).await?;
    let is_first = journal::look(attempt.run_id(), |journal| journal.run.round.0 == 1);
    match end {
        Ok(_) if input["end"] == "failed" && is_first => {
            attempt.raise("the books are closed").await
        }
        Ok(receipt) => attempt.end(json!({ "output": receipt })).await,
        Err(error) if error["kind"] == "rejected" => attempt.end(json!({})).await,
        Err(error) => attempt.raise(text(&error["message"])).await,
    }
}

pub(super) async fn run() {
    PROGRAM.deploy(2).await;
    steps::every(1_500, case).await;
}

async fn case(number: usize) {
    let end = pick(&["paid", "paid", "paid", "failed", "rejected", "cancelled"]);
    let input = json!({ "claim": number, "by_tool": one_in(2), "hidden": one_in(30), "end": end });
    let request = json!({ "workflow": "payout", "input": input });
    let id = submit(&format!("payouts{number}"), &request).await;
    if end == "cancelled" {
        Process::outside().spawn(async move {
            sleep(below(5_000)).await;
            cancel(id).await;
        });
    }
    in_time(id, "is never paid", attend(id, &input)).await;
    let shown = Request::get(format!("runs/{id}")).send().await.json;
    let receipt = bank::claim(&input, |claim| claim.is_paid).then(|| bank::receipt(&input));
    ensure!(
        receipt.is_some() == (end != "rejected") && shown["result"] == json!(receipt),
        id,
        "was to be {end}, has the result {}, and the bank has {receipt:?}",
        shown["result"]
    );
    journal::look(id, |journal| {
        let mut steps = (0..journal.run.steps.len()).map(StepIndex::from_position);
        let how = steps.find_map(|step| journal.run.settlement(step));
        Situation::CallReconciled.count_if(how == Some(Settled::Reconciled));
        Situation::CallSettledLate.count_if(how == Some(Settled::Late));
    });
}

/// Does what approvers and operators do for a run, until it has completed.
async fn attend(id: RunId, input: &Value) {
    while journal::look(id, |journal| journal.run.status()) != RunStatus::Completed {
        if let Some((path, body)) = journal::look(id, |journal| next_order(&journal.run, input)) {
            let order = Request::post(format!("runs/{id}/{path}"), body);
            order.allow(&[404, 409, 422]).send().await;
        }
        sleep(100 + below(600)).await;
    }
}

fn next_order(run: &Run, input: &Value) -> Option<(String, Value)> {
    let attempt = |step| run.step(step).map_or(0, |state| u64::from(state.attempt.0));
    if let Some((step, _)) = run.open_waits().next() {
        let is_approved = input["end"] != "rejected";
        bank::claim(input, |claim| claim.is_approved = is_approved);
        let verb = if is_approved { "approve" } else { "reject" };
        return Some((format!("steps/{}/{verb}", run.address(step)?), json!({})));
    } else if let Some(step) = run.outcome_questions().next() {
        let problem = &run.doubt(step)?.problem;
        ensure!(
            input["hidden"] == true,
            run.id,
            "asks what its look-up knows: {problem:?}"
        );
        Situation::OutcomeAsked.count();
        let mut answer = match bank::find_or_void(input, attempt(step)) {
            Some(receipt) => json!({ "outcome": "assume", "output": receipt }),
            None => json!({ "outcome": pick(&["repeat", "fail"]) }),
        };
        answer["attempt"] = json!(attempt(step));
        return Some((format!("steps/{}/answer", run.address(step)?), answer));
    } else if !run.status().is_reopenable() {
        return None;
    }
    let Some(step) = run.unknown_calls().next() else {
        return Some(("retry".to_owned(), json!({})));
    };
    let (status, undone) = (run.status(), run.undo_counts().map_or(0, |it| it.completed));
    ensure!(
        status == RunStatus::Cancelled && undone == 0,
        run.id,
        "is {status:?} with a call in doubt, and has undone {undone} steps"
    );
    Situation::UndosKeptBack.count();
    let name = run.address(step)?.to_string();
    let choice = match bank::find_or_void(input, attempt(step)) {
        Some(receipt) => json!({ "assume": { name: receipt } }),
        None => json!({ "repeat": [name] }),
    };
    Some(("retry".to_owned(), choice))
}
