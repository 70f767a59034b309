//! Runs that are aborted before they are erased.

use super::*;

/// A run with an effect to undo, a call and a wait.
fn booked() -> Bench {
    let mut bench = Bench::started(&json!({"steps": [
        {"id": "book", "tool": "echo", "undo": {"tool": "echo"}},
        {"id": "pay", "tool": "echo", "depends_on": ["book"]},
        {"id": "late", "wait": "1d"},
    ]}));
    bench.complete("book");
    bench
}

#[test]
fn an_abort_ends_a_run_at_once_where_a_cancel_undoes_it() {
    for before in [
        None,
        Some(Input::Control(Control::Pause)),
        Some(Input::Cancel),
    ] {
        let mut bench = booked();
        if let Some(input) = before {
            bench.turn([input]);
        }
        let turn = bench.turn([Input::Abort]);
        assert!(!names(&turn).contains(&"step_undoing"));
        assert_eq!(bench.run.status(), RunStatus::Cancelled);
        assert!(bench.try_turn([Input::Abort]).1[0].is_err());
    }
}

#[test]
fn an_abort_ends_the_undos_in_progress() {
    let mut bench = booked();
    bench.fail("pay", ErrorKind::Permanent);
    assert!(bench.run.is_undoing());
    bench.turn([Input::Abort]);
    assert_eq!(bench.run.status(), RunStatus::Cancelled);
}

#[test]
fn a_child_gets_no_order_that_would_start_its_undos() {
    let plan = json!({"steps": [
        {"id": "part", "for_each": [1], "child_runs": true, "steps": [{"id": "late", "wait": "1d"}]},
    ]});
    for (input, has_order) in [(Input::Cancel, true), (Input::Abort, false)] {
        let turn = Bench::started(&plan).turn([input]);
        let is_order = |effect: &Effect| matches!(effect, Effect::OrderChild(..));
        assert_eq!(turn.effects.iter().any(is_order), has_order);
    }
}
