//! A workload that checks that one run never mixes the code versions of its workflows during a rollout. The workflow
//! `claim` computes an amount and calls the workflow `repay`, and the workflow `offer` proposes an amount for approval.
//! The versions count money in different units, and propose different amounts.

use std::collections::{BTreeMap, BTreeSet};

use crane_core::RunId;
use serde_json::{Value, json};

use super::orders::{APPROVED, operate};
use super::steps::{self, ended_as, submit};
use crate::checks::ledger::{self, Service};
use crate::checks::{Situation, journal};
use crate::cluster::client::text;
use crate::workers::{Attempt, Program};
use crate::world::scheduler::Process;
use crate::world::{Global, ensure, one_in, pick};

const PROGRAM: Program = Program::Workflows {
    names: &["claim", "repay", "offer"],
    function: |attempt| Box::pin(function(attempt)),
};
const PROPOSE: Service = Service::idempotent("propose");
const PAY_OUT: Service = Service::idempotent("pay_out");

/// For each claim: the amounts with which its code versions have called `repay`.
static CALLED: Global<BTreeMap<u64, BTreeSet<(u64, u64)>>> = Global::new();

async fn function(attempt: &mut Attempt) -> Option<()> {
    let input = attempt.task["input"].clone();
    let end = match text(&attempt.task["tool"]) {
        "claim" => claim(attempt, input).await?,
        "repay" => repay(attempt, input).await?,
        _ => offer(attempt).await?,
    };
    match end {
        Ok(_) => attempt.end(json!({ "output": "paid" })).await,
        Err(error) => attempt.raise(text(&error["message"])).await,
    }
}

/// Version 1 may count in dollars where the others count in cents.
async fn claim(attempt: &mut Attempt, mut input: Value) -> Option<Result<Value, Value>> {
    let (version, number) = (attempt.version(), input["number"].as_u64()?);
    let amount = if version == 1 && input["converts"] == true {
        42
    } else {
        4_200
    };
    CALLED.with(|called| called.entry(number).or_default().insert((version, amount)));
    input["amount"] = json!(amount);
    let options = match input["child"] == true {
        true => json!({ "child_runs": true }),
        false => json!({}),
    };
    let id = format!("repay{amount}");
    attempt
        .call(json!({ "id": id, "workflow": "repay", "input": input, "options": options }))
        .await
}

/// The inner workflow. A code version may get past its first call only if the same version produced its input.
async fn repay(attempt: &mut Attempt, input: Value) -> Option<Result<Value, Value>> {
    _ = attempt
        .call(json!({ "id": "rest", "wait": { "for": input["rest"] } }))
        .await?;
    let (number, own) = (
        input["number"].as_u64()?,
        (attempt.version(), input["amount"].as_u64()?),
    );
    let called = CALLED
        .with(|called| called.get(&number).cloned())
        .unwrap_or_default();
    ensure!(
        called.contains(&own),
        attempt.run_id(),
        "mixes code versions: it repays with the version and amount {own:?}, and was called with {called:?}"
    );
    Situation::CallRenewed.count_if(called.len() > 1);
    attempt.step(PAY_OUT, json!({}), json!({}), 200).await
}

/// Proposes an amount, asks for approval and pays. Each version proposes something different, but all ask the same
/// question.
async fn offer(attempt: &mut Attempt) -> Option<Result<Value, Value>> {
    let proposal = json!({ "of": attempt.version() });
    let repeats = json!({ "if_changed": "repeat" });
    if let failed @ Err(_) = attempt
        .step(PROPOSE, proposal.clone(), repeats, 200)
        .await?
    {
        return Some(failed);
    }
    _ = attempt
        .call(json!({ "id": "ask", "wait": { "approval": "Pay?" } }))
        .await?;
    _ = attempt
        .call(json!({ "id": "rest", "wait": { "for": "3s" } }))
        .await?;
    attempt.step(PAY_OUT, proposal, json!({}), 200).await
}

pub(super) async fn run() {
    PROGRAM.deploy(2).await;
    let operator = Process::outside().spawn(operate());
    steps::every(1_500, case).await;
    operator.abort();
}

async fn case(number: usize) {
    let (workflow, converts) = (pick(&["claim", "claim", "offer"]), one_in(2));
    let input = json!({ "number": number, "converts": converts, "child": one_in(2), "rest": pick(&["100ms", "6s"]) });
    let request = json!({ "workflow": workflow, "input": input });
    let run = submit(&format!("claims{number}"), &request).await;
    let shown = ended_as(run, &["completed", "failed"]).await;
    let was_held = journal::look(run, |journal| journal.count("code_diverged") > 0);
    let may_be_held = converts || workflow == "offer";
    ensure!(
        shown["status"] == "completed" || was_held && may_be_held,
        run,
        "has failed: {}",
        shown["error"]
    );
    if workflow == "offer" {
        check_approval(run);
    }
}

/// Checks that an approval was given between the proposal that was paid and its payment.
fn check_approval(run: RunId) {
    let calls = ledger::of_run(run);
    let input = |step| journal::look(run, |journal| journal.run.step(step)?.input.clone());
    let approved = APPROVED
        .with(|approved| approved.remove(&run))
        .unwrap_or_default();
    Situation::QuestionRepeated.count_if(approved.iter().any(|(text, _)| text != "Pay?"));
    for paid in calls.iter().filter(|call| call.service == PAY_OUT.name) {
        let mut proposed = calls.iter().filter(|call| call.service == PROPOSE.name);
        let since = proposed
            .find(|call| input(call.step) == input(paid.step))
            .map(|call| call.from);
        ensure!(
            approved
                .iter()
                .any(|(_, at)| since.is_some_and(|since| (since..=paid.from).contains(at))),
            run,
            "has paid a proposal that nobody has approved: it is from {since:?}, and the approvals are {approved:?}"
        );
    }
}
