//! Timers that end before their time.

use super::*;

#[track_caller]
fn refusal(bench: &mut Bench) -> Rejected {
    let (turn, mut verdicts) = bench.try_turn([Input::SkipTimer]);
    assert_eq!(turn.records, []);
    verdicts.remove(0).unwrap_err()
}

#[test]
fn ends_one_timer_at_a_time_in_their_order_and_never_the_timeout_of_a_call() {
    let retry = json!({"max_attempts": 2, "initial": "1h", "max": "1h"});
    let mut bench = Bench::started(&json!({"steps": [
        {"id": "late", "wait": "1d"},
        {"id": "call", "tool": "echo", "retry": retry},
        {"id": "soon", "wait": "1s"},
    ]}));
    bench.fail("call", ErrorKind::Transient);
    bench.turn([Input::SkipTimer]);
    bench.assert_steps(&[
        ("soon", StepStatus::Completed),
        ("late", StepStatus::Waiting),
    ]);
    let turn = bench.turn([Input::SkipTimer]);
    assert_eq!(names(&turn), ["step_retry_requested", "step_started"]);
    bench.turn([Input::SkipTimer]);
    bench.assert_steps(&[
        ("late", StepStatus::Completed),
        ("call", StepStatus::Running),
    ]);
    assert_eq!(refusal(&mut bench), Rejected::NoTimer);
}

#[test]
fn refuses_a_paused_run() {
    let mut bench = Bench::started(&json!({"steps": [{"id": "late", "wait": "1d"}]}));
    bench.turn([Input::Control(Control::Pause)]);
    assert_eq!(refusal(&mut bench), Rejected::Paused);
}

#[test]
fn the_end_of_a_wait_is_recorded_as_an_order_only_if_it_was_skipped() {
    let mut bench = Bench::started(&json!({"steps": [
        {"id": "sleep", "wait": "1h"},
        {"id": "ask", "wait": {"ask": "Which?"}, "timeout": "2h", "on_error": "continue"},
        {"id": "late", "wait": "1d"},
    ]}));
    bench.turn([Input::SkipTimer, Input::SkipTimer]);
    bench.wait(Duration::from_secs(24 * 3_600));
    bench.turn([Input::TimerFired]);
    assert_eq!(bench.run.status(), RunStatus::Completed);
    let orders = bench
        .records
        .iter()
        .filter_map(|record| crate::RunCommand::recorded_in(&bench.run, record));
    let orders = Vec::from_iter(orders.map(|(command, _)| command.name()));
    assert_eq!(orders, ["skip_timer"; 2]);
}
