//! What a retry repeats: idempotency keys, and steps that may have had their effect already.

use super::*;
use crate::run::RetryOptions;

fn once(id: &str) -> Value {
    with(
        echoes(&[(id, &[]), ("next", &[id])]),
        &[(id, json!({"delivery": "at_most_once"}))],
    )
}

fn retry(assume: &[(&str, Value)], repeat: &[&str]) -> Input {
    let assume = assume.iter();
    Input::Retry(Box::new(RetryOptions {
        budget: None,
        assume: assume
            .map(|(step, output)| ((*step).to_owned(), Json::from_value(output)))
            .collect(),
        repeat: repeat.iter().map(|step| (*step).to_owned()).collect(),
    }))
}

/// The round whose idempotency key the next call uses, after a round that ended with this error.
#[track_caller]
fn key_after(bench: &mut Bench, kind: ErrorKind) -> u32 {
    bench.fail("a", kind);
    assert_eq!(bench.run.status(), RunStatus::Failed);
    let turn = bench.turn([Input::Retry(Box::default())]);
    starts(&turn).next().unwrap().round.0
}

#[test]
fn a_call_without_an_answer_keeps_its_key() {
    let one_try = json!({"retry": {"max_attempts": 1}});
    let mut bench = Bench::started(&with(echoes(&[("a", &[])]), &[("a", one_try)]));
    assert_eq!(key_after(&mut bench, ErrorKind::Timeout), 1);
    // The breaker refuses it: nothing was called, and the first call still has no answer.
    assert_eq!(key_after(&mut bench, ErrorKind::Unavailable), 1);
    assert_eq!(key_after(&mut bench, ErrorKind::Panic), 1);
    assert_eq!(key_after(&mut bench, ErrorKind::Disconnected), 1);
    assert_eq!(key_after(&mut bench, ErrorKind::Transient), 6);
    assert_eq!(key_after(&mut bench, ErrorKind::Timeout), 6);
    assert_eq!(key_after(&mut bench, ErrorKind::Permanent), 8);
}

#[test]
fn a_call_that_was_cancelled_or_lost_keeps_its_key() {
    let mut bench = Bench::started(&echoes(&[("a", &[])]));
    bench.turn([Input::Cancel]);
    bench.crash();
    let turn = bench.turn([Input::Retry(Box::default())]);
    assert_eq!(starts(&turn).next().unwrap().round, Round(1));
    bench.complete("a");

    let mut bench = Bench::started(&echoes(&[("a", &[])]));
    bench.crash();
    bench.turn([Input::Cancel]);
    let report = bench.report("a", Outcome::Aborted);
    bench.turn([report]);
    let turn = bench.turn([Input::Retry(Box::default())]);
    assert_eq!(starts(&turn).next().unwrap().round, Round(1));
}

#[test]
fn a_retry_must_name_steps_of_unknown_outcome() {
    let mut bench = Bench::started(&once("pay"));
    bench.fail("pay", ErrorKind::Timeout);
    let (turn, answers) = bench.try_turn([Input::Retry(Box::default())]);
    assert_eq!(turn, Turn::default());
    let Err(Rejected::OutcomeUnknown(steps)) = &answers[0] else {
        panic!("{answers:?}");
    };
    assert_eq!(steps, &[crate::ids::Address::new("pay")]);
    let turn = bench.turn([retry(&[], &["pay"])]);
    let start = starts(&turn).next().unwrap();
    assert_eq!((start.attempt, start.round), (Attempt(2), Round(1)));
    bench.complete("pay");
    bench.complete("next");
    assert_eq!(bench.run.status(), RunStatus::Completed);
}

#[test]
fn cancelled_at_most_once_steps_must_be_named_as_well() {
    let mut bench = Bench::started(&once("pay"));
    bench.turn([Input::Cancel]);
    let report = bench.report("pay", Outcome::Aborted);
    bench.turn([report]);
    assert_eq!(bench.run.status(), RunStatus::Cancelled);
    let (_, answers) = bench.try_turn([Input::Retry(Box::default())]);
    assert!(matches!(answers[0], Err(Rejected::OutcomeUnknown(_))));
    // A definite error leaves nothing open.
    let mut bench = Bench::started(&once("pay"));
    bench.fail("pay", ErrorKind::Permanent);
    bench.turn([Input::Retry(Box::default())]);
}

#[test]
fn an_assumed_step_is_done_and_its_dependents_run() {
    let plan = with(
        once("pay"),
        &[("next", json!({"input": {"paid": "${steps.pay.output.id}"}}))],
    );
    let mut bench = Bench::started(&plan);
    bench.fail("pay", ErrorKind::Timeout);
    let turn = bench.turn([retry(&[("pay", json!({"id": 7}))], &[])]);
    assert_eq!(
        names(&turn),
        ["run_reopened", "step_completed", "step_started"]
    );
    assert_eq!(
        starts(&turn).next().unwrap().input.as_str(),
        r#"{"paid":7}"#
    );
    bench.complete("next");
    assert_eq!(bench.run.status(), RunStatus::Completed);
    assert_eq!(bench.read_back(), bench.run);
}

#[test]
fn a_run_ends_when_its_last_step_is_assumed_to_be_done() {
    let plan = with(
        echoes(&[("pay", &[])]),
        &[("pay", json!({"delivery": "at_most_once"}))],
    );
    let mut bench = Bench::started(&plan);
    bench.fail("pay", ErrorKind::Timeout);
    let turn = bench.turn([retry(&[("pay", json!("done"))], &[])]);
    assert_eq!(
        names(&turn),
        ["run_reopened", "step_completed", "run_completed"]
    );
    assert_eq!(bench.run.result, Some(Json::from_value(&json!("done"))));
}

#[test]
fn refuses_options_that_do_not_fit_the_run() {
    let mut bench = Bench::started(&echoes(&[("done", &[]), ("a", &["done"]), ("b", &["a"])]));
    bench.limits.payload_bytes = 1 << 20;
    bench.complete("done");
    bench.fail("a", ErrorKind::Permanent);
    for (options, problem) in [
        (retry(&[], &["x"]), "unknown step \"x\""),
        (retry(&[], &["done"]), "step \"done\" is completed"),
        (
            retry(&[("b", json!(1))], &[]),
            "step \"b\" is pending after 0 attempts",
        ),
        (
            retry(&[("a", json!(1))], &["a"]),
            "in \"assume\" and in \"repeat\"",
        ),
        (
            retry(&[("a", json!("x".repeat(2 << 20)))], &[]),
            "more than the limit",
        ),
    ] {
        let (turn, answers) = bench.try_turn([options]);
        assert_eq!(turn, Turn::default());
        let error = answers[0].clone().unwrap_err().to_string();
        assert!(error.contains(problem), "{error}");
    }
    // Naming a step that may be repeated anyway changes nothing.
    bench.turn([retry(&[], &["a"])]);
}
