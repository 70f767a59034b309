//! Warnings: how they are counted, bounded and told.

use super::*;
use crate::limits::{RUN_WARNING_BYTES, WARNING_BYTES, WARNINGS};
use crate::run::view::summary_view;

fn warning(kind: &str, message: &str) -> Value {
    json!({"kind": kind, "message": message})
}

fn warn(kind: &str, message: &str) -> Value {
    json!({"warnings": [warning(kind, message)]})
}

#[test]
fn equal_warnings_count_as_one_and_are_told_once() {
    let mut flow = Flow::new();
    assert_eq!(flow.view().get("warnings"), None);
    flow.run_local(local("a", "pay"));
    let of_step =
        json!({"kind": "of_the_future", "message": "m", "step": "order.pay.1", "count": 3});
    let lost = member(warning("misuse", "m"), "step", "order.gone.1");
    let told = flow.say(json!({"warnings": [lost, of_step, warning("misuse", "m")]}));
    let wanted = json!([
        {"kind": "misuse", "step": "order:code", "message": "m", "count": 2},
        of_step,
    ]);
    assert_eq!(
        (&told["warnings"], &flow.view()["warnings"]),
        (&wanted, &wanted)
    );
    let run = &flow.bench.run;
    assert_eq!(
        json!(summary_view(run, run.status(), "n"))["warnings"],
        wanted
    );
    assert_eq!(flow.say(warn("misuse", "m"))["warnings"], Value::Null);
    assert_eq!(flow.warned("count"), [3, 3]);
}

#[test]
fn a_repeated_entry_does_not_count_twice_even_after_a_crash() {
    let mut flow = Flow::new();
    flow.say(warn("misuse", "m"));
    flow.crash();
    flow.n -= 1;
    flow.say(warn("misuse", "m"));
    assert_eq!(flow.warned("count"), [1]);
    flow.kill();
    flow.n = 0;
    flow.say(warn("misuse", "m"));
    assert_eq!(flow.warned("count"), [2]);
}

#[test]
fn warnings_are_taken_whatever_becomes_of_their_entry() {
    let astray = json!({"id": "unknown", "attempt": 1, "ahead": true});
    for (mut entry, status) in [
        (
            json!({"tentative": true, "unreached": ["a"], "calls": [once("b", "pay")]}),
            "diverges",
        ),
        (json!({"results": [astray]}), "replay"),
        (json!({"end": {}}), "over"),
    ] {
        let mut flow = Flow::new();
        flow.run_local(once("a", "pay"));
        entry["warnings"] = json!([warning("misuse", "m")]);
        let told = flow.say(entry);
        assert_eq!(
            [&told["status"], &told["warnings"][0]["kind"]],
            [status, "misuse"]
        );
    }
    let mut flow = Flow::new();
    flow.turn([Input::Cancel]);
    flow.say(warn("misuse", "m"));
    assert_eq!(flow.warned("kind"), ["misuse"]);
}

#[test]
fn a_run_keeps_few_and_no_kind_hides_another() {
    let mut flow = Flow::new();
    let many = (0..100).map(|number| warning("misuse", &number.to_string()));
    flow.say(json!({"warnings": Vec::from_iter(many)}));
    flow.say(warn("misuse", "one more"));
    assert_eq!(
        (flow.warned("kind").len(), flow.last.records.len()),
        (WARNINGS, 0)
    );
    flow.say(warn("unawaited", "m"));
    let kinds = flow.warned("kind");
    assert_eq!(
        (kinds.len(), &kinds[WARNINGS - 1]),
        (WARNINGS, &json!("unawaited"))
    );
}

#[test]
fn a_warning_in_a_loop_neither_fails_its_run_nor_grows_it_without_end() {
    let limits = Limits {
        run_bytes: 20_000,
        ..Limits::default()
    };
    let mut flow = Flow::of(&order(json!({})), limits);
    flow.is_checked = false;
    let most = RUN_WARNING_BYTES / WARNING_BYTES;
    let entry = warn("misuse", &"ä".repeat(WARNING_BYTES));
    (0..2 * most).for_each(|_| _ = flow.say(entry.clone()));
    assert!(flow.bench.records.len() < most + 10);
    assert!(flow.warned("message")[0].as_str().unwrap().len() <= WARNING_BYTES);
    flow.say(warn("misuse", "another one"));
    flow.run_local(local("a", "pay"));
    flow.say(json!({"end": {}}));
    assert_eq!(flow.bench.run.status(), RunStatus::Completed);
    assert_eq!(flow.warned("kind").len(), 2);
}

#[test]
fn unrecorded_tools_and_unmatched_calls_warn_unless_the_workflow_is_quiet() {
    let all = ["misuse", "unawaited", "unrecorded_tools", "unmatched_calls"];
    for (workflow, kinds) in [("order", &all[..]), ("hushed", &all[..1])] {
        let mut flow = Flow::of(&order(json!({ "workflow": workflow })), Limits::default());
        flow.run_local(local("a", "greet"));
        let warnings = [warning("misuse", "m"), warning("unawaited", "m")];
        let told = flow.say(
            json!({"warnings": warnings, "unrecorded": ["refund"], "unreached": ["a"], "end": {}}),
        );
        assert_eq!(flow.warned("kind"), kinds);
        let view = flow.view();
        assert_eq!(told["warnings"], view["warnings"]);
        assert_eq!(
            (&view["unrecorded_tools"], &view["unmatched_calls"]),
            (&json!(["refund"]), &json!(["order.greet.1"]))
        );
    }
}

#[test]
fn a_function_without_warnings_of_its_own_stores_no_event_that_is_new_to_earlier_nodes() {
    let mut flow = Flow::new();
    flow.run_local(local("a", "greet"));
    flow.say(json!({"unrecorded": ["refund"], "unreached": ["a"], "end": {}}));
    let earlier = Event::NAMES
        .split(|name| *name == "warnings_given")
        .next()
        .unwrap();
    let mut stored = flow.bench.records.iter();
    assert!(stored.all(|record| earlier.contains(&record.event.name())));
    assert_eq!(flow.warned("step"), ["order:code"; 2]);
}
