//! Plans and data that ask for too much: each meets a bound, and the error names it.

use super::growth::{call, echo, result, run};
use super::waits::{answer, signal_of};
use super::*;
use crate::ids::Address;
use crate::limits;
use crate::run::{Signal, SignalKind, SignalTo};

/// So many items of a loop.
fn items(count: usize) -> Vec<usize> {
    (0..count).collect()
}

fn limited_to(steps: usize) -> Bench {
    Bench::limited(Limits {
        steps,
        ..Limits::default()
    })
}

#[test]
#[ignore = "slow"]
fn a_list_of_a_million_items_is_refused_at_once() {
    let mut bench = Bench::empty();
    let turn = bench.start(&json!({"input": {"list": vec![1; 1_000_000]}, "steps": [
        {"id": "each", "for_each": "${input.list}", "tool": "echo"},
    ]}));
    assert_eq!(starts(&turn).count(), 0);
    assert_eq!(
        bench.error(),
        "each: the run would have 1000001 steps, and the limit is 10000: raise limits.steps, or split \
         the work into child runs (child_runs in a plan)"
    );
}

#[test]
fn a_loop_gets_the_steps_that_were_counted_at_its_start() {
    let mut bench = limited_to(12);
    let turn = bench.start(&json!({"steps": [
        {"id": "long", "for_each": items(5), "max_parallel": 1, "tool": "echo"},
        {"id": "other", "for_each": items(6), "tool": "echo", "on_error": "continue"},
    ]}));
    let other = bench.run.step(bench.index("other")).unwrap();
    let error = &other.error.as_ref().unwrap().message;
    assert!(error.starts_with("the run would have 13 steps"), "{error}");
    // Nor is it cut short when the limit has become lower meanwhile.
    bench.limits.steps = 1;
    bench.finish_with(&turn, echo);
    assert_eq!(bench.run.status(), RunStatus::Completed);
    assert_eq!(bench.run.steps.len(), 7);
}

#[test]
fn calls_end_before_a_run_that_would_grow_too_large() {
    let mut bench = limited_to(20);
    bench.start(&json!({"steps": [
        {"id": "page", "for_each": [0, 1, 2, 3], "max_parallel": 2, "steps": [
            call("list", json!({})),
            {"id": "link", "for_each": "${steps.list.output}", "tool": "echo"},
        ]},
    ]}));
    for id in ["page.0.list", "page.1.list"] {
        let report = bench.report(id, ok(&json!(items(8))));
        bench.turn([report]);
    }
    bench.assert_steps(&[
        ("page.0.link", StepStatus::Running),
        ("page.1.link", StepStatus::Failed),
    ]);
    assert_eq!(bench.run.facts.calls.running, 8);
    for item in 0..8 {
        assert_eq!(bench.run.status(), RunStatus::Running);
        bench.complete(&format!("page.0.link.{item}"));
    }
    let problem = "page.1.link: the run would have 25 steps";
    assert!(bench.error().starts_with(problem), "{}", bench.error());
}

#[test]
fn loops_without_end_meet_their_bounds() {
    let turns = run(&json!({"steps": [
        {"id": "chat", "until": "false", "steps": [call("think", json!({}))]},
    ]}));
    assert_eq!(turns.error(), "chat: not done after 100 turns");

    let mut steps = limited_to(3_000);
    let turn = steps.start(&json!({"steps": [
        {"id": "chat", "until": "false", "max_turns": 1_000_000, "steps": [{"id": "w", "wait": "0s"}]},
    ]}));
    steps.finish_with(&turn, echo);
    let problem = "chat: the run would have 3001 steps, and the limit is 3000";
    assert!(steps.error().starts_with(problem), "{}", steps.error());

    let mut bytes = Bench::limited(Limits {
        run_bytes: 5_000,
        ..Limits::default()
    });
    let turn = bytes.start(&json!({"steps": [
        {"id": "poll", "tool": "echo", "until": "false", "max_turns": 1_000_000},
    ]}));
    bytes.finish_with(&turn, echo);
    assert_eq!(bytes.run.failure.unwrap().as_str(), "limit_exceeded");
    assert!(
        bytes.error().starts_with("poll: run would take "),
        "{}",
        bytes.error()
    );
}

#[test]
fn a_turn_has_a_bound_however_much_follows() {
    let plan = json!({"steps": [
        {"id": "each", "for_each": items(3_000), "steps": [{"id": "a", "tool": "echo", "when": "false"}]},
    ]});
    let mut bench = Bench::empty();
    let turn = bench.start(&plan);
    assert!(turn.is_full() && turn.eager);
    assert!(turn.records.len() < limits::TURN_RECORDS + 10);
    assert_eq!(bench.run.status(), RunStatus::Running);
    // What arrives meanwhile need not wait for the end.
    let mut cancelled = Bench::empty();
    cancelled.start(&plan);
    cancelled.turn([Input::Cancel]);
    assert_eq!(cancelled.run.status(), RunStatus::Cancelled);

    bench.finish_with(&turn, echo);
    assert_eq!(result(&bench), json!(vec![Value::Null; 3_000]));
}

#[test]
fn waits_that_end_at_the_same_time_take_several_turns() {
    let mut bench = Bench::empty();
    let turn = bench.start(&json!({"steps": [
        {"id": "each", "for_each": items(3_000), "max_parallel": 3_000, "timeout": "1h",
            "wait": {"signal": "paid", "default": "nobody"}},
    ]}));
    let begun = bench.now;
    bench.finish_with(&turn, echo);
    assert_eq!(bench.now.since(begun), Duration::from_secs(3_600));
    assert_eq!(result(&bench), json!(vec!["nobody"; 3_000]));
}

#[test]
fn a_wait_that_is_over_when_it_begins_needs_no_timer() {
    let mut bench = Bench::empty();
    bench.start(&json!({"steps": [
        {"id": "skipped", "tool": "echo", "when": "false"},
        {"id": "w", "wait": "0s", "depends_on": ["skipped"]},
    ]}));
    assert_eq!(bench.run.status(), RunStatus::Completed);
}

/// Answers the question `w` with this text.
fn raw_answer(data: String) -> Input {
    Input::Signal(Box::new(Signal {
        to: SignalTo::Step(Address::new("w")),
        data: Json::from_trusted(data),
        by: None,
        key: None,
        kind: SignalKind::Any,
        sender: Default::default(),
    }))
}

#[test]
fn answers_of_a_hundred_megabytes_are_refused() {
    let size = 100 << 20;
    let large = format!("\"{}\"", "x".repeat(size));
    let problem = format!(
        "has {} bytes, more than the limit of 67108864 bytes (limits.payload_bytes); make it smaller, or raise \
         that limit",
        size + 2
    );
    let mut bench = Bench::started(&json!({"steps": [{"id": "w", "wait": {"ask": "well?"}}]}));
    let (turn, answers) = bench.try_turn([raw_answer(large.clone())]);
    assert_eq!(turn.records, []);
    let error = answers[0].clone().unwrap_err().to_string();
    assert_eq!(error, format!("the data {problem}"));
    assert_eq!(bench.run.status(), RunStatus::Waiting);
    // A poll does not even look into it.
    for until in [Value::Null, json!("output.done")] {
        let plan = json!({"steps": [{"id": "a", "tool": "echo", "until": until}]});
        let mut bench = Bench::started(&plan);
        let report = bench.report("a", Outcome::Completed(Json::from_trusted(large.as_str())));
        bench.turn([report]);
        assert_eq!(bench.error(), format!("a: output {problem}"));
    }
}

#[test]
fn data_that_no_expression_could_use_is_refused() {
    let nested = |depth: usize| "[".repeat(depth) + &"]".repeat(depth);
    let mut bench = Bench::started(&json!({"steps": [{"id": "w", "wait": {"ask": "well?"}}]}));
    for depth in [limits::JSON_DEPTH + 1, 100_000] {
        let (turn, answers) = bench.try_turn([raw_answer(nested(depth))]);
        assert_eq!(turn.records, []);
        let error = answers[0].clone().unwrap_err().to_string();
        assert!(error.contains("nests deeper than 64 levels"), "{error}");
    }
    bench.turn([raw_answer(nested(limits::JSON_DEPTH))]);
    assert_eq!(bench.run.status(), RunStatus::Completed);
}

#[test]
fn a_refusal_names_a_hundred_waits_at_most() {
    let mut bench = Bench::started(&json!({"steps": [
        {"id": "each", "for_each": items(150), "max_parallel": 150, "steps": [
            {"id": "w", "wait": {"ask": "${item}?"}},
        ]},
    ]}));
    let name = SignalTo::Name("w".into());
    let (_, answers) = bench.try_turn([signal_of(name, json!(1), None), answer("x", json!(1))]);
    let Err(Rejected::SeveralWait(steps)) = &answers[0] else {
        panic!("{answers:?}");
    };
    assert_eq!(steps.len(), 100);
    let Err(Rejected::NoSuchWait { known, .. }) = &answers[1] else {
        panic!("{answers:?}");
    };
    assert_eq!(known.len(), 100);
}
