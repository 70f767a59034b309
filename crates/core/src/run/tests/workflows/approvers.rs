//! Approvals of a function that only certain people may decide.

use super::super::approvers::yes_of_finance;
use super::*;

fn finance() -> Value {
    json!({"groups": ["finance"]})
}

fn approval(id: &str, approvers: &Value) -> Value {
    json!({"id": id, "wait": {"approval": "Pay?", "approvers": approvers}})
}

impl Flow {
    #[track_caller]
    fn approve_as_finance(&mut self, step: &str) {
        let results = self.try_turn([answer(step, json!({"approved": true}))]);
        assert!(
            matches!(results[..], [Err(Rejected::NotApprover { .. })]),
            "{results:?}"
        );
        self.turn([yes_of_finance(step)]);
    }
}

#[test]
fn waits_and_calls_have_approvers_and_a_fork_asks_only_the_waits_again() {
    let mut source = Flow::new();
    source.say(json!({"calls": [approval("a", &finance())]}));
    source.approve_as_finance("order.approval.1");
    source.say(json!({"calls": [option(tool("b", "orders.find"), "approvers", finance())]}));
    assert_eq!(source.status("order.orders__find.1"), StepStatus::Waiting);
    source.approve_as_finance("order.orders__find.1");
    source.report("order.orders__find.1", ok(&json!("found")));
    source.say(json!({}));
    source.say(json!({"end": {}}));

    let mut fork = source.fork(&order(json!({})), &[]);
    assert_eq!(fork.item("a"), Value::Null);
    assert_eq!(fork.item("b")["output"], "found");
    let asked = fork.say(json!({"unreached": ["b"], "calls": [approval("a", &finance())]}));
    assert_eq!(asked["status"], "ok", "{asked}");
    fork.approve_as_finance("order.approval.1");
}

#[test]
fn invalid_approvers_fail_the_call() {
    let mut flow = Flow::new();
    let calls = [
        approval("a", &json!({"group": "finance"})),
        option(tool("b", "orders.find"), "approvers", json!({})),
    ];
    flow.say(json!({ "calls": calls }));
    for id in ["a", "b"] {
        let error = flow.item(id)["error"]["message"].to_string();
        assert!(error.contains(".approvers: "), "{error}");
    }
}
