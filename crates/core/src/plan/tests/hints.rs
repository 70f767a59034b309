//! Hints about plans that are valid and seldom meant.

use super::*;

fn hints(steps: Value) -> Vec<String> {
    let plan = check(&json!({ "steps": steps })).unwrap();
    plan.hints().iter().map(Finding::to_string).collect()
}

/// A message that may be skipped, and a step behind it with these fields.
fn behind_a_message(fields: Value) -> Value {
    let mut step = json!({"id": "answer", "depends_on": ["ask"]});
    for (key, value) in fields.as_object().unwrap() {
        step[key] = value.clone();
    }
    json!([{"id": "ask", "tool": "echo", "when": "input.sum > 50"}, step])
}

#[test]
fn a_wait_behind_a_step_that_may_be_skipped_gets_a_hint() {
    let hint =
        "step answer waits behind ask, which may be skipped: put both into a group with one when";
    for fields in [
        json!({"wait": {"approval": "Pay?"}, "timeout": "3d"}),
        json!({"wait": {"ask": "Well?"}}),
        json!({"wait": {"signal": "paid"}}),
        json!({"wait": {"ask": "${item}?"}, "for_each": [1, 2]}),
    ] {
        let steps = behind_a_message(fields);
        assert_eq!(hints(steps.clone()), [format!("steps[1]: {hint}")]);
        let group = json!([{"id": "group", "steps": steps}]);
        assert_eq!(hints(group), [format!("steps[0].steps[1]: {hint}")]);
    }
}

#[test]
fn waits_that_end_or_are_skipped_as_well_get_no_hint() {
    for fields in [
        json!({"wait": {"approval": "Pay?"}, "when": "input.sum > 50"}),
        json!({"wait": {"signal": "paid", "default": null}, "timeout": "7d"}),
        json!({"wait": "3d"}),
        json!({"tool": "echo"}),
    ] {
        assert_eq!(hints(behind_a_message(fields)), Vec::<String>::new());
    }
    let group = json!([{"id": "approval", "when": "input.sum > 50", "steps": [
        {"id": "ask", "tool": "echo"},
        {"id": "answer", "depends_on": ["ask"], "wait": {"approval": "Pay?"}},
    ]}]);
    assert_eq!(hints(group), Vec::<String>::new());
}

#[test]
fn a_default_without_a_timeout_or_a_check_gets_a_hint() {
    let mut steps = json!([
        {"id": "ok", "wait": {"approval": "Pay?", "default": {"approved": false}}},
        {"id": "pay", "tool": "echo", "depends_on": ["ok"]},
    ]);
    assert!(hints(steps.clone())[0].contains("never uses its default"));
    steps[0]["timeout"] = json!("1d");
    assert!(hints(steps.clone())[0].contains("step pay also runs when nobody answers ok"));
    steps[1]["when"] = json!("steps.ok.output.approved");
    assert_eq!(hints(steps), [""; 0]);
}
