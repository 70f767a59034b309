//! Retries of runs with groups and loops: what starts over, how much of it at once, and with which keys.

use super::growth::{call, echo, result, run};
use super::*;
use crate::run::RetryOptions;
use crate::run::view::step_view;

/// The calls that a turn starts.
fn started(turn: &Turn) -> Vec<&str> {
    starts(turn).map(|start| start.address.as_str()).collect()
}

/// The items of a loop by how far they are: all, completed, failed, running, waiting.
#[track_caller]
fn parts(bench: &Bench, id: &str) -> [u64; 5] {
    let view = step_view(&bench.run, bench.index(id)).unwrap();
    let view = serde_json::to_value(view).unwrap();
    let counts = ["total", "completed", "failed", "running", "waiting"];
    counts.map(|count| view["parts"][count].as_u64().unwrap())
}

pub(super) fn retry() -> Input {
    Input::Retry(Box::default())
}

#[test]
fn cancelled_items_start_over_with_a_retry() {
    let mut bench = Bench::started(&json!({"steps": [
        {"id": "each", "for_each": [0, 1, 2], "max_parallel": 2, "tool": "echo", "input": {"n": "${item}"}},
    ]}));
    bench.complete("each.0");
    bench.turn([Input::Cancel]);
    for id in ["each.1", "each.2"] {
        let report = bench.report(id, Outcome::Aborted);
        bench.turn([report]);
    }
    assert_eq!(bench.run.status(), RunStatus::Cancelled);
    assert_eq!(parts(&bench, "each"), [3, 1, 0, 0, 0]);
    let turn = bench.turn([retry()]);
    assert_eq!(started(&turn), ["each.1", "each.2"]);
    bench.finish_with(&turn, echo);
    assert_eq!(
        result(&bench),
        json!([{"by": "each.0"}, {"n": 1}, {"n": 2}])
    );
}

#[test]
fn a_group_that_took_too_long_starts_over_with_a_retry() {
    let mut bench = Bench::started(&json!({"steps": [
        {"id": "group", "timeout": "10s", "steps": [call("slow", json!({"n": 1}))]},
    ]}));
    bench.wait(Duration::from_secs(10));
    bench.turn([Input::TimerFired]);
    assert_eq!(bench.error(), "group: not done within its timeout of 10s");
    let turn = bench.turn([retry()]);
    assert_eq!(started(&turn), ["group.slow"]);
    bench.finish_with(&turn, echo);
    assert_eq!(result(&bench), json!({"n": 1}));
}

#[test]
fn the_time_of_a_group_is_over_right_after_a_restart() {
    let mut bench = Bench::started(&json!({"steps": [
        {"id": "group", "timeout": "1h", "steps": [call("slow", json!({}))]},
    ]}));
    bench.wait(Duration::from_secs(3_600));
    let events = [
        "step_attempt_lost",
        "step_cancelled",
        "step_failed",
        "run_failed",
    ];
    assert_eq!(names(&bench.crash()), events);
    assert_eq!(bench.error(), "group: not done within its timeout of 3600s");
}

#[test]
fn a_retry_keeps_to_max_parallel() {
    let mut bench = run(&json!({"steps": [
        {"id": "each", "for_each": [0, 1, 2, 3, 4], "max_parallel": 2, "tolerate": 2, "tool": "echo",
            "input": {"n": "${item}", "fail": "${item < 3}"}},
    ]}));
    assert_eq!(bench.run.status(), RunStatus::Failed);
    assert_eq!(parts(&bench, "each")[2], 3);
    let turn = bench.turn([retry()]);
    assert_eq!(started(&turn), ["each.0", "each.1"]);
    assert_eq!(parts(&bench, "each")[3..], [2, 1]);
    assert_eq!(started(&bench.complete("each.1")), ["each.2"]);
    bench.complete("each.0");
    bench.complete("each.2");
    assert_eq!(bench.run.status(), RunStatus::Completed);
    assert_eq!(parts(&bench, "each"), [5, 5, 0, 0, 0]);
}

#[test]
fn the_time_of_an_item_begins_when_it_has_a_place() {
    let mut bench = Bench::started(&json!({"steps": [
        {"id": "page", "for_each": [0, 1], "max_parallel": 1, "tolerate": 1, "timeout": "10s",
            "steps": [call("fetch", json!({}))]},
    ]}));
    bench.fail("page.0.fetch", ErrorKind::Permanent);
    bench.fail("page.1.fetch", ErrorKind::Permanent);
    let turn = bench.turn([retry()]);
    assert_eq!(started(&turn), ["page.0.fetch"]);
    bench.wait(Duration::from_secs(9));
    assert_eq!(started(&bench.complete("page.0.fetch")), ["page.1.fetch"]);
    bench.wait(Duration::from_secs(9));
    bench.turn([Input::TimerFired]);
    bench.complete("page.1.fetch");
    assert_eq!(bench.run.status(), RunStatus::Completed);
}

#[test]
fn a_group_waits_for_what_starts_over_before_it() {
    let mut bench = Bench::started(&json!({"steps": [
        {"id": "first", "tool": "echo", "on_error": "continue"},
        {"id": "group", "steps": [call("then", json!({"first": "${steps.first.status}"}))]},
    ]}));
    bench.fail("first", ErrorKind::Permanent);
    bench.fail("group.then", ErrorKind::Permanent);
    assert_eq!(bench.error(), "group.then: no luck");
    let turn = bench.turn([retry()]);
    assert_eq!(started(&turn), ["first"]);
    let turn = bench.complete("first");
    assert_eq!(started(&turn), ["group.then"]);
    let input = &starts(&turn).next().unwrap().input;
    assert_eq!(input.as_str(), r#"{"first":"completed"}"#);
    bench.complete("group.then");
    assert_eq!(bench.run.status(), RunStatus::Completed);
}

#[test]
fn a_retry_repeats_one_call_of_a_loop_in_a_loop() {
    let mut bench = Bench::empty();
    let turn = bench.start(&json!({"steps": [
        {"id": "page", "for_each": [0, 1], "max_parallel": 1, "steps": [
            {"id": "link", "for_each": [0, 1, 2], "max_parallel": 1, "steps": [
                call("fetch", json!({"n": "${item}"})),
            ]},
        ]},
    ]}));
    let broken = "page.1.link.1.fetch";
    bench.finish_with(&turn, |start| match start.address.as_str() == broken {
        true => failed(ErrorKind::Permanent),
        false => echo(start),
    });
    assert_eq!(bench.error(), format!("{broken}: no luck"));
    assert_eq!(parts(&bench, "page"), [2, 1, 1, 0, 0]);
    assert_eq!(parts(&bench, "page.1.link"), [3, 1, 1, 0, 0]);
    let turn = bench.turn([retry()]);
    let mut again = Vec::new();
    bench.finish_with(&turn, |start| {
        again.push(start.address.to_string());
        echo(start)
    });
    assert_eq!(again, [broken, "page.1.link.2.fetch"]);
    assert_eq!(parts(&bench, "page"), [2, 2, 0, 0, 0]);
    assert_eq!(parts(&bench, "page.1.link"), [3, 3, 0, 0, 0]);
}

#[test]
fn items_that_are_assumed_to_be_done_take_no_place() {
    let mut bench = Bench::empty();
    let turn = bench.start(&json!({"steps": [
        {"id": "pay", "for_each": [0, 1, 2], "max_parallel": 1, "tolerate": 2, "tool": "echo",
            "delivery": "at_most_once"},
    ]}));
    bench.finish_with(&turn, |_| failed(ErrorKind::Timeout));
    let assume = ["pay.1", "pay.2"].map(|id| (id.to_owned(), Json::from_value(&json!(id))));
    let options = RetryOptions {
        budget: None,
        assume: assume.into(),
        repeat: ["pay.0".to_owned()].into(),
    };
    let turn = bench.turn([Input::Retry(Box::new(options))]);
    assert_eq!(started(&turn), ["pay.0"]);
    bench.complete("pay.0");
    assert_eq!(result(&bench), json!([{"by": "pay.0"}, "pay.1", "pay.2"]));
}

#[test]
fn a_poll_keeps_the_key_of_its_unanswered_call() {
    let mut bench = Bench::empty();
    let turn = bench.start(&json!({"steps": [
        {"id": "ready", "tool": "echo", "until": "output.done", "retry": {"max_attempts": 1}},
    ]}));
    // The number of the call and the round, of which the key is made.
    let key = |turn: &Turn| {
        let start = starts(turn).next().unwrap();
        (start.turn, start.round)
    };
    assert_eq!(key(&turn), (Some(1), Round(1)));
    let not_yet = || ok(&json!({"done": false}));
    let report = bench.report("ready", not_yet());
    assert_eq!(key(&bench.turn([report])), (Some(2), Round(1)));
    bench.fail("ready", ErrorKind::Timeout);
    assert_eq!(key(&bench.turn([retry()])), (Some(2), Round(1)));
    // That call is answered now, and the next is one that nobody has made yet.
    let report = bench.report("ready", not_yet());
    assert_eq!(key(&bench.turn([report])), (Some(3), Round(2)));
    bench.fail("ready", ErrorKind::Permanent);
    assert_eq!(key(&bench.turn([retry()])), (Some(1), Round(3)));
}

#[test]
fn a_crash_is_counted_beside_items_that_may_fail() {
    let mut bench = Bench::started(&json!({"steps": [
        call("bad", json!({})),
        {"id": "each", "for_each": [0, 1, 2, 3], "max_parallel": 1, "tolerate": "all", "tool": "echo",
            "delivery": "at_most_once"},
    ]}));
    bench.crash();
    bench.crash();
    assert_eq!(bench.run.status(), RunStatus::Running);
    bench.crash();
    assert_eq!(
        bench.error(),
        "bad: lost 3 attempts to crashes; look for their cause in the node's log, and then retry the run"
    );
    assert_eq!(bench.run.failure.unwrap().as_str(), "poisoned");
}

#[test]
fn calls_in_a_loop_have_its_delivery() {
    let mut bench = Bench::started(&json!({"steps": [
        {"id": "g", "for_each": [1], "delivery": "at_most_once", "steps": [call("pay", json!({}))]},
    ]}));
    assert_eq!(started(&bench.crash()), [""; 0]);
    assert!(
        bench.error().starts_with("g.0.pay: attempt was lost"),
        "{}",
        bench.error()
    );
    assert_eq!(bench.run.unknown_outcomes().count(), 1);
}

#[test]
fn calls_in_a_loop_have_its_retry_unless_they_have_their_own() {
    let mut bench = Bench::empty();
    let turn = bench.start(&json!({
        "plans": {"p": {"steps": [
            {"id": "own", "tool": "echo", "retry": {"max_attempts": 2}, "on_error": "continue"},
            {"id": "other", "tool": "echo", "depends_on": ["own"]},
        ]}},
        "steps": [{"id": "g", "until": "true", "retry": {"max_attempts": 6}, "plan": "p"}],
    }));
    bench.finish_with(&turn, |_| failed(ErrorKind::Transient));
    let attempts = |step| bench.run.step(bench.index(step)).unwrap().attempt.0;
    assert_eq!((attempts("g.1.own"), attempts("g.1.other")), (2, 6));
}
