//! Pause and resume.

use super::growth::call;
use super::*;
use crate::run::view::run_view;
use crate::run::{Rest, Signal, SignalKind, SignalTo};

const PAUSE: Input = Input::Control(Control::Pause);
const RESUME: Input = Input::Control(Control::Resume);
const HOUR: Duration = Duration::from_secs(3_600);

#[test]
fn lets_running_calls_end_and_starts_nothing() {
    let mut bench = Bench::started(&echoes(&[("a", &[]), ("b", &["a"])]));
    assert_eq!(names(&bench.turn([PAUSE, PAUSE])), ["run_paused"]);
    let view = json!(run_view(&bench.run, "n"));
    assert_eq!(
        [&view["status"], &view["waiting_for"]["kind"]],
        ["waiting", "paused"]
    );
    assert!(
        bench.run.restore_at().is_some(),
        "a crash would lose a call"
    );
    assert_eq!(names(&bench.complete("a")), ["step_completed"]);
    assert_eq!(bench.crash().records, []);
    assert_eq!(
        (bench.run.rest(), bench.run.restore_at()),
        (Rest::UntilTold, None)
    );
    assert_eq!(
        names(&bench.turn([RESUME, RESUME])),
        ["run_resumed", "step_started"]
    );
}

#[test]
fn lengthens_durations_but_not_points_in_time() {
    let mut bench = Bench::started(&json!({"budget": {"time": "90m"}, "steps": [
        {"id": "duration", "wait": "1h"},
        {"id": "time", "wait": {"until": "1970-01-01T01:00:00Z"}},
        {"id": "person", "wait": {"ask": "Well?", "default": 0}, "timeout": "1h"},
    ]}));
    bench.wait(HOUR / 2);
    bench.turn([PAUSE]);
    bench.wait(5 * HOUR);
    assert_eq!(bench.turn([Input::TimerFired]), Turn::default());
    let turn = bench.turn([RESUME]);
    assert_eq!(timer(&turn), Some(bench.now.after(HOUR / 2)));
    bench.assert_steps(&[
        ("time", StepStatus::Completed),
        ("duration", StepStatus::Waiting),
        ("person", StepStatus::Waiting),
    ]);
    bench.finish_with(&turn, growth::echo);
    assert_eq!(json!(bench.run.spent(None))["time"], "1h");
}

#[test]
fn keeps_signals_and_can_be_cancelled() {
    let mut bench = Bench::started(
        &json!({"steps": [{"id": "w", "wait": {"signal": "go"}}, call("b", json!({"n": "${steps.w.output}"}))]}),
    );
    let signal = Signal {
        to: SignalTo::Name("go".into()),
        data: Json::from_trusted("7"),
        by: None,
        key: None,
        kind: SignalKind::Any,
        sender: Default::default(),
    };
    assert_eq!(
        names(&bench.turn([PAUSE, Input::Signal(Box::new(signal))])),
        ["run_paused", "signal_received"]
    );
    assert_eq!(
        starts(&bench.turn([RESUME])).next().unwrap().input.as_str(),
        r#"{"n":7}"#
    );
    bench.turn([PAUSE, Input::Cancel, bench.report("b", Outcome::Aborted)]);
    assert_eq!(bench.run.status(), RunStatus::Cancelled);
    assert!(bench.try_turn([PAUSE]).1[0].is_err());
}
