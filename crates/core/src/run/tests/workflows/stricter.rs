//! A call that has not begun takes the safeguards of the code that begins it, and never loses them.

use super::*;
use crate::event::{Guard, Reconcile};
use crate::plan::Delivery;

const PAY: &str = "order.pay.1";

fn repeatable() -> Value {
    local("p", "pay")
}

fn reconciled() -> Value {
    option(once("p", "pay"), "reconcile", json!("ask"))
}

fn approved(call: Value) -> Value {
    option(call, "approve", json!(true))
}

fn yes() -> Input {
    answer(PAY, json!({"approved": true}))
}

type Delay = fn(Value) -> Flow;

/// Each function sends its call as `old`, and leaves it unstarted, so that it starts when it is sent again.
const DELAYS: [(&str, Delay); 5] = [
    ("approval", |old| {
        let mut flow = Flow::new();
        flow.say(json!({"calls": [approved(old)]}));
        flow.turn([yes()]);
        flow
    }),
    ("budget", |old| {
        let budget = json!({"budget": {"tool_calls": 1, "on_exhausted": "ask"}});
        let mut flow = Flow::of(&order(budget), Limits::default());
        flow.run_local(local("a", "greet"));
        flow.say(json!({ "calls": [old] }));
        flow.turn([yes()]);
        flow
    }),
    ("slot", |old| {
        let mut flow = Flow::new();
        let entry = serde_json::from_str(&json!({ "calls": [old] }).to_string()).unwrap();
        let code = flow.bench.index("order:code");
        let mut input = entry_input(code, Attempt(1), entry, usize::MAX);
        if let Input::Entry(sent) = &mut input {
            sent.withheld.insert("p".into());
        }
        flow.turn([input]);
        flow
    }),
    ("withdrawn", |old| {
        let mut flow = Flow::new();
        flow.say(json!({"calls": [approved(old)]}));
        flow.turn([yes()]);
        flow.say(json!({"cancel": ["p"]}));
        flow
    }),
    ("retry", |old| {
        let mut flow = Flow::new();
        flow.say(json!({ "calls": [old] }));
        flow.say(json!({"results": [raised("p", "permanent")]}));
        flow.say(json!({"end": {"error": {"kind": "permanent"}}}));
        flow.turn([retry(json!({}))]);
        flow
    }),
];

/// Sends the call, which must start without a question, and loses its answer. Returns its step.
#[track_caller]
fn lose_answer(flow: &mut Flow, call: Value) -> StepIndex {
    let started = flow.say(json!({ "calls": [call] }))["start"][0].take();
    assert_eq!(started["id"], "p", "{}", flow.story());
    let mut result = raised("p", "transient");
    result["attempt"] = started["attempt"].clone();
    flow.say(json!({ "results": [result] }));
    flow.crash();
    flow.bench.index(started["step"].as_str().unwrap())
}

#[test]
fn a_call_that_has_not_begun_takes_the_safeguards_of_new_code_and_keeps_its_approval() {
    for (delay, unstarted) in DELAYS {
        let after = |new: Value| {
            let mut flow = unstarted(repeatable());
            flow.replay_on("v2");
            let needs_approval = matches!(delay, "approval" | "withdrawn");
            let step = lose_answer(&mut flow, if needs_approval { approved(new) } else { new });
            let run = &flow.bench.run;
            assert_eq!(run.name_of(step), PAY, "{delay}");
            (
                flow.status(PAY),
                run.doubt(step).is_some(),
                run.guard_of(step),
            )
        };
        let tried_again = (StepStatus::Waiting, false, Guard::Repeatable);
        assert_eq!(after(repeatable()), tried_again, "{delay}");
        let failed = (StepStatus::Failed, false, Guard::AtMostOnce);
        assert_eq!(after(once("p", "pay")), failed, "{delay}");
        let in_doubt = (StepStatus::Waiting, true, Guard::AtMostOnce);
        assert_eq!(after(reconciled()), in_doubt, "{delay}");
    }
}

#[test]
fn a_call_never_loses_its_safeguards() {
    for (delay, unstarted) in DELAYS {
        for old in [once("p", "pay"), reconciled()] {
            let how = (old == reconciled()).then_some(Reconcile::Ask);
            let mut flow = unstarted(old);
            flow.replay_on("v2");
            // A withdrawn call with other options gets a new step, which asks again.
            if delay == "withdrawn" {
                flow.say(json!({"calls": [approved(repeatable())]}));
                flow.turn([answer("order.pay.2", json!({"approved": true}))]);
            }
            let step = lose_answer(&mut flow, repeatable());
            let run = &flow.bench.run;
            let safeguards = (run.delivery(step), run.reconcile(step));
            assert_eq!(safeguards, (Delivery::AtMostOnce, how), "{delay}");
        }
    }
}

#[test]
fn a_safeguard_that_was_taken_outlasts_a_rollback_a_retry_and_a_fork() {
    let mut flow = DELAYS[0].1(repeatable());
    flow.say(json!({"calls": [once("p", "pay")]}));
    flow.say(json!({"results": [raised("p", "permanent")]}));
    flow.say(json!({"end": {"error": {"kind": "permanent"}}}));
    flow.turn([retry(json!({}))]);
    let started = flow.say(json!({"calls": [repeatable()]}));
    assert_eq!(started["start"][0]["attempt"], 2);
    assert_eq!(
        flow.bench.run.delivery(flow.bench.index(PAY)),
        Delivery::AtMostOnce
    );
    flow.say(json!({"results": [{"id": "p", "attempt": 2}], "end": {}}));

    let mut fork = flow.fork(&order(json!({})), &[]);
    let renamed = fork.say(json!({"calls": [once("t", "transfer")], "unreached": ["p"]}));
    assert_eq!(renamed["reason"], "diverged");
}

#[test]
fn the_further_attempts_of_a_call_keep_the_options_of_its_first() {
    let mut flow = Flow::new();
    lose_answer(&mut flow, repeatable());
    flow.pass(5);
    let step = lose_answer(&mut flow, reconciled());
    assert_eq!(flow.bench.run.delivery(step), Delivery::AtLeastOnce);
}

#[test]
fn a_tool_call_that_starts_over_takes_the_delivery_of_its_caller() {
    const FIND: &str = "order.orders__find.1";
    let mut flow = Flow::new();
    flow.say(json!({"calls": [tool("f", "orders.find")]}));
    flow.report(FIND, Outcome::Failed(ToolError::permanent("no")));
    flow.say(json!({"end": {"error": {"kind": "permanent"}}}));
    flow.turn([retry(json!({}))]);
    let strict = option(tool("f", "orders.find"), "delivery", json!("at_most_once"));
    flow.say(json!({ "calls": [strict] }));
    let deliveries = Vec::from_iter(starts(&flow.last).map(|start| start.delivery));
    assert_eq!(deliveries, [Delivery::AtMostOnce]);
}
