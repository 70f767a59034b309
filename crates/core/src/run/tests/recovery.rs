//! Crashes: of an attempt, of the run's actor, of the whole process.

use super::super::resume;
use super::*;

fn once() -> Value {
    json!({"delivery": "at_most_once"})
}

#[test]
fn a_lost_attempt_is_followed_by_the_next_and_costs_no_try() {
    let mut bench = Bench::started(&echoes(&[("a", &[])]));
    let turn = bench.crash();
    assert_eq!(names(&turn), ["step_attempt_lost", "step_started"]);
    let state = bench.run.step(StepIndex(0)).unwrap();
    assert_eq!((state.attempt, state.lost_attempts), (Attempt(2), 1));
    assert_eq!(state.failed_attempts, 0);
}

#[test]
fn never_repeats_a_lost_at_most_once_attempt() {
    let mut bench = Bench::started(&with(echoes(&[("a", &[])]), &[("a", once())]));
    let turn = bench.crash();
    assert_eq!(
        names(&turn),
        ["step_attempt_lost", "step_failed", "run_failed"]
    );
    let error = bench.run.step(StepIndex(0)).unwrap().error.clone().unwrap();
    assert_eq!(error.kind, ErrorKind::OutcomeUnknown);
}

#[test]
fn a_lost_at_most_once_attempt_stops_what_was_lost_beside_it() {
    let plan = with(echoes(&[("a", &[]), ("b", &[])]), &[("b", once())]);
    let mut bench = Bench::started(&plan);
    let turn = bench.crash();
    assert_eq!(
        names(&turn),
        [
            "step_attempt_lost",
            "step_attempt_lost",
            "step_failed",
            "step_cancelled",
            "run_failed"
        ]
    );
    bench.assert_steps(&[("a", StepStatus::Cancelled), ("b", StepStatus::Failed)]);
}

#[test]
fn a_lost_at_most_once_attempt_that_may_fail_lets_the_run_go_on() {
    let mut once = once();
    once["on_error"] = json!("continue");
    let plan = with(echoes(&[("a", &[]), ("b", &[])]), &[("b", once)]);
    let mut bench = Bench::started(&plan);
    bench.crash();
    bench.assert_steps(&[("a", StepStatus::Running), ("b", StepStatus::Failed)]);
    bench.complete("a");
    assert_eq!(bench.run.status(), RunStatus::Completed);
}

#[test]
fn a_step_that_kills_its_process_poisons_the_run() {
    let mut bench = Bench::started(&echoes(&[("a", &[]), ("b", &[])]));
    bench.complete("a");
    bench.crash();
    bench.crash();
    let turn = bench.crash();
    assert_eq!(
        names(&turn),
        ["step_attempt_lost", "step_failed", "run_failed"]
    );
    assert_eq!(
        bench.error(),
        "b: lost 3 attempts to crashes; look for their cause in the node's log, and then retry the run"
    );
    assert_eq!(bench.run.failure.unwrap().as_str(), "poisoned");
}

#[test]
fn a_poisoned_run_puts_away_whatever_else_it_had() {
    let mut bench = Bench::started(&echoes(&[("a", &[]), ("b", &[]), ("c", &[])]));
    bench.crash();
    bench.crash();
    bench.fail("c", ErrorKind::Transient);
    let turn = bench.crash();
    assert_eq!(
        names(&turn),
        [
            "step_attempt_lost",
            "step_attempt_lost",
            "step_failed",
            "step_cancelled",
            "step_cancelled",
            "run_failed"
        ]
    );
}

#[test]
fn losses_count_over_all_rounds() {
    let mut bench = Bench::started(&echoes(&[("a", &[])]));
    for _ in 0..3 {
        bench.crash();
    }
    bench.turn([Input::Retry(Box::default())]);
    assert_eq!(bench.run.status(), RunStatus::Running);
    bench.crash();
    assert_eq!(
        bench.error(),
        "a: lost 4 attempts to crashes; look for their cause in the node's log, and then retry the run"
    );
}

#[test]
fn an_attempt_whose_actor_died_alone_is_lost_as_well() {
    let mut bench = Bench::started(&echoes(&[("a", &[]), ("b", &[])]));
    for _ in 0..2 {
        let report = bench.report("a", Outcome::Aborted);
        assert_eq!(
            names(&bench.turn([report])),
            ["step_attempt_lost", "step_started"]
        );
    }
    let report = bench.report("a", Outcome::Aborted);
    let turn = bench.turn([report]);
    assert_eq!(
        names(&turn),
        [
            "step_attempt_lost",
            "step_failed",
            "step_cancelled",
            "run_failed"
        ]
    );
    assert!(turn.effects.contains(&Effect::AbortStep {
        step: StepIndex(1),
        attempt: Attempt(1)
    }));
    assert_eq!(
        bench.error(),
        "a: lost 3 attempts to crashes; look for their cause in the node's log, and then retry the run"
    );
}

#[test]
fn reports_an_unknown_outcome_when_only_the_step_actor_died() {
    let mut bench = Bench::started(&with(echoes(&[("a", &[])]), &[("a", once())]));
    let report = bench.report("a", Outcome::Aborted);
    let turn = bench.turn([report]);
    assert_eq!(
        names(&turn),
        ["step_attempt_lost", "step_failed", "run_failed"]
    );
}

#[test]
fn a_crash_in_a_failing_run_starts_nothing() {
    let mut bench = Bench::started(&echoes(&[("a", &[]), ("b", &[])]));
    bench.fail("a", ErrorKind::Permanent);
    let turn = bench.crash();
    assert_eq!(
        names(&turn),
        ["step_attempt_lost", "step_cancelled", "run_failed"]
    );
    assert_eq!(bench.error(), "a: no luck");
}

#[test]
fn a_crash_in_the_middle_of_a_cancellation_ends_it() {
    let mut bench = Bench::started(&echoes(&[("a", &[]), ("b", &[])]));
    bench.turn([Input::Cancel]);
    let turn = bench.crash();
    assert_eq!(
        names(&turn),
        ["step_cancelled", "step_cancelled", "run_cancelled"]
    );
}

#[test]
fn a_crash_during_a_back_off_sets_the_timer_again() {
    let mut bench = Bench::started(&echoes(&[("a", &[])]));
    bench.fail("a", ErrorKind::Transient);
    let due = bench.run.wake_at().unwrap();
    assert_eq!(resume(&bench.run), [Effect::SetTimer { at: due }]);
    let turn = bench.crash();
    assert_eq!(turn.effects, [Effect::SetTimer { at: due }]);
    bench.now = due;
    assert_eq!(names(&bench.crash()), ["step_started"]);
}

#[test]
fn a_step_whose_start_was_never_written_starts_after_the_crash() {
    let mut bench = Bench::started(&echoes(&[("a", &[]), ("b", &["a"])]));
    bench.complete("a");
    let lost = bench.records.pop().unwrap();
    assert_eq!(lost.event.name(), "step_started");
    let turn = bench.crash();
    assert_eq!(names(&turn), ["step_started"]);
    assert_eq!(starts(&turn).next().unwrap().attempt, Attempt(1));
}

#[test]
fn the_actor_of_an_ended_run_is_told_to_go() {
    let mut bench = Bench::started(&echoes(&[("a", &[])]));
    bench.complete("a");
    assert_eq!(resume(&bench.run), [Effect::Close]);
    assert_eq!(bench.crash().effects, [Effect::Close]);
}

#[test]
fn does_not_close_when_loaded_and_reopened_in_one_turn() {
    let mut bench = Bench::started(&echoes(&[("a", &[])]));
    bench.fail("a", ErrorKind::Permanent);
    let turn = bench.turn([
        Input::Recovered { alone: true },
        Input::Retry(Box::default()),
    ]);
    assert_eq!(names(&turn), ["run_reopened", "step_started"]);
    assert!(!turn.effects.contains(&Effect::Close));
}

#[test]
fn nothing_is_owed_to_a_run_that_waits_for_a_slot() {
    let mut bench = Bench::empty();
    bench.turn([submit_plan(&load(&echoes(&[("a", &[])])))]);
    assert_eq!(resume(&bench.run), []);
    assert_eq!(bench.crash(), Turn::default());
}

#[test]
fn crashes_of_other_runs_do_not_poison_a_long_step() {
    let mut bench = Bench::started(&echoes(&[("a", &[])]));
    for _ in 0..9 {
        bench.wait(Duration::from_secs(60));
        let turn = bench.crash_with(false);
        assert_eq!(names(&turn), ["step_attempt_lost", "step_started"]);
        assert_eq!(bench.run.step(StepIndex(0)).unwrap().lost_attempts, 0);
    }
}

#[test]
fn crashes_beside_other_runs_cost_neither_blame_nor_retries() {
    let retry = json!({"retry": {"max_attempts": 2}});
    let mut bench = Bench::started(&with(echoes(&[("a", &[])]), &[("a", retry)]));
    for _ in 0..10 {
        bench.wait(Duration::from_secs(4));
        bench.crash_with(false);
    }
    let state = bench.run.step(StepIndex(0)).unwrap();
    assert_eq!((state.losses, state.lost_attempts), (10, 0));
    let turn = bench.fail("a", ErrorKind::Transient);
    assert_eq!(names(&turn), ["step_attempt_failed"]);
    assert_eq!(bench.run.step(StepIndex(0)).unwrap().losses, 0);
}

#[test]
fn a_run_is_suspected_from_its_second_loss_in_a_row() {
    let mut bench = Bench::started(&echoes(&[("a", &[])]));
    let is_accused = |bench: &Bench, alone| {
        let suspect = bench.run.suspect(alone, &bench.limits);
        suspect.map(|suspect| suspect.is_accused)
    };
    assert_eq!(is_accused(&bench, true), None);
    bench.crash();
    assert_eq!(is_accused(&bench, false), Some(false));
    assert_eq!(is_accused(&bench, true), Some(true));
    bench.crash();
    assert_eq!(is_accused(&bench, true), None, "it is poisoned instead");
}

#[test]
fn the_replay_check_compares_exactly_what_is_folded() {
    let run = Bench::started(&echoes(&[("a", &[])])).run;
    let differs = |change: fn(&mut Run)| {
        let mut other = run.clone();
        change(&mut other);
        other != run
    };
    assert!(differs(|run| run.facts.calls.queued += 1));
    assert!(differs(|run| run.facts.calls.is_suspect = true));
    assert!(differs(
        |run| _ = run.facts.calls.unanswered.insert(StepIndex(0))
    ));
    assert!(differs(|run| run.facts.reopened_at = Some(Timestamp(1))));
    assert!(differs(|run| run.plan = None));
    assert!(!differs(|run| run.live.slot = !run.live.slot));
}
