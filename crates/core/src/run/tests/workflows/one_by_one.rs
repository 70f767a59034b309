//! The order in which a function gets its signals, and the return of those that it does not read. An earlier SDK, which
//! gets all signals at once and keeps them, is the control.

use super::*;

const INNER: &str = "order.child.1";

fn signal(name: &str, data: &str) -> Input {
    send(SignalTo::Name(name.into()), json!(data), SignalKind::Data)
}

fn wait(id: &str, name: &str) -> Value {
    json!({"id": id, "wait": {"signal": name, "default": "none"}})
}

/// The ids and outputs of the ends in an answer.
fn ends(answer: &Value) -> Value {
    let items = answer["record"].as_array().into_iter().flatten();
    let ended = items.filter(|item| item["seq"].is_u64());
    ended
        .map(|item| json!([item["id"], item["output"]]))
        .collect()
}

impl Flow {
    fn unused(&self) -> Value {
        json!(self.bench.run.unused_signals())
    }
}

#[test]
fn a_collector_gets_every_item_before_the_checkout() {
    let mut flow = Flow::dropping();
    flow.turn([
        signal("add", "a"),
        signal("add", "b"),
        signal("checkout", "c"),
    ]);
    let waits = [wait("c", "checkout"), wait("a", "add")];
    let answer = flow.say(json!({"calls": waits, "blocked": true}));
    assert_eq!(ends(&answer), json!([["a", "a"]]));
    assert_eq!(ends(&flow.say(json!({}))), json!([]));
    let answer = flow.say(json!({"calls": [wait("b", "add")], "blocked": true}));
    assert_eq!(ends(&answer), json!([["b", "b"]]));
    let answer = flow.say(json!({"calls": [wait("d", "add")], "blocked": true}));
    assert_eq!(ends(&answer), json!([["c", "c"]]));

    let mut earlier = Flow::new();
    earlier.turn([signal("add", "a"), signal("checkout", "c")]);
    let answer = earlier.say(json!({"calls": waits}));
    assert_eq!(ends(&answer), json!([["c", "c"], ["a", "a"]]));
}

#[test]
fn waits_in_several_entries_count_as_made_together() {
    let mut flow = Flow::dropping();
    flow.say(json!({"blocked": true}));
    flow.turn([signal("withdraw", "w"), signal("confirm", "c")]);
    assert_eq!(
        ends(&flow.say(json!({"calls": [wait("c", "confirm")]}))),
        json!([])
    );
    let answer = flow.say(json!({"calls": [wait("w", "withdraw")], "blocked": true}));
    assert_eq!(ends(&answer), json!([["w", "w"]]));
}

#[test]
fn a_suspended_function_is_woken_by_one_signal() {
    let mut flow = Flow::dropping();
    flow.say(json!({"calls": [wait("a", "add"), wait("c", "checkout")], "suspend": true}));
    flow.turn([signal("checkout", "c"), signal("add", "a")]);
    assert_eq!(ends(&flow.say(json!({}))), json!([["c", "c"]]));
    flow.say(json!({"suspend": true}));
    assert_eq!(flow.item("a")["output"], "a");
}

#[test]
fn a_wait_whose_signal_is_there_does_not_expire_before_its_turn() {
    let mut flow = Flow::dropping();
    flow.turn([signal("add", "a"), signal("checkout", "c")]);
    let waits = [
        wait("n", "nothing"),
        wait("c", "checkout"),
        wait("a", "add"),
    ];
    let waits = waits.map(|wait| option(wait, "timeout", json!("0ms")));
    let answer = flow.say(json!({"calls": waits, "blocked": true}));
    assert_eq!(ends(&answer), json!([["a", "a"], ["n", "none"]]));
    flow.pass(60);
    assert_eq!(
        ends(&flow.say(json!({"blocked": true}))),
        json!([["c", "c"]])
    );
}

#[test]
fn a_deadline_comes_after_the_signals_that_arrived_in_time() {
    let mut flow = Flow::dropping();
    let sleep = json!({"id": "s", "wait": {"for": "10s"}});
    flow.say(json!({"calls": [wait("a", "add"), sleep], "suspend": true}));
    // No worker takes the function until long after the sleep.
    flow.turn([signal("add", "a"), signal("add", "b")]);
    flow.pass(20);
    assert_eq!(ends(&flow.say(json!({}))), json!([["a", "a"]]));
    let answer = flow.say(json!({"calls": [wait("b", "add")], "blocked": true}));
    assert_eq!(ends(&answer), json!([["b", "b"], ["s", null]]));
}

#[test]
fn a_later_signal_does_not_overtake_a_deadline_that_was_held_back() {
    let mut flow = Flow::dropping();
    let sleep = json!({"id": "s", "wait": {"for": "10s"}});
    flow.say(json!({"calls": [wait("a", "add"), sleep], "suspend": true}));
    flow.turn([signal("add", "a"), signal("other", "o")]);
    flow.pass(20);
    flow.turn([signal("add", "late")]);
    assert_eq!(ends(&flow.say(json!({}))), json!([["a", "a"]]));
    let answer = flow.say(json!({"calls": [wait("b", "add")], "blocked": true}));
    assert_eq!(ends(&answer), json!([["s", null], ["b", "late"]]));
}

#[test]
fn a_sleep_waits_only_for_a_signal_that_its_function_may_get() {
    for (name, slept) in [("add", json!([])), ("other", json!([["s", null]]))] {
        let mut flow = Flow::dropping();
        let sleep = json!({"id": "s", "wait": {"for": "10s"}});
        flow.say(json!({"calls": [wait("a", "add"), sleep]}));
        flow.turn([signal(name, "a")]);
        flow.pass(20);
        assert_eq!(ends(&flow.say(json!({}))), slept);
    }
}

#[test]
fn an_unread_signal_goes_back_to_its_place() {
    for (member, rules, next) in [
        ("drop", DROPPING_RULES, "first"),
        ("cancel", DROPPING_RULES, "first"),
        ("cancel", 0, "second"),
    ] {
        let mut flow = Flow {
            rules,
            ..Flow::new()
        };
        flow.turn([signal("add", "first"), signal("add", "second")]);
        flow.say(json!({"calls": [wait("a", "add")], "blocked": true}));
        flow.crash();
        let entry = json!({member: ["a"], "calls": [wait("b", "add")], "blocked": true});
        assert_eq!(ends(&flow.say(entry)), json!([["b", next]]));
    }
}

#[test]
fn code_that_wants_a_returned_signal_after_all_waits_anew() {
    let mut flow = Flow::dropping();
    flow.turn([signal("add", "a")]);
    flow.say(json!({"calls": [wait("a", "add")], "blocked": true}));
    let answer = flow.say(json!({"drop": ["a"]}));
    assert_eq!(answer["record"][0]["id"], ":returned.a");
    assert_eq!(ends(&answer), json!([]));
    flow.say(json!({"drop": ["a"]}));
    assert_eq!(flow.unused(), json!({"add": 1}));
    flow.kill();
    assert_eq!(flow.item(":returned.a")["value"], flow.item("a")["seq"]);

    let answer = flow.say(json!({"calls": [wait("a", "add")], "blocked": true}));
    assert_eq!(ends(&answer), json!([["a", "a"]]));
    assert_eq!(flow.item(":returned.a"), Value::Null);
    flow.say(json!({"end": {"output": 1}}));
    assert_eq!(flow.unused(), json!({}));
}

#[test]
fn a_signal_that_crosses_the_end_of_its_function_is_unused() {
    for (is_fetched, unused) in [(false, json!({"add": 1})), (true, json!({}))] {
        let mut flow = Flow::dropping();
        flow.say(json!({"calls": [wait("a", "add")], "blocked": true}));
        flow.turn([signal("add", "a")]);
        if is_fetched {
            flow.say(json!({}));
        }
        flow.say(json!({"end": {"output": 1}}));
        assert_eq!(flow.unused(), unused);
    }
}

#[test]
fn a_dropped_workflow_keeps_only_a_signal_that_has_reached_it() {
    for (has_arrived, unused) in [(false, json!({"add": 1})), (true, json!({}))] {
        let mut flow = Flow::dropping();
        flow.say(json!({"calls": [{"id": "c", "workflow": "child"}]}));
        let waits = [wait("a", "add"), wait("b", "other")];
        flow.say_as(INNER, json!({"calls": waits, "blocked": true}));
        flow.turn([signal("add", "a")]);
        flow.say_as(INNER, json!({}));
        flow.say_as(INNER, json!({"blocked": has_arrived}));
        flow.crash();
        flow.say(json!({"drop": ["c"]}));
        assert_eq!(flow.unused(), unused);
    }
}

#[test]
fn a_stopped_function_returns_the_signals_that_it_has_got_and_not_read() {
    for (last_list, unused) in [(json!(["a"]), json!({"add": 1})), (json!([]), json!({}))] {
        let mut flow = Flow::dropping();
        flow.turn([signal("add", "a")]);
        flow.say(json!({"calls": [wait("a", "add"), wait("b", "other")], "blocked": true}));
        flow.say(json!({"blocked": true, "unread": ["a"]}));
        flow.say(json!({"suspend": true, "unread": last_list}));
        flow.crash();
        flow.turn([Input::Cancel]);
        assert_eq!(flow.unused(), unused);
    }
}

#[test]
fn a_drop_that_comes_too_late_for_a_signal_warns() {
    for (entry, kinds) in [
        (json!({"drop": ["c"]}), &["abandoned_effect"][..]),
        (json!({}), &[]),
    ] {
        let mut flow = Flow::dropping();
        flow.turn([signal("add", "a")]);
        flow.say(json!({"calls": [{"id": "c", "workflow": "child"}]}));
        flow.say_as(INNER, json!({"calls": [wait("a", "add")], "blocked": true}));
        flow.say_as(INNER, json!({"end": {"output": "a"}}));
        flow.say(entry);
        assert_eq!(flow.warned("kind"), kinds);
    }
}

#[test]
fn a_signal_that_changed_code_does_not_wait_for_goes_back() {
    let mut flow = Flow::dropping();
    flow.say(json!({"calls": [wait("a", "add")], "suspend": true}));
    flow.turn([signal("add", "a")]);
    flow.say(json!({}));
    flow.say(json!({"unreached": ["a"], "end": {"output": 1}}));
    assert_eq!(flow.unused(), json!({"add": 1}));
}

#[test]
fn an_answer_to_a_wait_that_is_cancelled_first_is_kept() {
    let mut flow = Flow::dropping();
    flow.say(json!({"calls": [wait("a", "add")]}));
    flow.turn([answer("order.signal.1", json!("a"))]);
    let entry = json!({"drop": ["a"], "calls": [wait("b", "add")], "blocked": true});
    assert_eq!(ends(&flow.say(entry)), json!([["b", "a"]]));
}

#[test]
fn after_a_rollback_an_earlier_sdk_gets_its_signals_without_asking() {
    let mut flow = Flow::dropping();
    flow.say(json!({"calls": [wait("a", "add"), wait("c", "checkout")]}));
    flow.turn([signal("add", "a"), signal("checkout", "c")]);
    flow.kill();
    flow.rules = 0;
    assert_eq!(ends(&flow.say(json!({}))), json!([["a", "a"], ["c", "c"]]));
}
