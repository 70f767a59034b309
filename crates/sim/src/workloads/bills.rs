//! A workload of functions that try to pay a [bill](crate::checks::bills) again after a drop, a timeout or an error, while
//! an [operator] interferes. A function pays by itself, in an inner workflow or in a child run.

mod operator;

use crane_core::event::{AddedEvent, Settled};
use crane_core::{Event, RunId, StepIndex};
use serde_json::{Value, json};

use super::races::{millis, pause, work};
use super::steps::{self, submit};
use crate::checks::bills::{LABEL, family};
use crate::checks::{Situation, bank, in_time, journal};
use crate::cluster::client::{items, text};
use crate::faults::retention;
use crate::workers::{End, Program, Racer, Sdk};
use crate::world::{below, ensure, now, one_in, pick, setup, sleep};

const PROGRAM: Program = Program::Biller {
    names: &["billing", "checkout", "credit"],
    function: |racer| Box::pin(function(racer)),
};

pub(super) async fn run() {
    PROGRAM.deploy(2).await;
    steps::every(4_000, case).await;
}

/// Draws the input of both workflows. A third of the bills aim at a situation that a free draw seldom reaches.
fn draw(bill: usize) -> Value {
    let mut input = draw_freely(bill);
    let aim = match below(6) {
        // The second try begins while the first is in doubt, and no look-up can settle that.
        0 => json!({
            "place": "direct", "cut": "Hedge", "tries": 2, "patience": bank::TIMEOUT + below(1_000),
            "safeguards": ["look_up", "look_up"], "approves": false, "hidden": true,
        }),
        // A call waits for its approval, while a deployment gives it a look-up.
        1 => {
            json!({ "cut": "Never", "safeguards": [pick(&["none", "once"]), "look_up"], "approves": true })
        }
        _ => return input,
    };
    for (name, value) in aim.as_object().into_iter().flatten() {
        input[name] = value.clone();
    }
    input
}

fn draw_freely(bill: usize) -> Value {
    let place = pick(&["direct", "direct", "inner", "child"]);
    // How the function stops waiting for a try. After `Hedge`, the try goes on without a drop.
    let cut = match place {
        "direct" => pick(&["Never", "Drop", "Drop", "Hedge"]),
        _ => pick(&["Never", "Drop", "Timeout"]),
    };
    // Those of the first code version, and of all later ones.
    let safeguards = pick(&[
        ["look_up", "look_up"],
        ["look_up", "look_up"],
        ["once", "once"],
        ["once", "once"],
        ["once", "look_up"],
        ["none", pick(&["once", "look_up"])],
    ]);
    json!({
        "sdk": Sdk::Dropping.to_string(), "bill": bill, "place": place, "cut": cut, "safeguards": safeguards,
        "tries": if cut == "Hedge" { 2 } else { pick(&[1, 2, 3]) }, "patience": 1 + below(pick(&[800, 3_000])),
        "approves": safeguards[0] != safeguards[1], "undoes": !one_in(3), "hidden": one_in(2),
        "checkout_raises": one_in(3), "billing_raises": one_in(3),
    })
}

async fn function(racer: &mut Racer) -> Option<End> {
    let input = racer.task()["input"].clone();
    let workflow = text(&racer.task()["tool"]).to_owned();
    let end = match &*workflow {
        "billing" => billing(racer, &input).await?,
        _ => checkout(racer, &input).await?,
    };
    Some(match input[format!("{workflow}_raises")] == true {
        true => end.and(Err(json!({ "message": "on purpose" }))),
        false => end,
    })
}

async fn billing(racer: &mut Racer, input: &Value) -> Option<End> {
    _ = racer.call(work("prepare", 20)).await?;
    let (mut awaited, mut end) = (Vec::new(), Err(json!({ "message": "it took too long" })));
    for turn in 1..=input["tries"].as_u64()? {
        awaited.push(one_try(racer, input, turn));
        let mut calls = awaited.clone();
        if input["cut"] == "Drop" || input["cut"] == "Hedge" {
            calls.push(pause(
                &format!("patience.{turn}"),
                millis(&input["patience"]),
            ));
        }
        let (winner, outcome) = racer.first(&calls).await?;
        if winner < awaited.len() {
            racer.give_up(&calls[awaited.len()..]);
            awaited.remove(winner);
            end = outcome;
        }
        if end.is_ok() {
            break;
        } else if input["cut"] != "Hedge" {
            racer.give_up(&std::mem::take(&mut awaited));
        }
    }
    racer.give_up(&awaited);
    Some(end)
}

/// The calls of all turns are equal.
fn one_try(racer: &Racer, input: &Value, turn: u64) -> Value {
    if input["place"] == "direct" {
        return payment(racer, input, turn);
    }
    let mut options = json!({});
    if input["place"] == "child" {
        options["child_runs"] = json!(true);
    }
    if input["cut"] == "Timeout" {
        options["timeout"] = json!(format!("{}ms", input["patience"]));
    }
    json!({ "id": format!("checkout.{turn}"), "workflow": "checkout", "input": input, "options": options })
}

async fn checkout(racer: &mut Racer, input: &Value) -> Option<End> {
    let paid = racer.call(payment(racer, input, 1)).await?;
    if paid.is_ok() {
        _ = racer.call(pause("rest.1", 1_000)).await?;
    }
    Some(paid)
}

/// The local call that pays, with the options of the worker's code version.
fn payment(racer: &Racer, input: &Value, turn: u64) -> Value {
    let version = usize::from(racer.version() > 0);
    let mut options = match text(&items(&input["safeguards"])[version]) {
        "none" => json!({ "idempotent": true, "retry": { "max_attempts": 1 } }),
        "once" => json!({ "idempotent": false }),
        how => json!({ "reconcile": how, "retry": retry_policy(&input["bill"]) }),
    };
    options["timeout"] = json!(format!("{}ms", bank::TIMEOUT));
    if input["undoes"] == true {
        options["undo"] = json!({ "tool": "credit", "input": {}, "with": ["key"] });
    }
    // A call that waits for its approval can outlast a deployment.
    if input["approves"] == true {
        options["approve"] = json!({ "text": "Pay?" });
    }
    let input = json!({ "bill": input["bill"], "hidden": input["hidden"] });
    json!({ "id": format!("pay.{turn}"), "step": "pay", "input": input, "options": options })
}

/// A quarter of the bills has each of the two conditions. Whatever a body raises counts as named by `unless`.
fn retry_policy(bill: &Value) -> Value {
    match bill.as_u64().map(|bill| bill % 4) {
        Some(1) => json!({ "unless": ["Error"] }),
        Some(3) => json!({ "within": "20s" }),
        _ => Value::Null,
    }
}

async fn case(bill: usize) {
    let labels = json!({ LABEL: bill.to_string() });
    let request = json!({ "workflow": "billing", "input": draw(bill), "labels": labels });
    let run = submit(&format!("bills{bill}"), &request).await;
    if request["input"]["approves"] == true {
        // The approval waits long enough for a deployment to change the call's safeguard.
        sleep(below(20_000)).await;
    }
    for order in 0..below(8) {
        sleep(below(pick(&[1_000, 5_000]))).await;
        if now() < setup().end + 10_000 {
            operator::interfere(run, bill, order).await;
        }
    }
    in_time(run, "never ends", operator::see_to_end(run, bill)).await;
    operator::waits(run, bill).await;
    family(run).into_iter().for_each(count_situations);
    family(run).into_iter().for_each(check_declined);
    if operator::has_ended(run) {
        family(run).into_iter().for_each(retention::release);
    }
}

/// No attempt follows one whose retry was declined, unless a person orders it.
fn check_declined(run: RunId) {
    journal::look(run, |journal| {
        for step in (0..journal.run.steps.len()).map(StepIndex::from_position) {
            let mut is_declined = false;
            for entry in journal.of_step(step) {
                match (entry.record.event.added_event(), &entry.record.event) {
                    (Some(AddedEvent::RetryDeclined {}), _) => is_declined = true,
                    (Some(AddedEvent::CallSettled { how, .. }), _) => {
                        is_declined &= how != Settled::Repeated;
                    }
                    (_, Event::StepStarted { .. }) => is_declined = false,
                    (_, Event::StepAttemptFailed { .. }) => {
                        ensure!(!is_declined, run, "tries a call again in spite of unless");
                    }
                    _ => {}
                }
            }
        }
    });
}

fn count_situations(run: RunId) {
    journal::look(run, |journal| {
        let has = |event| journal.count(event) > 0;
        Situation::CallJoined.count_if(has("call_joined"));
        Situation::CallDeferred.count_if(has("call_deferred"));
        Situation::DoubtSettledAfterEnd.count_if(has("call_settled_late"));
        Situation::UndoWithheld.count_if(has("undo_withheld"));
        for step in (0..journal.run.steps.len()).map(StepIndex::from_position) {
            let made = journal.of_step(step).next().map(|entry| entry.at);
            let mut later = journal.of_step(step).filter(|entry| Some(entry.at) > made);
            Situation::CallTightened
                .count_if(later.any(|it| it.record.event.name() == "reconcile_set"));
        }
    });
}
