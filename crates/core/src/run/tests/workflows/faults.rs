//! Lost workers and nodes, repeated entries, suspension, pauses and cancellations.

use super::*;
use crate::event::FailureReason;

#[test]
fn running_local_calls_end_with_their_function() {
    let mut flow = Flow::new();
    flow.run_local(once("a", "book"));
    flow.say(json!({"values": [{"id": "v", "value": null}], "calls": [once("b", "pay"), local("c", "mail")]}));
    flow.kill();
    assert_eq!(flow.started(), ["order:code"]);
    assert!(flow.bench.run.has_record(StepIndex(1)));
    assert_eq!(flow.item("a")["output"], "a done");
    assert_eq!(flow.item("v"), json!({"id": "v", "value": null}));
    assert_eq!(flow.item("b")["error"]["kind"], "outcome_unknown");
    assert_eq!(flow.item("c")["again"], true);
    assert_eq!(
        flow.say(json!({"calls": [local("c", "mail")]}))["start"][0]["attempt"],
        2
    );
}

#[test]
fn an_old_attempt_and_an_overtaken_entry_change_nothing() {
    let mut flow = Flow::new();
    flow.kill();
    let entry = |n, id| {
        serde_json::from_str(&json!({"n": n, "calls": [once(id, "pay")]}).to_string()).unwrap()
    };
    let mut send = |attempt, n, id| {
        flow.turn([entry_input(StepIndex(1), Attempt(attempt), entry(n, id), 0)])
            .clone()
    };
    let stale = send(1, 9, "a");
    assert_eq!(
        (stale.records.len(), &stale.answers[0]),
        (0, &Answer::over(crate::workflow::OverReason::Stale))
    );
    let first = send(2, 2, "b");
    let repeated = send(2, 2, "b");
    assert_eq!(
        (repeated.records.len(), &repeated.answers[0].start),
        (0, &first.answers[0].start)
    );
    assert_eq!(send(2, 1, "c").records, []);
}

#[test]
fn a_function_and_its_local_calls_outlive_their_node() {
    let mut flow = Flow::new();
    flow.say(json!({"calls": [once("a", "pay")]}));
    assert_eq!(flow.bench.run.restore_at(), Some(flow.bench.run.created_at));
    let turn = flow.crash();
    assert_eq!((turn.records.len(), turn.news.len()), (0, 1));
    assert_eq!(
        flow.say(json!({"results": [done("a")]}))["record"][0]["same"],
        true
    );
}

#[test]
fn three_losses_without_a_new_call_poison_a_workflow() {
    let mut flow = Flow::new();
    for id in ["a", "b"] {
        flow.kill();
        flow.kill();
        flow.run_local(local(id, "greet"));
    }
    (0..3).for_each(|_| flow.kill());
    assert_eq!(flow.bench.run.failure, Some(FailureReason::Poisoned));
}

/// The worker of `order` dies while it also runs another suspect.
fn kill_among_suspects(flow: &mut Flow) {
    let code = flow.bench.index("order:code");
    let lost = Command::LostAmongSuspects(code, flow.bench.run.last_attempt(code));
    assert_eq!(flow.try_commands(vec![lost]), [Ok(())]);
}

fn suspected_losses(flow: &Flow) -> Option<u32> {
    let suspicion = flow.bench.run.suspicion(flow.bench.index("order:code"));
    suspicion.map(|suspicion| suspicion.losses)
}

#[test]
fn losses_among_suspects_poison_only_at_ten_or_at_a_higher_limit() {
    for (lost_attempts, losses) in [(3, 10), (12, 12)] {
        let limits = Limits {
            lost_attempts,
            ..Limits::default()
        };
        let mut flow = Flow::of(&order(json!({})), limits);
        for _ in 0..losses {
            assert_eq!(flow.bench.run.failure, None);
            flow.say(json!({"calls": [local("a", "convert")]}));
            kill_among_suspects(&mut flow);
        }
        assert_eq!(flow.bench.run.failure, Some(FailureReason::Poisoned));
        let error = flow.bench.error();
        assert!(
            error.contains(&format!("lost {losses} attempts")),
            "{error}"
        );
    }
}

#[test]
fn a_loss_among_suspects_neither_counts_nor_clears() {
    let mut flow = Flow::new();
    for is_alone in [true, false, false, true, false, true] {
        assert_eq!(flow.bench.run.failure, None);
        flow.say(json!({"calls": [local("a", "convert")]}));
        match is_alone {
            true => flow.kill(),
            false => kill_among_suspects(&mut flow),
        }
    }
    assert_eq!(flow.bench.run.failure, Some(FailureReason::Poisoned));
}

#[test]
fn an_at_most_once_call_is_not_repeated_after_a_loss_among_suspects() {
    let mut flow = Flow::new();
    flow.say(json!({"calls": [once("a", "pay")]}));
    kill_among_suspects(&mut flow);
    assert_eq!(flow.item("a")["error"]["kind"], "outcome_unknown");
}

#[test]
fn a_function_is_a_suspect_until_its_lost_call_gets_further() {
    let mut flow = Flow::new();
    flow.say(json!({"calls": [local("a", "convert")]}));
    flow.crash();
    assert_eq!(suspected_losses(&flow), None);
    flow.kill();
    flow.crash();
    assert_eq!(suspected_losses(&flow), Some(1));
    flow.say(json!({"calls": [local("a", "convert")]}));
    flow.run_local(local("b", "greet"));
    assert_eq!(suspected_losses(&flow), Some(1));
    flow.say(json!({"results": [{"id": "a", "attempt": 2, "output": 1}]}));
    assert_eq!(suspected_losses(&flow), None);
}

#[test]
fn a_function_only_waits_if_nothing_of_it_can_run_in_its_worker() {
    let nested = json!({"id": "w", "workflow": "child", "parent": "a"});
    let child = json!({"id": "w", "workflow": "child"});
    let table = [
        (json!([]), false),
        (json!([local("a", "convert")]), false),
        (json!([child]), true),
        (json!([{"id": "w", "wait": {"for": "3d"}}]), true),
        (json!([local("a", "convert"), child]), false),
        (json!([local("a", "convert"), nested]), true),
    ];
    for (calls, expected) in table {
        let mut flow = Flow::new();
        for call in calls.as_array().unwrap() {
            flow.say(json!({"calls": [call]}));
        }
        let code = flow.bench.index("order:code");
        assert_eq!(flow.bench.run.only_waits(code), expected, "{calls}");
    }
}

#[test]
fn each_advance_of_a_call_starts_the_count_of_losses_again_once() {
    let call = json!({"calls": [option(local("a", "pay"), "approve", json!(true))]});
    let mut flow = Flow::new();
    flow.say(json!({"calls": [{"id": "w", "workflow": "child"}]}));
    flow.say_as(
        "order.child.1",
        json!({"calls": [{"id": "q", "wait": {"ask": "Which?"}}]}),
    );
    flow.say(call.clone());
    for step in ["order.child.1.ask.1", "order.pay.1"] {
        (0..2).for_each(|_| flow.kill());
        flow.turn([answer(step, json!({"approved": true}))]);
    }
    (0..2).for_each(|_| flow.kill());
    for attempt in 1..=3 {
        assert_eq!(flow.say(call.clone())["start"][0]["attempt"], attempt);
        flow.kill();
    }
    let code = flow.bench.run.step(flow.bench.index("order:code")).unwrap();
    assert_eq!(code.error.as_ref().unwrap().kind, ErrorKind::Poisoned);
}

#[test]
fn a_function_that_has_run_ahead_of_a_changed_output_replays() {
    let mut flow = Flow::of(
        &order(json!({})),
        Limits {
            payload_bytes: 100,
            ..Limits::default()
        },
    );
    flow.say(json!({"calls": [local("a", "x"), once("b", "y")]}));
    let hidden = json!({"id": "a", "attempt": 1, "output": "***", "ahead": true, "_changed": true});
    let long = json!({"id": "b", "attempt": 1, "output": "x".repeat(100), "ahead": true});
    for result in [hidden, long] {
        assert_eq!(
            flow.say(json!({"results": [result], "end": {}}))["status"],
            "replay"
        );
    }
    assert_eq!(flow.item("a")["output"], "***");
    assert_eq!(flow.item("b")["error"]["kind"], "outcome_unknown");
}

#[test]
fn a_suspended_function_holds_nothing_until_a_call_ends() {
    let mut flow = Flow::new();
    let calls = json!([{"id": "a", "wait": {"for": "3d"}}, {"id": "b", "wait": {"ask": "Which?"}}]);
    flow.say(json!({"calls": calls}));
    assert_eq!(
        flow.say(json!({"suspend": true, "unreached": ["b"]}))["reason"],
        "suspended"
    );
    flow.crash();
    assert_eq!(flow.status("order.ask.1"), StepStatus::Cancelled);
    assert_eq!(flow.bench.run.running_calls().count(), 0);
    assert_eq!(flow.view()["waiting_for"]["kind"], "time");
    assert_eq!(
        flow.view()["execution_log"][0]["waiting_for"]["kind"],
        "time"
    );
    flow.pass(3 * 24 * 3_600);
    assert_eq!(flow.started(), ["order:code"]);
}

#[test]
fn a_suspension_ends_at_once_if_nothing_else_would_end_it() {
    let mut crossed = Flow::new();
    crossed.say(json!({"calls": [tool("a", "http"), tool("b", "http")]}));
    crossed.complete_all(&["order.http.1"]);
    let mut working = Flow::new();
    working.say(json!({"calls": [local("a", "greet")]}));
    for mut flow in [crossed, working, Flow::new()] {
        assert_eq!(flow.say(json!({"suspend": true}))["reason"], "suspended");
        assert_eq!(flow.started(), ["order:code"]);
    }
}

#[test]
fn a_ready_call_wakes_only_a_function_that_has_reached_it() {
    for (unreached, started) in [(json!([]), 1), (json!(["a"]), 0)] {
        let mut flow = Flow::new();
        flow.say(json!({"calls": [local("a", "greet"), tool("b", "http")]}));
        flow.say(json!({"results": [raised("a", "transient")]}));
        flow.say(json!({"suspend": true, "unreached": unreached}));
        assert_eq!(starts(flow.pass(60)).count(), started);
    }
}

#[test]
fn a_local_call_that_only_waits_inside_lets_its_function_sleep() {
    let mut flow = Flow::new();
    let wait = json!({"id": "c", "parent": "b", "wait": {"for": "3d"}});
    flow.say(json!({"calls": [local("a", "x"), member(local("b", "y"), "parent", "a"), wait]}));
    flow.say(json!({"suspend": true}));
    assert_eq!(flow.started(), [""; 0]);
    assert_eq!(
        flow.view()["execution_log"][0]["waiting_for"]["kind"],
        "time"
    );
    assert_eq!(starts(flow.pass(3 * 24 * 3_600)).count(), 1);
    assert_eq!(flow.say(json!({}))["ready"], json!(["a", "b"]));
}

#[test]
fn a_pause_keeps_local_calls_from_starting() {
    let mut flow = Flow::new();
    flow.turn([Input::Control(Control::Pause)]);
    let paused = flow.say(json!({"calls": [local("a", "greet")]}));
    assert_eq!(
        (&paused["start"], &paused["ready"]),
        (&Value::Null, &Value::Null)
    );
    assert_eq!(flow.turn([Input::Control(Control::Resume)]).news.len(), 1);
    assert_eq!(flow.say(json!({}))["ready"], json!(["a"]));
}

#[test]
fn a_return_ends_waits_and_lets_running_calls_finish() {
    let mut flow = Flow::new();
    flow.say(json!({"calls": [tool("a", "http"), {"id": "b", "wait": {"for": "3d"}}]}));
    flow.say(json!({"end": {"output": 1}}));
    assert_eq!(flow.status("order.sleep.1"), StepStatus::Cancelled);
    assert_eq!(flow.bench.run.status(), RunStatus::Running);
    flow.complete_all(&["order.http.1"]);
    assert_eq!(flow.view()["result"], 1);
}

#[test]
fn only_a_transient_error_of_the_function_is_tried_again() {
    let mut flow = Flow::new();
    flow.run_local(once("a", "pay"));
    flow.kill();
    let end = |kind| json!({"error": {"kind": kind, "message": "boom"}});
    assert_eq!(
        flow.say(json!({"end": end("transient"), "unreached": ["a"]}))["reason"],
        "ended"
    );
    flow.pass(60);
    flow.say(json!({"end": end("permanent")}));
    assert_eq!(flow.bench.error(), "order: boom");
}

#[test]
fn a_cancellation_aborts_the_function_and_undoes_its_calls() {
    let mut flow = Flow::new();
    let undo = json!({"tool": "orders.refund", "input": {"id": "${x}"}, "with": ["output", "key"]});
    flow.say(json!({"calls": [option(once("a", "pay"), "undo", undo)]}));
    let abort = Effect::AbortStep {
        step: StepIndex(1),
        attempt: Attempt(1),
    };
    assert_eq!(flow.turn([Input::Cancel]).effects, [abort]);
    let late = flow.say(json!({"results": [done("a")], "calls": [local("b", "finally")]}));
    assert_eq!(late["reason"], "run_cancelled");
    let key = format!("{}/order.pay.1/1", flow.bench.run.id);
    let undo = starts(&flow.last).next().unwrap();
    assert_eq!(
        undo.input.to_value(),
        json!({"id": "${x}", "output": "a done", "key": key})
    );
    flow.complete_all(&["order.pay.1:undo"]);
    assert_eq!(flow.bench.run.status(), RunStatus::Cancelled);
    assert_eq!(flow.bench.run.find("order.finally.1"), None);
}

#[test]
fn a_failure_beside_a_workflow_lets_its_local_calls_finish() {
    let plan =
        json!({"steps": [{"id": "order", "workflow": "order"}, {"id": "other", "tool": "http"}]});
    let mut flow = Flow::of(&plan, Limits::default());
    flow.say(json!({"calls": [once("a", "pay")]}));
    flow.report("other", failed(ErrorKind::Permanent));
    let last = flow.say(json!({"results": [done("a")], "calls": [once("b", "pay")]}));
    assert_eq!(last["reason"], "run_cancelled");
    assert_eq!(flow.status("order.pay.1"), StepStatus::Completed);
    assert_eq!(
        (flow.bench.run.status(), flow.bench.run.steps.len()),
        (RunStatus::Failed, 4)
    );
}

#[test]
fn the_timeout_of_a_workflow_covers_everything() {
    let mut flow = Flow::of(&order(json!({"timeout": "1m"})), Limits::default());
    flow.say(json!({"calls": [local("a", "greet"), tool("b", "http")]}));
    let aborts = flow
        .pass(60)
        .effects
        .iter()
        .filter(|effect| matches!(effect, Effect::AbortStep { .. }));
    assert_eq!(aborts.count(), 2);
    assert_eq!(flow.say(json!({}))["reason"], "timeout");
}

#[test]
fn a_stopped_workflow_does_not_wait_for_a_local_call_whose_own_call_it_refuses() {
    let plan =
        json!({"steps": [{"id": "order", "workflow": "order"}, {"id": "other", "tool": "http"}]});
    let mut flow = Flow::of(&plan, Limits::default());
    let wait = |id, parent| json!({"id": id, "parent": parent, "wait": {"for": "3d"}});
    flow.say(json!({"calls": [local("a", "x"), once("b", "pay"), wait("c", "a"), wait("d", "b")]}));
    flow.report("other", failed(ErrorKind::Permanent));
    flow.say(json!({}));
    let statuses = ["order.x.1", "order.pay.1"].map(|step| flow.status(step));
    assert_eq!(statuses, [StepStatus::Cancelled, StepStatus::Running]);
    flow.say(json!({"calls": [wait("d", "b")]}));
    assert_eq!(flow.bench.run.status(), RunStatus::Failed);
}
