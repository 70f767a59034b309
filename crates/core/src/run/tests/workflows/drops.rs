//! Calls that their function cancels after they have begun. Each rule is also tried without the drop, or with a call
//! that an earlier SDK has made.

use super::*;
use crate::event::Command as Ordered;

const INNER: &str = "order.child.1";

fn inner() -> Value {
    json!({"id": "c", "workflow": "child"})
}

fn sleep(id: &str) -> Value {
    json!({"id": id, "wait": {"for": "1h"}})
}

fn interruptible(call: Value) -> Value {
    option(call, "interruptible", json!(true))
}

/// A run whose inner workflow sleeps.
fn with_sleeper(rules: u8) -> Flow {
    let mut flow = Flow {
        rules,
        ..Flow::new()
    };
    flow.say(json!({"calls": [inner()]}));
    flow.say_as(INNER, json!({"calls": [sleep("s")]}));
    flow.rules = DROPPING_RULES;
    flow
}

#[test]
fn a_drop_ends_the_waits_of_an_inner_workflow_and_a_cancel_does_not() {
    for (member, rules, status) in [
        ("drop", DROPPING_RULES, StepStatus::Cancelled),
        ("cancel", DROPPING_RULES, StepStatus::Waiting),
        ("drop", 0, StepStatus::Waiting),
    ] {
        let mut flow = with_sleeper(rules);
        flow.say(json!({ member: ["c"] }));
        assert_eq!(
            flow.status("order.child.1.sleep.1"),
            status,
            "{member} {rules}"
        );
    }
}

#[test]
fn a_call_that_follows_an_upgrade_is_dropped_and_one_that_follows_a_rollback_is_not() {
    for (first, second, status) in [
        (0, DROPPING_RULES, StepStatus::Cancelled),
        (DROPPING_RULES, 0, StepStatus::Running),
    ] {
        let mut flow = Flow {
            rules: first,
            ..Flow::new()
        };
        flow.run_local(local("a", "look"));
        flow.rules = second;
        flow.say(json!({"calls": [inner()]}));
        flow.crash();
        flow.rules = DROPPING_RULES;
        flow.say(json!({"drop": ["c"]}));
        assert_eq!(flow.status(INNER), status);
    }
}

#[test]
fn the_first_call_of_a_new_sdk_needs_no_further_event() {
    let mut flow = Flow::dropping();
    let rules = json!({"id": "rules", "value": {"version": 3, "older": 0}});
    flow.say(json!({"values": [rules], "calls": [local("a", "look")]}));
    let recorded = names(&flow.last)
        .into_iter()
        .filter(|it| *it == "value_recorded");
    assert_eq!(recorded.count(), 1);
}

#[test]
fn a_payment_under_a_dropped_call_runs_to_its_end_and_the_next_step_does_not_begin() {
    let mut flow = Flow::dropping();
    flow.say(json!({"calls": [inner()]}));
    flow.say_as(INNER, json!({"calls": [once("p", "pay")]}));
    flow.say(json!({"drop": ["c"]}));
    assert_eq!(flow.status("order.child.1.pay.1"), StepStatus::Running);

    let entry = json!({"results": [done("p")], "calls": [once("m", "mail")]});
    assert_eq!(flow.say_as(INNER, entry)["status"], "over");
    assert_eq!(flow.status("order.child.1.pay.1"), StepStatus::Completed);
    assert_eq!(flow.bench.run.find("order.child.1.mail.1"), None);
    flow.say(json!({"end": {"output": 1}}));
    assert_eq!(flow.view()["status"], "completed");
    assert_eq!(flow.bench.run.unknown_outcomes().count(), 0);
}

#[test]
fn no_replay_starts_a_dropped_call_again() {
    let mut flow = with_sleeper(DROPPING_RULES);
    flow.say(json!({"drop": ["c"]}));
    flow.kill();
    let item = flow.item("c");
    assert!(item["seq"].is_u64() && item["again"].is_null(), "{item}");
    assert_eq!(item["error"]["kind"], "permanent");
    flow.say(json!({"calls": [inner()], "drop": ["c"]}));
    assert_eq!(names(&flow.last), [""; 0]);
}

#[test]
fn a_retry_of_the_run_may_make_a_dropped_call_again() {
    let mut flow = with_sleeper(DROPPING_RULES);
    flow.say(json!({"drop": ["c"], "end": {"error": {"kind": "permanent"}}}));
    flow.turn([retry(json!({}))]);
    assert_eq!(flow.item("c")["again"], true);
    flow.say(json!({"calls": [inner()]}));
    assert_eq!(flow.started(), ["order.child.1:code"]);
    flow.say(json!({"drop": ["c"]}));
    assert_eq!(flow.status(INNER), StepStatus::Cancelled);
}

#[test]
fn a_dropped_child_is_ordered_to_stop() {
    for (member, expected) in [("drop", Some(Ordered::Stop)), ("cancel", None)] {
        let mut flow = Flow::dropping();
        flow.say(json!({"calls": [option(inner(), "child_runs", json!(true))]}));
        flow.say(json!({ member: ["c"] }));
        let ordered = flow.last.effects.iter().find_map(|effect| match effect {
            Effect::OrderChild(_, order) => Some(order.order.command),
            _ => None,
        });
        assert_eq!(ordered, expected);
    }
}

#[test]
fn a_dropped_step_gets_no_further_attempt() {
    for (entry, status) in [
        (json!({"drop": ["a"]}), StepStatus::Failed),
        (json!({}), StepStatus::Waiting),
    ] {
        let mut flow = Flow::dropping();
        flow.say(json!({"calls": [local("a", "look")]}));
        flow.say(entry);
        flow.say(json!({"results": [raised("a", "transient")]}));
        assert_eq!(flow.status("order.look.1"), status);
    }
}

#[test]
fn a_dropped_payment_that_is_lost_with_its_worker_holds_the_next_one() {
    let mut flow = Flow::dropping();
    flow.say(json!({"calls": [once("a", "pay")]}));
    flow.say(json!({"drop": ["a"]}));
    flow.kill();
    assert_eq!(flow.item("a")["error"]["kind"], "outcome_unknown");
    let answer = flow.say(json!({"calls": [once("b", "pay")]}));
    assert_eq!(answer["reason"], "diverged");
}

#[test]
fn a_dropped_step_ends_when_it_needs_a_nested_call() {
    for outer in [local("a", "pack"), once("a", "pack")] {
        let mut flow = Flow::dropping();
        flow.say(json!({"calls": [outer]}));
        flow.say(json!({"drop": ["a"]}));
        assert_eq!(flow.status("order.pack.1"), StepStatus::Running);
        let nested = member(once("t", "tag"), "parent", "a");
        let answer = flow.say(json!({"calls": [nested, local("b", "look")]}));
        assert_eq!(flow.bench.run.find("order.pack.1.tag.1"), None);
        assert_eq!(answer["start"].as_array().unwrap().len(), 1);
        assert!(flow.item("a")["error"].is_object());
    }
}

#[test]
fn a_drop_reaches_the_calls_inside_a_step() {
    let mut flow = Flow::dropping();
    flow.say(json!({"calls": [local("a", "pack")]}));
    let nested = [sleep("s"), inner()].map(|call| member(call, "parent", "a"));
    flow.say(json!({"calls": nested}));
    flow.say(json!({"drop": ["a"]}));
    for step in [
        "order.pack.1",
        "order.pack.1.sleep.1",
        "order.pack.1.child.1",
    ] {
        assert_eq!(flow.status(step), StepStatus::Cancelled, "{step}");
    }
    flow.say(json!({"end": {"output": 1}}));
    assert_eq!(flow.view()["status"], "completed");
}

#[test]
fn only_an_interruptible_call_is_ended_by_a_drop() {
    for (call, step) in [
        (local("a", "look"), "order.look.1"),
        (tool("a", "orders.find"), "order.orders__find.1"),
    ] {
        for (call, status) in [
            (interruptible(call.clone()), StepStatus::Cancelled),
            (call, StepStatus::Running),
        ] {
            let mut flow = Flow::dropping();
            flow.say(json!({"calls": [call]}));
            flow.say(json!({"drop": ["a"]}));
            assert_eq!(flow.status(step), status);
            let has_ended = flow.item("a")["seq"].is_u64();
            assert_eq!(has_ended, status == StepStatus::Cancelled);
        }
    }
}

#[test]
fn an_interruptible_step_is_ended_with_its_workflow_while_others_go_on() {
    let mut flow = Flow::dropping();
    flow.say(json!({"calls": [inner()]}));
    let calls = [interruptible(local("a", "look")), once("p", "pay")];
    flow.say_as(INNER, json!({"calls": calls}));
    flow.say(json!({"drop": ["c"]}));
    let answer = flow.say_as(INNER, json!({}));
    assert_eq!(answer["record"][0]["error"]["kind"], "permanent");
    assert_eq!(flow.status("order.child.1.pay.1"), StepStatus::Running);
}

#[test]
fn a_call_that_must_not_be_cut_off_cannot_be_interruptible() {
    for call in [once("a", "pay"), sleep("a"), member(inner(), "id", "a")] {
        let mut flow = Flow::dropping();
        flow.say(json!({"calls": [interruptible(call)]}));
        let message = flow.item("a")["error"]["message"].to_string();
        assert!(message.contains("options.interruptible"), "{message}");
    }
}

/// A run whose step `pack` has called an inner workflow, which has begun a payment.
fn packing() -> Flow {
    let mut flow = Flow::dropping();
    flow.say(json!({"calls": [local("a", "pack")]}));
    flow.say(json!({"calls": [member(inner(), "parent", "a")]}));
    flow.say_as(NESTED, json!({"calls": [once("p", "pay")]}));
    flow
}

const NESTED: &str = "order.pack.1.child.1";

#[test]
fn the_next_attempt_of_a_step_continues_a_dropped_workflow_and_does_not_pay_again() {
    let (drop, failure) = (json!(["c"]), json!([raised("a", "transient")]));
    let orders = [
        vec![json!({"drop": drop, "results": failure})],
        vec![json!({"drop": drop}), json!({"results": failure})],
    ];
    for (entries, has_paid_before) in orders.iter().flat_map(|it| [(it, true), (it, false)]) {
        let (mut flow, paid) = (packing(), json!({"results": [done("p")]}));
        if has_paid_before {
            flow.say_as(NESTED, paid.clone());
        }
        entries.iter().for_each(|entry| _ = flow.say(entry.clone()));
        if !has_paid_before {
            flow.say_as(NESTED, paid);
        }
        let item = flow.item("c");
        assert!(item["again"] == true && item["error"].is_null(), "{item}");

        flow.pass(1);
        flow.say(json!({"calls": [local("a", "pack")]}));
        flow.say(json!({"calls": [member(inner(), "parent", "a")]}));
        let answer = flow.say_as(NESTED, json!({"calls": [once("p", "pay")]}));
        assert!(answer["start"].is_null(), "{answer}");
        flow.say_as(NESTED, json!({"end": {"output": 7}}));
        assert_eq!(flow.item("c")["output"], 7);
        flow.say(json!({"results": [{"id": "a", "attempt": 2}], "end": {}}));
        assert_eq!(flow.view()["status"], "completed");
    }
}

#[test]
fn a_dropped_workflow_whose_payment_has_ended_in_doubt_stays_cut_off() {
    let mut flow = packing();
    flow.say(json!({"drop": ["c"], "results": [raised("a", "transient")]}));
    flow.say_as(NESTED, json!({"results": [raised("p", "transient")]}));
    assert_eq!(flow.item("c")["error"]["kind"], "permanent");
}

#[test]
fn a_suspended_function_is_woken_when_the_call_that_it_wants_to_continue_has_stopped() {
    let mut flow = Flow::dropping();
    flow.say(json!({"calls": [inner()]}));
    flow.say_as(INNER, json!({"calls": [once("p", "pay")]}));
    flow.say(json!({"drop": ["c"], "end": {"error": {"kind": "transient"}}}));
    flow.pass(1);
    flow.say(json!({}));
    flow.say(json!({"suspend": true}));
    assert_eq!(flow.status("order:code"), StepStatus::Waiting);
    flow.say_as(INNER, json!({"results": [done("p")]}));
    assert_eq!(flow.item("c")["again"], true);
}

#[test]
fn the_next_attempt_of_a_function_makes_an_interrupted_step_again() {
    let (mut flow, call) = (Flow::dropping(), interruptible(local("a", "look")));
    flow.say(json!({"calls": [call]}));
    flow.say(json!({"drop": ["a"]}));
    flow.say(json!({"end": {"error": {"kind": "transient"}}}));
    flow.pass(1);
    assert_eq!(flow.say(json!({"calls": [call]}))["start"][0]["attempt"], 2);
    flow.say(json!({"drop": ["a"]}));
    assert_eq!(flow.item("a")["error"]["kind"], "permanent");
}

#[test]
fn the_next_attempt_of_a_function_retries_a_dropped_child() {
    let (mut flow, call) = (Flow::dropping(), option(inner(), "child_runs", json!(true)));
    flow.say(json!({"calls": [call]}));
    flow.say(json!({"drop": ["c"], "end": {"error": {"kind": "transient"}}}));
    let (step, child) = (
        flow.bench.index(INNER),
        flow.bench.run.child(flow.bench.index(INNER)),
    );
    let stopped = crate::run::ChildOutcome {
        end: crate::event::ChildEnd::default(),
        result: Err(ToolError::permanent("cancelled")),
        detail: None,
        approvers: None,
        miss: None,
    };
    let report = crate::run::ChildReport::Ended(Box::new(stopped));
    flow.turn([Input::ChildReported(step, flow.bench.run.seq, report)]);
    flow.pass(1);
    flow.say(json!({"calls": [call]}));
    let ordered = flow.last.effects.iter().find_map(|effect| match effect {
        Effect::OrderChild(_, it) => Some((Some(it.run), it.order.attempt, it.order.command)),
        _ => None,
    });
    assert_eq!(ordered, Some((child, Attempt(2), Ordered::Run)));
}
