//! The guard, and what a person can do about a held run.

use super::*;

/// A workflow whose function has made these local calls, and runs again.
fn replaying(calls: &[Value]) -> Flow {
    replaying_in(&order(json!({})), calls)
}

fn replaying_in(plan: &Value, calls: &[Value]) -> Flow {
    let mut flow = Flow::of(plan, Limits::default());
    calls.iter().for_each(|call| flow.run_local(call.clone()));
    flow.kill();
    flow
}

impl Flow {
    /// Whether the guard would hold this call.
    #[track_caller]
    pub(super) fn holds(&mut self, unreached: &[&str], call: Value) -> bool {
        let entry = json!({"tentative": true, "unreached": unreached, "calls": [call]});
        self.say(entry)["status"] == "diverges"
    }

    /// Sends a call that is held, and answers.
    #[track_caller]
    pub(super) fn decide(&mut self, unreached: &[&str], call: Value, data: &str) {
        assert_eq!(
            self.say(json!({"unreached": unreached, "calls": [call]}))["reason"],
            "diverged"
        );
        self.turn([answer("order:code", json!(data))]);
    }
}

#[test]
fn the_guard_holds_what_could_have_an_effect_twice() {
    let named = |call, name| member(call, "name", name);
    let pure = |id, name| option(once(id, name), "pure", json!(true));
    let llm = json!({"id": "new", "tool": "llm", "input": {"prompt": "hello"}});
    let cases = [
        (local("old", "x"), local("new", "x"), true),
        (local("old", "http"), tool("new", "http"), true),
        (local("old", "x"), local("new", "y"), false),
        (
            named(local("old", "x"), "a"),
            named(local("new", "x"), "b"),
            false,
        ),
        (
            named(local("old", "x"), "a"),
            named(local("new", "x"), "a"),
            true,
        ),
        (named(local("old", "x"), "a"), local("new", "x"), true),
        (local("old", "x"), named(local("new", "x"), "a"), true),
        (once("old", "x"), once("new", "y"), true),
        (once("old", "x"), tool("new", "mail.send"), true),
        (
            once("old", "x"),
            json!({"id": "new", "workflow": "child"}),
            true,
        ),
        (once("old", "x"), local("new", "y"), false),
        (
            once("old", "x"),
            json!({"id": "new", "wait": {"for": "1s"}}),
            false,
        ),
        (pure("old", "x"), once("new", "x"), false),
        (once("old", "x"), pure("new", "x"), false),
        (
            once("old", "x"),
            option(once("new", "x"), "if_changed", json!("repeat")),
            false,
        ),
        (local("old", "llm"), llm.clone(), false),
        (
            local("old", "llm"),
            option(llm, "if_changed", json!("hold")),
            true,
        ),
    ];
    for (old, new, is_held) in cases {
        let mut flow = replaying(std::slice::from_ref(&old));
        assert_eq!(
            flow.holds(&["old"], new.clone()),
            is_held,
            "{old}, then {new}"
        );
    }
}

#[test]
fn a_strict_workflow_holds_any_new_call() {
    let mut flow = replaying_in(&order(json!({"workflow": "audit"})), &[local("old", "x")]);
    assert!(flow.holds(&["old"], local("new", "y")));
    assert!(!flow.holds(&[], local("new", "y")));
}

#[test]
fn nested_calls_count_in_the_scope_of_their_nearest_reached_caller() {
    let parent = |id| option(once(id, "pack"), "pure", json!(true));
    let inside = |id, parent| member(once(id, "pay"), "parent", parent);
    let mut flow = Flow::new();
    flow.say(json!({"calls": [parent("p"), parent("q")]}));
    flow.run_local(inside("old", "p"));
    flow.kill();
    assert_eq!(flow.item("p")["guarded"], true);
    flow.say(json!({"calls": [parent("p"), parent("q")]}));
    assert!(flow.holds(&["old"], inside("new", "p")));
    assert!(flow.holds(&["p", "old"], inside("new", "q")));
    assert!(!flow.holds(&["old"], inside("new", "q")));
}

#[test]
fn a_function_may_end_before_a_local_call_has_reached_its_own_calls() {
    for (unreached, reason) in [(json!(["b"]), "ended"), (json!(["a", "b"]), "diverged")] {
        let mut flow = Flow::new();
        flow.say(json!({"calls": [local("a", "pack")]}));
        flow.run_local(member(once("b", "pay"), "parent", "a"));
        flow.kill();
        assert_eq!(
            flow.say(json!({"unreached": unreached, "end": {}}))["reason"],
            reason
        );
    }
}

#[test]
fn a_held_run_shows_both_calls_and_has_done_nothing() {
    let undo = json!({"tool": "orders.refund"});
    let mut flow = replaying(&[option(once("old", "pay"), "undo", undo)]);
    let entry =
        json!({"unreached": ["old"], "calls": [local("first", "greet"), once("new", "pay")]});
    flow.say(entry);
    assert_eq!(names(&flow.last), ["step_taken", "code_diverged"]);
    let view = flow.view();
    assert_eq!(
        (&view["status"], &view["waiting_for"]["kind"]),
        (&json!("waiting"), &json!("diverged"))
    );
    let divergence = &view["execution_log"][1]["divergence"];
    assert_eq!(
        divergence["call"],
        json!({"target": "pay", "name": null, "input": {"id": "new"}})
    );
    assert_eq!(
        divergence["recorded"],
        json!([{"step": "order.pay.1", "target": "pay", "name": null, "input": {"id": "old"}}])
    );
    assert_eq!(flow.bench.run.count_waits()[0].kind.as_str(), "diverged");

    let data = send(
        SignalTo::Step(Address::new("order:code")),
        json!("repeat"),
        SignalKind::Data,
    );
    let refused = flow.try_turn([data, answer("order:code", json!("yes"))]);
    assert!(matches!(
        refused[..],
        [
            Err(Rejected::MayNotApprove(_)),
            Err(Rejected::UnfitAnswer(_))
        ]
    ));
    flow.turn([answer("order:code", json!("fail"))]);
    assert_eq!(flow.started(), ["order.pay.1:undo"]);
}

#[test]
fn an_answer_to_a_hold_that_was_tried_again_is_too_late() {
    let mut flow = replaying(&[once("a", "pay")]);
    flow.say(json!({"unreached": ["a"], "calls": [once("new", "pay")]}));
    let run = &flow.bench.run;
    let since = run
        .step(run.find("order:code").unwrap())
        .unwrap()
        .attempted_at;
    flow.turn([Input::TryAllNow]);
    let to = SignalTo::Question(Address::new("order:code"), since);
    let refused = flow.try_turn([send(to, json!("keep"), SignalKind::Any)]);
    assert!(
        matches!(refused[0], Err(Rejected::WaitIsOver(_))),
        "{refused:?}"
    );
}

#[test]
fn keep_gives_the_recorded_calls_to_the_new_one() {
    let mut flow = replaying(&[once("a", "pay"), once("b", "pay"), once("c", "ship")]);
    flow.decide(&["a", "b", "c"], once("new", "charge"), "keep");
    assert_eq!(flow.started(), ["order:code"]);
    let kept = ["a", "b", "c"].map(|id| flow.item(id)["keep_for"].clone());
    assert_eq!(
        kept,
        [
            json!({"target": "charge"}),
            json!({"target": "charge"}),
            Value::Null
        ]
    );
}

#[test]
fn repeat_makes_the_new_call_and_guards_the_others_still() {
    let mut flow = replaying(&[once("a", "pay"), once("b", "ship")]);
    flow.decide(&["a", "b"], once("new", "pay"), "repeat");
    assert_eq!(flow.item("a")["guarded"], Value::Null);
    assert!(!flow.holds(&["b"], once("new", "pay")));
    assert!(flow.holds(&["b"], once("other", "ship")));
    flow.say(json!({"results": [done("new")], "unreached": ["a"], "end": {}}));
    assert_eq!(flow.view()["status"], "completed");
    assert_eq!(flow.view()["unmatched_calls"], json!(["order.pay.1"]));
}

#[test]
fn a_call_that_is_only_approved_has_no_result_to_keep_and_no_effect() {
    let approved = |id| option(once(id, "pay"), "approve", json!(true));
    let yes = |step| answer(step, json!({"approved": true}));
    let mut flow = Flow::new();
    flow.say(json!({"calls": [approved("old")]}));
    flow.turn([yes("order.pay.1")]);
    flow.kill();
    let changed = json!({"unreached": ["old"], "calls": [approved("new")]});
    assert_eq!(flow.say(changed.clone())["reason"], "diverged");
    let kept = flow.try_turn([answer("order:code", json!("keep"))]);
    assert!(matches!(kept[0], Err(Rejected::UnfitAnswer(_))));
    flow.turn([answer("order:code", json!("repeat"))]);
    flow.say(changed.clone());
    flow.turn([yes("order.pay.2")]);
    flow.say(changed);
    flow.say(json!({"results": [done("new")], "unreached": ["old"], "end": {}}));
    assert_eq!(flow.view()["status"], "completed");
    assert_eq!(flow.view()["unmatched_calls"], Value::Null);
}

#[test]
fn a_call_that_may_be_repeated_stands_for_one_recorded_call() {
    let mut flow = replaying(&[once("a", "pay"), once("b", "pay")]);
    let call = option(once("new", "pay"), "if_changed", json!("repeat"));
    flow.say(json!({"unreached": ["a", "b"], "calls": [call]}));
    assert_eq!(
        ["a", "b"].map(|id| flow.item(id)["guarded"] == true),
        [false, true]
    );
}

#[test]
fn an_unknown_outcome_holds_every_new_call_of_its_target() {
    let mut flow = Flow::new();
    flow.say(json!({"calls": [once("a", "pay")]}));
    flow.kill();
    assert!(!flow.holds(&[], local("b", "mail")));
    assert_eq!(
        flow.say(json!({"calls": [once("c", "pay")]}))["reason"],
        "diverged"
    );
    assert_eq!(offered_answers(&flow), json!(["repeat", "fail"]));
    assert!(matches!(
        flow.try_turn([answer("order:code", json!("keep"))])[0],
        Err(Rejected::UnfitAnswer(_))
    ));
    flow.turn([answer("order:code", json!("repeat"))]);
    flow.run_local(once("c", "pay"));
}

fn offered_answers(flow: &Flow) -> Value {
    let (run, code) = (&flow.bench.run, flow.bench.index("order:code"));
    let view = crate::run::view::wait_view(run, code, crate::event::WaitKind::Diverged);
    json!(view)["schema"]["enum"].clone()
}

#[test]
fn an_error_in_code_that_had_passed_is_held_until_it_is_tried_again() {
    let mut flow = replaying(&[local("a", "greet")]);
    let broken = json!({"unreached": ["a"], "end": {"error": {"kind": "permanent", "message": "NameError"}}});
    let one = |address| Input::TryNow(Address::new(address));
    for try_now in [one("order:code"), one("order"), Input::TryAllNow] {
        assert_eq!(flow.say(broken.clone())["reason"], "diverged");
        assert_eq!(
            flow.view()["execution_log"][1]["divergence"]["error"],
            "NameError"
        );
        assert_eq!(offered_answers(&flow), json!(["fail"]));
        let refused =
            flow.try_turn(["keep", "repeat"].map(|data| answer("order:code", json!(data))));
        assert!(
            refused
                .iter()
                .all(|result| matches!(result, Err(Rejected::UnfitAnswer(_))))
        );
        flow.turn([try_now]);
    }
    flow.say(json!({"end": {}}));
    assert_eq!(flow.bench.run.status(), RunStatus::Completed);
}

#[test]
fn a_return_is_held_only_for_a_call_that_may_not_be_repeated() {
    let end = json!({"unreached": ["a"], "end": {}});
    let mut flow = replaying(&[local("a", "greet")]);
    flow.say(end.clone());
    assert_eq!(flow.view()["unmatched_calls"], json!(["order.greet.1"]));
    let mut flow = replaying(&[once("a", "pay")]);
    assert_eq!(flow.say(end.clone())["reason"], "diverged");
    assert_eq!(offered_answers(&flow), json!(["keep", "repeat", "fail"]));
    flow.turn([answer("order:code", json!("keep"))]);
    assert_eq!(flow.say(end)["reason"], "ended");
}
