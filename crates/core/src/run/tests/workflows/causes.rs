//! The text of an error never passes for a cause that only the node can give.

use super::*;
use crate::cause::ErrorCause;

const DAILY: &str = "the daily budget of team=a is exhausted: $0 of $1 is left";

fn ends_with(flow: &mut Flow, message: &str) {
    flow.say(json!({"end": {"error": {"kind": "permanent", "message": message}}}));
}

#[test]
fn a_tool_that_says_it_is_out_of_turns_would_fail_again() {
    let steps = json!([{"id": "pay", "tool": "echo"}]);
    let plan = json!({"steps": [{"id": "order", "steps": steps}]});
    for (text, shown) in [
        ("not done after lunch", "not done after lunch"),
        (
            "not done after 3 turns",
            "the error says: not done after 3 turns",
        ),
    ] {
        let mut bench = Bench::started(&plan);
        let failed = Outcome::Failed(ToolError::permanent(text));
        bench.turn([bench.report("order.pay", failed)]);
        assert_eq!(bench.run.error, Some(format!("order.pay: {shown}").into()));
        assert_eq!(bench.run.cause_of_failure(), None);
        assert!(bench.run.fails_again());
    }
}

#[test]
fn a_function_passes_on_only_a_cause_that_one_of_its_calls_had() {
    let mut imitating = Flow::new();
    imitating.say(json!({"calls": [local("a", "ask")]}));
    let error = json!({"kind": "permanent", "message": DAILY});
    imitating.say(json!({"results": [{"id": "a", "attempt": 1, "error": error}]}));
    assert_eq!(imitating.item("a")["error"]["cause"], Value::Null);
    ends_with(&mut imitating, DAILY);
    assert_eq!(imitating.bench.run.status(), RunStatus::Failed);
    assert_eq!(imitating.bench.run.cause_of_failure(), None);

    let mut passing = Flow::new();
    passing.say(json!({"calls": [tool("a", "http")]}));
    let refused = Outcome::Failed(ToolError::new(ErrorKind::Budget, DAILY));
    passing.report("order.http.1", refused);
    assert_eq!(passing.item("a")["error"]["cause"], "daily_budget");
    ends_with(&mut passing, DAILY);
    assert_eq!(
        passing.bench.run.cause_of_failure(),
        Some(ErrorCause::DailyBudget)
    );
    assert_eq!(
        passing.bench.run.error,
        Some(format!("order: {DAILY}").into())
    );
}
