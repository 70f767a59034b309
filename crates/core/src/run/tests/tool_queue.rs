//! Calls that wait in the queue of a tool of the node.

use super::*;
use crate::event::WaitKind;

const A: StepIndex = StepIndex(0);

impl Bench {
    /// The current attempt of a step waits for a place.
    pub(super) fn queued(&self, step: StepIndex) -> Input {
        Input::CallQueued {
            step,
            attempt: self.run.last_attempt(step),
            kind: WaitKind::AllBusy,
            next_call_at: None,
        }
    }

    /// It has got one.
    pub(super) fn admitted(&self, step: StepIndex) -> Input {
        Input::CallAdmitted {
            step,
            attempt: self.run.last_attempt(step),
            until: self.now.after(Duration::from_secs(30)),
        }
    }
}

/// A run whose only step, with these keys, is recorded as waiting.
fn waiting(keys: Value) -> Bench {
    let mut bench = Bench::started(&with(echoes(&[("a", &[])]), &[("a", keys)]));
    let turn = bench.turn([bench.queued(A), bench.queued(A)]);
    assert_eq!(names(&turn), ["step_waiting"]);
    bench
}

fn once() -> Value {
    json!({"delivery": "at_most_once"})
}

#[test]
fn waits_until_the_call_has_its_permit() {
    let mut bench = waiting(json!({}));
    assert_eq!(bench.run.status(), RunStatus::Waiting);
    assert!(bench.run.restore_at().is_some());
    let turn = bench.turn([bench.admitted(A)]);
    assert_eq!((names(&turn), turn.eager), (vec!["step_taken"], true));
    assert_eq!(bench.run.status(), RunStatus::Running);
    assert_eq!(bench.run.wake_at(), None, "its actor keeps the time");
    bench.complete("a");
    assert_eq!(bench.read_back(), bench.run);
}

#[test]
fn shows_a_wait_in_the_fields_of_its_step() {
    let fields = |bench: &Bench| {
        bench.check_wait_fields();
        let state = bench.run.step(A).unwrap();
        (state.queued, state.is_in_tool_queue, state.held_up)
    };
    let mut bench = waiting(json!({}));
    assert_eq!(fields(&bench), (Some(WaitKind::AllBusy), true, None));
    bench.run.show_queued();
    assert_eq!(fields(&bench), (None, true, Some(WaitKind::AllBusy)));
    bench.run.show_cap(A, WaitKind::Rate, "a cap", None);
    assert_eq!(fields(&bench), (None, true, Some(WaitKind::Rate)));

    let mut bench = waiting(json!({}));
    bench.run.show_taken(A);
    assert_eq!(fields(&bench), (None, false, None));

    let mut bench = Bench::started(&echoes(&[("a", &[])]));
    let due = timer(&bench.fail("a", ErrorKind::Transient));
    assert!(due.is_some());
    assert_eq!(bench.run.step(A).unwrap().retry_at, due);
    bench.run.show_behind_breaker(A);
    assert_eq!(fields(&bench), (None, false, Some(WaitKind::Breaker)));
}

#[test]
fn starts_the_same_attempt_when_it_crashed_in_the_queue() {
    let mut bench = waiting(once());
    let turn = bench.crash();
    assert_eq!(names(&turn), ["step_attempt_failed", "step_started"]);
    let state = bench.run.step(A).unwrap();
    assert_eq!((state.attempt, state.is_unanswered), (Attempt(1), false));
}

#[test]
fn has_an_unknown_outcome_when_it_crashed_with_a_permit() {
    let mut bench = waiting(once());
    bench.turn([bench.admitted(A)]);
    bench.crash();
    let error = bench.run.step(A).unwrap().error.clone().unwrap();
    assert_eq!(error.kind, ErrorKind::OutcomeUnknown);
}

#[test]
fn cancels_a_queued_call_when_a_loss_fails_the_run() {
    let plan = with(echoes(&[("a", &[]), ("b", &[])]), &[("b", once())]);
    let mut bench = Bench::started(&plan);
    bench.turn([bench.queued(A)]);
    bench.crash();
    bench.assert_steps(&[("a", StepStatus::Cancelled), ("b", StepStatus::Failed)]);
}

#[test]
fn admits_no_call_when_the_run_is_cancelled() {
    let mut bench = waiting(json!({}));
    let (_, answers) = bench.try_turn([Input::Cancel, bench.admitted(A)]);
    assert!(matches!(answers[1], Err(Rejected::Stale { .. })));
}

#[test]
fn shows_when_it_gives_up_if_the_wait_has_a_limit() {
    for (keys, seconds) in [(json!({}), None), (json!({"start_within": "7s"}), Some(7))] {
        let mut bench = waiting(keys);
        bench.run.show_queued();
        let expected = seconds.map(|seconds| bench.now.after(Duration::from_secs(seconds)));
        assert_eq!(bench.run.gives_up_at(A), expected);
    }
}

/// Cancels the run, and reports the end of the actor of its only step.
#[track_caller]
fn cancel(bench: &mut Bench) {
    let (step, attempt) = (A, bench.run.last_attempt(A));
    let turn = bench.turn([Input::Cancel]);
    assert!(turn.effects.contains(&Effect::AbortStep { step, attempt }));
    bench.turn([Input::StepReported {
        step,
        attempt,
        outcome: Outcome::Aborted,
        duration_us: 0,
    }]);
}

#[test]
fn owes_nothing_when_it_is_cancelled_in_the_queue() {
    let undo = json!({"tool": "echo", "input": {}});
    let mut bench = waiting(json!({"delivery": "at_most_once", "undo": undo}));
    cancel(&mut bench);
    assert_eq!(bench.run.status(), RunStatus::Cancelled);
    assert_eq!(bench.run.unknown_outcomes().count(), 0);
}

#[test]
fn has_an_unknown_outcome_when_cancelled_with_a_permit() {
    let mut bench = waiting(once());
    bench.turn([bench.admitted(A)]);
    cancel(&mut bench);
    assert_eq!(bench.run.unknown_outcomes().count(), 1);
}

#[test]
fn needs_no_durable_permit_when_it_is_pure() {
    assert!(waiting(json!({})).run.needs_durable_permit(A));
    let mut bench = waiting(json!({"pure": true}));
    assert!(!bench.run.needs_durable_permit(A));
    // Its `CallAdmitted` was lost.
    bench.complete("a");
    assert_eq!(bench.run.status(), RunStatus::Completed);
}

#[test]
fn continues_outside_when_its_permit_was_not_recorded() {
    let mut bench = waiting(json!({"pure": true}));
    let until = bench.now.after(Duration::from_secs(30));
    bench.turn([Input::StepTaken {
        code_version: None,
        step: A,
        attempt: Attempt(1),
        until,
        worker: None,
        lease: None,
    }]);
    assert_eq!(bench.run.wake_at(), Some(until));
}
