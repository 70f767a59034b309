//! An operator starts the next attempt of a step before its time.

use super::*;
use crate::ids::Address;
use crate::run::Rest;

fn try_now(step: &str) -> Input {
    Input::TryNow(Address::new(step))
}

/// A run whose step `a` has failed once, and has one more attempt much later.
fn backing_off() -> Bench {
    let retry = json!({"max_attempts": 2, "initial": "1h", "max": "1h"});
    let mut bench = Bench::started(&json!({"steps": [
        {"id": "a", "tool": "echo", "retry": retry},
        {"id": "later", "wait": "1d"},
    ]}));
    bench.fail("a", ErrorKind::Transient);
    bench
}

#[track_caller]
fn refusal(bench: &mut Bench, step: &str) -> Rejected {
    let (turn, mut verdicts) = bench.try_turn([try_now(step)]);
    assert_eq!(turn.records, []);
    verdicts.remove(0).unwrap_err()
}

#[test]
fn starts_one_attempt_that_counts_like_any_other() {
    let mut bench = backing_off();
    let turn = bench.turn([try_now("a"), try_now("a")]);
    assert_eq!(names(&turn), ["step_retry_requested", "step_started"]);
    assert!(turn.eager);
    assert_eq!(
        refusal(&mut bench, "a"),
        Rejected::NoNextAttempt("a".into())
    );
    bench.fail("a", ErrorKind::Transient);
    bench.assert_steps(&[("a", StepStatus::Failed)]);
}

#[test]
fn stays_due_through_a_crash_when_nothing_may_start() {
    let mut bench = backing_off();
    let places = std::mem::replace(&mut bench.limits.parallel_steps, 0);
    let turn = bench.turn([try_now("a")]);
    assert_eq!(names(&turn), ["step_retry_requested"]);
    assert_eq!(bench.run.rest(), Rest::Until(bench.now));
    bench.limits.parallel_steps = places;
    assert_eq!(names(&bench.crash()), ["step_started"]);
}

#[test]
fn refuses_other_steps_and_paused_runs() {
    let mut bench = backing_off();
    assert_eq!(refusal(&mut bench, "b"), Rejected::NoSuchStep("b".into()));
    assert_eq!(
        refusal(&mut bench, "later"),
        Rejected::NoNextAttempt("later".into())
    );
    bench.turn([Input::Control(Control::Pause)]);
    assert_eq!(refusal(&mut bench, "a"), Rejected::Paused);
}

#[test]
fn every_step_is_a_case_of_its_own() {
    let mut bench = backing_off();
    assert_eq!(refusal(&mut bench, ""), Rejected::NoSuchStep(String::new()));
    let all = || Input::from(crate::RunCommand::from(crate::bulk::BulkAction::TryNow));
    assert_eq!(
        names(&bench.turn([all()])),
        ["step_retry_requested", "step_started"]
    );
    assert_eq!(bench.try_turn([all()]).1, [Err(Rejected::NoTimer)]);
}
