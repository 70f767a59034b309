//! Calls with `reconcile`: what puts them in doubt, what settles them, and their references.

mod assumptions;
mod children;
mod ended;
mod inside;
mod lasting;
mod repeats;
mod rewinds;
mod rows;

use std::sync::atomic::{AtomicBool, Ordering};

use super::random::Dice;
use super::*;
use crate::event::Settled;
use crate::run::{LateResult, RunningBodies};

const PAY: &str = "order.pay.1";

fn pay(how: &str) -> Value {
    option(once("p", "pay"), "reconcile", json!(how))
}

fn undoable(call: Value) -> Value {
    option(
        call,
        "undo",
        json!({"tool": "orders.refund", "input": {"id": 1}}),
    )
}

/// A run that has booked a room, and is making this call.
fn paying_in(plan: &Value, call: Value) -> Flow {
    let mut flow = Flow::of(plan, Limits::default());
    flow.run_local(undoable(local("b", "book")));
    assert_eq!(flow.say(json!({"calls": [call]}))["start"][0]["id"], "p");
    flow
}

fn paying(call: Value) -> Flow {
    paying_in(&order(json!({})), call)
}

/// A run that has booked a room, and whose payment is in doubt because it timed out.
fn in_doubt(how: &str) -> Flow {
    let mut flow = paying(pay(how));
    flow.say(json!({"results": [raised("p", "timeout")]}));
    flow
}

impl Flow {
    fn is_in_doubt(&self) -> bool {
        self.bench.run.doubt(self.bench.index(PAY)).is_some()
    }

    fn end_of_look_up(&self, outcome: Outcome) -> Option<Input> {
        let step = self.bench.index(PAY);
        Some(Input::StepReported {
            step,
            attempt: self.bench.run.look_up(step)?,
            outcome,
            duration_us: 0,
        })
    }

    #[track_caller]
    fn finds(&mut self, finding: Value) {
        self.turn([self.end_of_look_up(ok(&finding)).unwrap()]);
    }

    fn reference(&self, step: &str) -> String {
        self.bench.run.reference(self.bench.index(step)).unwrap()
    }

    fn is_refused(&mut self, input: Input) -> bool {
        self.try_turn([input])[0].is_err()
    }
}

#[derive(Debug)]
struct Body(AtomicBool);

impl RunningBodies for Body {
    fn is_running(&self, _: &Run, _: StepIndex) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

#[test]
fn an_attempt_that_may_have_paid_is_looked_up_and_fails_only_without_reconcile() {
    let ends: [fn(&mut Flow); 4] = [
        |flow| _ = flow.say(json!({"results": [raised("p", "timeout")]})),
        |flow| _ = flow.say(json!({"results": [raised("p", "transient")]})),
        |flow| _ = flow.report("order:code", Outcome::Released),
        Flow::kill,
    ];
    for end in ends {
        let (mut flow, mut control) = (paying(pay("look_up")), paying(once("p", "pay")));
        end(&mut control);
        assert_eq!(control.status(PAY), StepStatus::Failed);
        end(&mut flow);
        assert!(starts(&flow.last).any(|start| start.tool.as_str() == "reconcile:order"));
        flow.crash();
        let item = flow.item("p");
        assert!(item["seq"].is_null() && item["again"].is_null(), "{item}");
        assert!(flow.say(json!({"calls": [pay("look_up")]}))["start"].is_null());
        flow.finds(json!({"found": 7}));
        assert_eq!(flow.item("p")["output"], 7);
        flow.run_local(once("next", "pay"));
        flow.say(json!({"end": {}}));
        let run = &flow.bench.run;
        assert_eq!(
            run.settlement(flow.bench.index(PAY)),
            Some(Settled::Reconciled)
        );
        assert!(run.status() == RunStatus::Completed && !run.may_have_unknown_calls());
    }
}

#[test]
fn an_error_that_is_sent_again_after_the_look_up_is_answered_with_the_finding() {
    let mut flow = in_doubt("look_up");
    flow.finds(json!({"found": 7}));
    let answer = flow.say(json!({"results": [raised("p", "timeout")]}));
    let mut record = answer["record"].as_array().unwrap().iter();
    assert_eq!(record.rfind(|it| it["id"] == "p").unwrap()["output"], 7);
}

#[test]
fn a_call_that_is_never_in_doubt_takes_no_further_turn() {
    let mut flow = paying(pay("look_up"));
    assert!(names(&flow.last).ends_with(&["call_added", "reconcile_set", "step_started"]));
    flow.say(json!({"results": [done("p")]}));
    assert_eq!(names(&flow.last), ["step_completed"]);
}

#[test]
fn no_error_of_a_look_up_is_a_verdict_and_a_person_is_asked_after_five() {
    let mut flow = in_doubt("look_up");
    let no_effect = Outcome::Failed(ToolError::transient("no effect: refused"));
    let ends = [
        no_effect,
        failed(ErrorKind::Permanent),
        ok(&json!(false)),
        Outcome::Lost,
    ];
    for (outcome, pause) in ends.into_iter().zip([2, 8, 20, 30]) {
        flow.turn([flow.end_of_look_up(outcome).unwrap()]);
        assert_eq!(starts(flow.pass(pause - 1)).count(), 0);
        assert_eq!(starts(flow.pass(1)).count(), 1);
    }
    flow.turn(flow.end_of_look_up(Outcome::Interrupted));
    assert_eq!(flow.bench.run.outcome_questions().count(), 0);
    flow.finds(json!({"nothing": "not found"}));
    assert_eq!(flow.bench.run.outcome_questions().count(), 1);
    assert_eq!(flow.bench.run.open_waits().count(), 0);
    assert!(flow.is_refused(Input::SkipTimer));
    flow.turn([Input::TryNow(Address::new(PAY))]);
    flow.finds(json!({"failed": {"message": "declined", "type": "Declined"}}));
    assert_eq!(flow.item("p")["error"]["type"], "Declined");
    assert_eq!(flow.bench.run.unknown_calls().count(), 0);
}

#[test]
fn a_call_without_effect_is_repeated_within_its_retry_and_with_its_first_options() {
    let mut flow = paying(option(pay("look_up"), "retry", json!({"max_attempts": 2})));
    let reference = flow.reference(PAY);
    let error = json!({"message": "no effect: refused"});
    flow.say(json!({"results": [{"id": "p", "attempt": 1, "error": error}]}));
    flow.pass(1);
    assert_eq!(
        flow.say(json!({"calls": [local("p", "pay")]}))["start"][0]["attempt"],
        2
    );
    assert_eq!(flow.reference(PAY), reference);
    flow.kill();
    flow.finds(json!({"no_effect": "voided"}));
    assert_eq!(flow.item("p")["error"]["message"], "no effect: voided");
}

#[test]
fn nothing_is_repeated_while_the_earlier_body_runs() {
    let (mut flow, body) = (paying(pay("look_up")), Arc::new(Body(true.into())));
    flow.bench.run.watch_bodies(|| body.clone());
    flow.say(json!({"results": [raised("p", "timeout")]}));
    assert!(flow.is_refused(answer(PAY, json!({"outcome": "repeat"}))));
    // It may have paid between the look and its answer.
    body.0.store(false, Ordering::Relaxed);
    flow.finds(json!({"no_effect": ""}));
    assert!(flow.is_in_doubt());
    flow.turn([answer(PAY, json!({"outcome": "fail"}))]);
    flow.raise();
    flow.complete_all(&["order.book.1:undo"]);
    for is_running in [true, false] {
        body.0.store(is_running, Ordering::Relaxed);
        assert_eq!(flow.is_refused(retry(json!({}))), is_running);
    }
}

#[test]
fn an_answer_settles_one_attempt_and_a_late_success_contradicts_it() {
    let (mut flow, repeat) = (in_doubt("ask"), json!({"outcome": "repeat", "attempt": 1}));
    let reference = flow.reference(PAY);
    for kind in [
        SignalKind::Data,
        SignalKind::Decision,
        SignalKind::GroupDecision,
    ] {
        assert!(flow.is_refused(send(
            SignalTo::Step(Address::new(PAY)),
            repeat.clone(),
            kind
        )));
    }
    for data in [
        json!("repeat"),
        json!({"approved": true}),
        json!({"outcome": "assume"}),
    ] {
        assert!(flow.is_refused(answer(PAY, data)));
    }
    flow.turn([answer(PAY, repeat.clone()), answer(PAY, repeat.clone())]);
    assert_ne!(flow.reference(PAY), reference);
    flow.say(json!({"calls": [pay("ask")]}));
    flow.kill();
    assert!(flow.is_refused(answer(PAY, repeat)));
    let late = Signal::late_result(Address::new(PAY), Attempt(2), &Json::null());
    flow.turn([Input::Signal(Box::new(late))]);
    flow.say(json!({"end": {}}));
    let run = &mut flow.bench.run;
    assert!(run.may_have_unknown_calls() && run.unknown_calls().count() == 0);
    run.show_late_results(vec![LateResult::new(
        Address::new(PAY),
        Attempt(1),
        Timestamp(0),
    )]);
    assert!(run.has_ended_with_unknown_calls());
}

fn with_sibling() -> Value {
    let mut plan = order(json!({"timeout": "1h"}));
    plan["steps"]
        .as_array_mut()
        .unwrap()
        .push(json!({"id": "other", "tool": "http"}));
    plan
}

#[test]
fn a_failure_elsewhere_waits_and_undoes_only_what_was_paid() {
    for (finding, undo) in [
        ("found", "order.pay.1:undo"),
        ("no_effect", "order.book.1:undo"),
    ] {
        let mut flow = paying_in(&with_sibling(), undoable(pay("look_up")));
        flow.report("other", failed(ErrorKind::Permanent));
        flow.kill();
        assert!(flow.is_in_doubt() && flow.bench.run.status() == RunStatus::Waiting);
        flow.finds(json!({ finding: "" }));
        assert_eq!(flow.started(), [undo]);
    }
}

#[test]
fn a_call_that_its_function_leaves_behind_is_settled_before_the_run_ends() {
    let ends: [fn(&mut Flow); 2] = [|flow| _ = flow.say(json!({"end": {}})), Flow::raise];
    for end in ends {
        let mut flow = paying(pay("look_up"));
        end(&mut flow);
        assert!(flow.is_in_doubt(), "{}", flow.story());
        assert_eq!(flow.bench.run.status(), RunStatus::Waiting);
        flow.finds(json!({"found": 7}));
        assert_eq!(flow.status(PAY), StepStatus::Completed);
    }
}

#[test]
fn a_cancel_or_a_timeout_keeps_the_undos_back() {
    let ends: [fn(&mut Flow); 2] = [
        |flow| _ = flow.turn([Input::Cancel]),
        |flow| _ = flow.pass(3_600),
    ];
    for end in ends {
        let mut flow = paying_in(&with_sibling(), pay("ask"));
        flow.kill();
        flow.report("other", failed(ErrorKind::Permanent));
        end(&mut flow);
        assert!(
            flow.bench.run.has_ended_with_unknown_calls(),
            "{}",
            flow.story()
        );
        assert_eq!(
            flow.view()["undo"],
            json!({"completed": 0, "failed": 0, "pending": 1})
        );
        assert!(flow.is_refused(retry(json!({}))));
        flow.turn([Input::Control(Control::Undo)]);
        assert_eq!(flow.started(), ["order.book.1:undo"]);
    }
}

#[test]
fn a_reference_follows_neither_the_order_of_calls_nor_a_retry_but_an_undo() {
    let (mut one, mut other) = (Flow::new(), Flow::new());
    one.say(json!({"calls": [once("ada", "pay"), once("bob", "pay")]}));
    other.say(json!({"calls": [once("bob", "pay"), once("ada", "pay")]}));
    assert_eq!(one.reference(PAY), other.reference("order.pay.2"));
    assert_ne!(one.reference(PAY), other.reference(PAY));

    for (options, is_same) in [(json!({}), true), (json!({"repeat": [PAY]}), false)] {
        let mut flow = paying(once("p", "pay"));
        let before = [PAY, "order.book.1"].map(|step| flow.reference(step));
        flow.say(json!({"results": [raised("p", "transient")]}));
        flow.raise();
        flow.complete_all(&["order.book.1:undo"]);
        flow.turn([retry(options)]);
        assert_eq!(flow.reference(PAY) == before[0], is_same);
        assert_ne!(flow.reference("order.book.1"), before[1]);
    }
}

/// The bench checks each turn against a replay, and each end against the fold of a released client.
#[test]
fn whatever_happens_an_attempt_follows_only_one_that_had_no_effect() {
    for seed in 0..60 {
        let (mut dice, mut flow) = (Dice(seed), paying_in(&with_sibling(), pay("look_up")));
        for _ in 0..40 {
            let finding = ["found", "nothing", "no_effect", "no_effect"][dice.below(4)];
            let input = match dice.below(16) {
                0..3 => flow.end_of_look_up(ok(&json!({ finding: "" }))),
                3..6 => Some(flow.bench.report("order:code", Outcome::Lost)),
                6 => Some(answer(
                    PAY,
                    json!({"outcome": (["repeat", "fail"][dice.below(2)])}),
                )),
                7 => Some(flow.bench.report("other", failed(ErrorKind::Permanent))),
                8 => Some([Input::Cancel, Input::Control(Control::Pause)][dice.below(2)].clone()),
                9 => Some(
                    [
                        Input::SkipTimer,
                        Input::TryAllNow,
                        Input::Control(Control::Resume),
                    ][dice.below(3)]
                    .clone(),
                ),
                10 => Some(retry(json!({}))),
                11 => Some(Input::Recovered { alone: false }),
                _ => None,
            };
            match input {
                Some(input) => _ = flow.try_turn([input]),
                None => _ = flow.say(json!({"calls": [pay("look_up")]})),
            }
            flow.pass(dice.below(20) as u64);
        }
        let (run, step) = (&flow.bench.run, flow.bench.index(PAY));
        let without_effect = run.facts.calls.doubts.attempts_without_effect(step).count();
        assert!(
            run.last_attempt(step).0 as usize <= without_effect + 1,
            "{}",
            flow.story()
        );
    }
}

#[test]
fn a_payout_that_is_killed_once_at_each_point_completes() {
    for is_missed_late in [false, true] {
        let (mut flow, call) = (Flow::new(), option(pay("look_up"), "approve", json!(true)));
        flow.say(json!({"calls": [call]}));
        let yes = answer(PAY, json!({"approved": true}));
        let mut inputs = [flow.bench.report("order:code", Outcome::Lost), yes];
        inputs.rotate_left(usize::from(is_missed_late));
        for input in inputs {
            flow.turn([input]);
        }
        assert_eq!(flow.say(json!({"calls": [call]}))["start"][0]["id"], "p");
        flow.kill();
        flow.turn([flow.end_of_look_up(Outcome::Lost).unwrap()]);
        flow.kill();
        flow.pass(2);
        flow.finds(json!({"found": 7}));
        let booking = json!({"calls": [local("b", "book")]});
        for _ in 0..2 {
            flow.say(booking.clone());
            flow.kill();
        }
        flow.say(booking);
        flow.say(json!({"results": [{"id": "b", "attempt": 3, "output": 1}], "end": {}}));
        assert_eq!(flow.bench.run.status(), RunStatus::Completed);
    }
}

#[test]
fn a_payment_that_always_kills_its_worker_ends_with_its_attempts() {
    let call = option(pay("look_up"), "retry", json!({"max_attempts": 5}));
    let mut flow = Flow::new();
    for attempt in 1..=5 {
        assert_eq!(
            flow.say(json!({"calls": [call]}))["start"][0]["attempt"],
            attempt
        );
        flow.kill();
        flow.finds(json!({"no_effect": ""}));
        flow.pass(60);
    }
    assert_eq!(flow.status(PAY), StepStatus::Failed);
}
