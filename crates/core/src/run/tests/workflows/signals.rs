//! Signals that do not fit their wait, and timeouts that a function has computed.

use super::*;
use crate::limits::FORMS;
use crate::run::view::step_detail_view;

fn paid(data: Value) -> Input {
    send(SignalTo::Name("paid".into()), data, SignalKind::Data)
}

/// A wait for a signal that has this member.
fn wait(id: &str, member: &str) -> Value {
    json!({"id": id, "wait": {"signal": "paid", "schema": {"required": [member]}, "default": "none"}})
}

fn within(call: Value, timeout: &str) -> Value {
    json!({"calls": [option(call, "timeout", json!(timeout))]})
}

#[test]
fn a_wait_passes_over_an_unfit_signal_and_leaves_it_to_a_later_one() {
    for text in [String::new(), "x".repeat(20_000)] {
        let mut flow = Flow::new();
        let unfit = json!({ "text": text });
        flow.turn([paid(unfit.clone()), paid(json!({"sum": 1}))]);
        flow.say(json!({"calls": [wait("a", "sum")]}));
        assert_eq!(flow.item("a")["output"], json!({"sum": 1}));
        assert_eq!(flow.warned("kind"), ["unfit_signal"]);
        assert_eq!(flow.warned("step"), ["order.signal.1"]);

        flow.crash();
        flow.say(within(wait("b", "sum"), "1m"));
        assert_eq!(
            names(&flow.last),
            ["call_added", "step_waiting"],
            "it is looked at once"
        );
        flow.pass(60);
        assert_eq!(flow.item("b")["output"], "none");
        assert_eq!(flow.view()["unused_signals"], json!({"paid": 1}));
        flow.say(json!({"calls": [wait("c", "text")]}));
        assert_eq!(flow.item("c")["output"], unfit);
    }
}

#[test]
fn each_of_several_open_waits_gets_a_signal_that_fits_it() {
    let mut flow = Flow::new();
    flow.say(json!({"calls": [wait("a", "sum"), wait("b", "sum"), wait("c", "text")]}));
    flow.turn([paid(json!({"text": 1})), paid(json!({"sum": 2}))]);
    assert_eq!(
        ["a", "b", "c"].map(|id| flow.item(id)["output"].take()),
        [json!({"sum": 2}), Value::Null, json!({"text": 1})]
    );
}

#[test]
fn the_wait_of_a_plan_passes_over_a_signal_for_a_later_one() {
    let wait = |member| json!({"signal": "paid", "schema": {"required": [member]}});
    let mut bench = Bench::started(&json!({"steps": [
        {"id": "first", "tool": "echo"},
        {"id": "a", "wait": wait("sum"), "depends_on": ["first"]},
        {"id": "b", "wait": wait("text"), "depends_on": ["a"]},
    ]}));
    bench.turn([paid(json!({"text": 1}))]);
    bench.complete("first");
    bench.assert_steps(&[("a", StepStatus::Waiting)]);
    bench.turn([paid(json!({"sum": 2}))]);
    assert_eq!(
        bench.run.result.as_ref().map(Json::to_value),
        Some(json!({"text": 1}))
    );
    assert_eq!(bench.run.warnings().count(), 1);
}

#[test]
fn a_timeout_of_zero_takes_what_is_there_or_ends_at_once() {
    let mut flow = Flow::new();
    flow.turn([paid(json!({"text": 1})), paid(json!({"sum": 1}))]);
    for (id, output) in [("a", json!({"sum": 1})), ("b", json!("none"))] {
        let told = flow.say(within(wait(id, "sum"), "0ms"));
        assert_eq!(told["record"][0]["output"], output);
    }
    let told = flow.say(within(
        json!({"id": "c", "wait": {"approval": "Pay?"}}),
        "0ms",
    ));
    assert_eq!(told["record"][0]["error"]["kind"], "timeout");
}

#[test]
fn computed_timeouts_share_a_form() {
    let mut flow = Flow::new();
    flow.is_checked = false;
    let call = |seconds: usize| {
        let call = json!({"id": seconds.to_string(), "wait": {"signal": "paid"}});
        option(call, "timeout", json!(format!("{seconds}s")))
    };
    flow.say(json!({"calls": Vec::from_iter((1..=FORMS + 1).map(call))}));
    assert_eq!(flow.bench.run.plan.as_ref().unwrap().form_count(), 1);
    flow.pass(2);
    assert_eq!(
        flow.item("2")["error"]["message"],
        "nobody answered within 2s"
    );
    assert_eq!(flow.status("order.signal.3"), StepStatus::Waiting);
    let Bench { run, records, .. } = &flow.bench;
    let detail = step_detail_view(run, records, flow.bench.index("order.signal.3"));
    assert_eq!(json!(detail)["options"], json!({"timeout": "3s"}));
}

#[test]
fn a_wait_that_is_asked_for_again_has_its_new_timeout() {
    let mut flow = Flow::new();
    flow.say(within(wait("a", "sum"), "1h"));
    flow.say(json!({"cancel": ["a"]}));
    assert_eq!(
        flow.say(within(wait("a", "sum"), "0ms"))["record"][0]["output"],
        "none"
    );
    let wrong = flow.say(within(wait("b", "sum"), "-1s"));
    assert_eq!(wrong["record"][0]["error"]["kind"], "invalid_input");
}
