//! Calls that end while they wait in the queue of their model.

use super::*;

const A: StepIndex = StepIndex(0);

/// A run with room for one call, which has a fallback and is recorded as waiting.
fn waiting() -> Bench {
    let input = json!({"prompt": "?", "model": ["smart", "backup"]});
    let step = json!({"id": "a", "tool": "llm", "input": input, "delivery": "at_most_once"});
    let mut bench = Bench::started(&json!({"budget": {"model_calls": 1}, "steps": [step]}));
    bench.turn([bench.queued(A)]);
    bench
}

/// The turn starts the first attempt again, with the same model, and nothing is spent.
#[track_caller]
fn assert_starts_over(bench: &Bench, turn: &Turn) {
    assert_eq!(&*asked(turn).model, "smart");
    assert_eq!(bench.run.last_attempt(A), Attempt(1));
    assert_eq!(bench.used(BudgetKind::ModelCalls), 0);
    assert_eq!(bench.used(BudgetKind::Usd), 0);
}

#[test]
fn starts_over_for_free_after_any_number_of_crashes() {
    let mut bench = waiting();
    for _ in 0..4 {
        let turn = bench.crash();
        assert_starts_over(&bench, &turn);
        bench.turn([bench.queued(A)]);
    }
    bench.turn([bench.admitted(A)]);
    bench.reply("a", "yes", &[]);
    assert_eq!(bench.run.status(), RunStatus::Completed);
    assert_eq!(bench.read_back(), bench.run);
}

#[test]
fn starts_over_for_free_when_its_node_stops() {
    let closing = ToolError::new(ErrorKind::Unavailable, "the node stops");
    for outcome in [Outcome::Withdrawn(closing), Outcome::Interrupted] {
        let mut bench = waiting();
        let turn = bench.end_call("a", outcome);
        assert_starts_over(&bench, &turn);
    }
}

#[test]
fn costs_nothing_when_it_is_cancelled() {
    let mut bench = waiting();
    bench.turn([Input::Cancel]);
    bench.end_call("a", Outcome::Aborted);
    assert_eq!(bench.run.status(), RunStatus::Cancelled);
    assert_eq!(bench.used(BudgetKind::ModelCalls), 0);
}

#[test]
fn costs_its_reservation_when_it_crashed_with_a_permit() {
    let mut bench = waiting();
    assert!(bench.run.needs_durable_permit(A));
    bench.turn([bench.admitted(A)]);
    bench.crash();
    assert_eq!(bench.used(BudgetKind::ModelCalls), 1);
}
